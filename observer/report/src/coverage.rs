//! Begins the verdict on a run: its incidents, and the chances that are left once faults without a known effect are taken out.

mod omissions;

use tidemark_core::event::Milestone;
use tidemark_metrics::figures::{Figures, MaybeMeasured, Value};
use tidemark_metrics::metric::lateness::LATENESS;
use tidemark_verdict::{
    Chance, Chances, Coverage, Incident, NotJudgedReason, Overload, ReasonKind, Verdict,
};

/// The incidents that the figures of a run show.
#[must_use]
pub fn incidents(figures: &Figures) -> Vec<Incident> {
    let whole = &figures.whole;
    let is_unanswered = whole.availability.of > 0 && whole.availability.count == 0;
    let mut all =
        Vec::from_iter((figures.run.ended != Some(Milestone::Ended)).then_some(Incident::CutShort));
    let is_whole = all.is_empty() && !figures.run.by_hand;
    let of_service = figures.service_incidents.iter();
    all.extend(
        of_service
            .filter(|it| is_whole || !matches!(it, Incident::OpenOperations { .. }))
            .cloned(),
    );
    if is_unanswered {
        all.push(Incident::NoAnswers);
    } else if let Some(coverage) = &figures.coverage {
        let silent = coverage
            .of(Chance::Request)
            .nodes
            .into_iter()
            .filter(|it| it.1 == 0);
        all.extend(silent.map(|(node, _)| Incident::SilentNode { node }));
    }
    all.extend(late_messages(figures).map(Incident::Overload));
    let idle = figures
        .faults
        .iter()
        .filter(|fault| fault.vacuous == MaybeMeasured::Known(true));
    all.extend(idle.map(|fault| Incident::IdleFault {
        fault: fault.name.clone(),
    }));
    all
}

/// A verdict without claims. `planned` are the names of the faults that were asked for.
#[must_use]
pub fn begin(figures: Option<&Figures>, incidents: Vec<Incident>, planned: &[String]) -> Verdict {
    let counted = figures.and_then(|it| it.coverage.clone());
    let mut coverage = counted.unwrap_or_else(|| Coverage::uniform(Chances::new(1, "runs")));
    let faults = figures.map_or(&[][..], |it| &it.faults);
    let untested = |fault: &str, cause: &str, remedy| {
        NotJudgedReason::new(
            ReasonKind::IdleFault,
            format!("the fault “{fault}” {cause}"),
            remedy,
        )
    };
    coverage.change(|chances| {
        for fault in faults {
            chances.faults.entry(fault.name.clone()).or_insert(1);
            if fault.vacuous != MaybeMeasured::Known(false) {
                let obstacle = untested(
                    &fault.name,
                    "is not known to have hit anything",
                    "set events = \"faults\"",
                );
                chances.withdraw(Some(&fault.name), obstacle);
            }
        }
        for fault in planned
            .iter()
            .filter(|name| faults.iter().all(|it| it.name != **name))
        {
            let remedy =
                "run the plan on `sim` or `real`, with the fault before the end of the load";
            chances.withdraw(Some(fault), untested(fault, "never began", remedy));
        }
        for incident in incidents.iter().rev() {
            match incident {
                Incident::IdleFault { fault }
                | Incident::IneffectiveFault { fault, .. }
                | Incident::FailedFault { fault, .. } => {
                    chances.withdraw(Some(fault), incident.obstacle());
                }
                Incident::NoAnswers => chances.withdraw(None, incident.obstacle()),
                Incident::SilentNode { node } => _ = chances.nodes.insert(node.clone(), 0),
                _ => {}
            }
        }
    });
    if let Some(figures) = figures {
        omissions::note(figures, &mut coverage);
    }
    Verdict::new(incidents).covering(coverage)
}

/// The same for a result of which only estimates are known.
pub(crate) fn of_estimates() -> Verdict {
    begin(None, Vec::new(), &[])
}

fn late_messages(figures: &Figures) -> Option<Overload> {
    let late = figures.values.iter().find(|named| named.name == LATENESS)?;
    let Value::Spread(Some(late)) = late.value.known()? else {
        return None;
    };
    (late.p90 > MOST_LATE_MS).then_some(Overload::LateMessages {
        share: 0.1,
        ms: late.p90,
    })
}

/// On a machine with little else to do, nine of ten messages are less than 0.3 ms late.
const MOST_LATE_MS: f64 = 1.0;
