//! Turns missed goals, broken promises and back-ends that differ into errors, which decide the exit code.

use anyhow::anyhow;
use tidemark_metrics::figures::Figures;
use tidemark_metrics::observe::oracles::is_incomplete;
use tidemark_metrics::oracle::{Checked, Verdict};
use tidemark_support::exit::{Class, Classed as _};
use tidemark_sweep::sweep::choice::Choices;
use tidemark_sweep::sweep::{SweepFigures, parity};

pub(super) fn judged(oracles: &[Checked]) -> anyhow::Result<()> {
    let goals = || oracles.iter().filter(|one| one.oracle.goal);
    let of = |verdict| goals().filter(|one| one.verdict == verdict).count();
    let mut met = Vec::new();
    for cell in goals().filter_map(|one| one.oracle.cell.as_deref()) {
        let mut own = goals().filter(|one| one.oracle.cell.as_deref() == Some(cell));
        if !met.contains(&cell) && own.all(|one| one.verdict == Verdict::Holds) {
            met.push(cell);
        }
    }
    let missed = match met.is_empty() {
        true => "missed".to_owned(),
        false => format!("missed; all goals are met by “{}”", met.join("”, “")),
    };
    passed(of, goals().count(), "goals", &missed)
}

/// Fails unless every cell meets its goals. In a sweep of choices, one choice that meets them is enough.
pub(super) fn met(figures: &SweepFigures) -> anyhow::Result<()> {
    let Some(choices) = Choices::of(figures) else {
        return judged(&figures.oracles);
    };
    let standings = choices.standings();
    let any = |verdict| standings.iter().any(|it| it.verdict == verdict);
    if standings.is_empty() || any(Verdict::Holds) {
        return Ok(());
    }
    match any(Verdict::Unknown) {
        true => Err(anyhow!("no choice was shown to meet all goals")).class(Class::Untold),
        false => Err(anyhow!("no choice meets all goals")).class(Class::Missed),
    }
}

/// Fails if too many operations of a measurement failed.
pub(super) fn complete(figures: &Figures) -> anyhow::Result<()> {
    if !is_incomplete(figures) {
        return Ok(());
    }
    let incomplete =
        anyhow!("the measurement is incomplete: more than 1% of its reads or writes failed");
    Err(incomplete).class(Class::Untold)
}

/// Fails unless all goals or promises hold. `of` counts those with a verdict.
pub(super) fn passed(
    of: impl Fn(Verdict) -> usize,
    all: usize,
    what: &str,
    failed: &str,
) -> anyhow::Result<()> {
    let (missed, untold) = (of(Verdict::Fails), of(Verdict::Unknown));
    if missed > 0 {
        return Err(anyhow!("{missed} of {all} {what} {failed}")).class(Class::Missed);
    }
    if untold > 0 {
        let untold = anyhow!("{untold} of {all} {what} could not be judged");
        return Err(untold).class(Class::Untold);
    }
    Ok(())
}

/// Fails unless the back-ends are shown to be equivalent. Passes if there is only one back-end or one seed.
pub(super) fn equivalent(figures: &SweepFigures) -> anyhow::Result<()> {
    match parity(figures) {
        None | Some((Verdict::Holds, _)) => Ok(()),
        Some((verdict, said)) => {
            // The summary lists the shares already.
            let said = said.split([':', ';']).next().unwrap_or_default();
            let class = match verdict {
                Verdict::Fails => Class::Missed,
                Verdict::Holds | Verdict::Unknown => Class::Untold,
            };
            Err(anyhow!(said.to_owned())).class(class)
        }
    }
}
