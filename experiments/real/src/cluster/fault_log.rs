//! What the faults of a run have really done to another store, for its report and its verdict.

use std::collections::BTreeMap;
use tidemark_stats::words::{count, counted, sentence};
use tidemark_verdict::Incident;

/// By the names of the faults.
#[derive(Default)]
pub(crate) struct FaultLog(BTreeMap<String, FaultRecord>);

#[derive(Default)]
struct FaultRecord {
    /// Whom it has struck in a role, and what else is worth telling of single occurrences.
    details: Vec<String>,
    /// What all occurrences did together: the words before a count, the count, and what it counts.
    total: Option<(&'static str, u64, &'static str)>,
    /// Whether any occurrence has found its role, or else why the first has not.
    role: Option<Result<(), String>>,
    has_had_effect: bool,
    /// Why an occurrence had no effect, and what would help.
    obstacle: Option<[String; 2]>,
    /// The same for one that went wrong, which no other occurrence makes up for.
    failure: Option<[String; 2]>,
}

impl FaultLog {
    /// Adds a clause about one occurrence, like `struck n2 at 5 s`.
    pub(crate) fn tell(&mut self, fault: &str, detail: String) {
        let details = &mut self.of(fault).details;
        if !details.contains(&detail) {
            details.push(detail);
        }
    }

    pub(super) fn add(
        &mut self,
        fault: &str,
        (verb, more, nouns): (&'static str, u64, &'static str),
    ) {
        self.of(fault).total.get_or_insert((verb, 0, nouns)).1 += more;
    }

    /// Notes whether an occurrence has had an effect. A fault is tested if any has.
    pub(super) fn judge(&mut self, fault: &str, has_effect: bool, cause: String, remedy: &str) {
        let record = self.of(fault);
        record.has_had_effect |= has_effect;
        if !has_effect {
            record.obstacle.get_or_insert([cause, remedy.to_owned()]);
        }
    }

    /// Notes that a fault has had no effect, whatever its occurrences seemed to do.
    pub(super) fn refute(&mut self, fault: &str, cause: &str, remedy: &str) {
        let record = self.of(fault);
        record.has_had_effect = false;
        record.obstacle = Some([cause, remedy].map(str::to_owned));
    }

    pub(crate) fn found_role(&mut self, fault: &str, found: Result<(), String>) {
        let role = &mut self.of(fault).role;
        if role.is_none() || found.is_ok() {
            *role = Some(found);
        }
    }

    pub(super) fn fail(&mut self, fault: &str, cause: String, remedy: String) {
        self.of(fault).failure.get_or_insert([cause, remedy]);
    }

    /// A sentence for each fault of which there is something to tell.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(|(name, record)| {
            let mut parts = Vec::from_iter(record.details.iter().take(MOST_DETAILS).cloned());
            let rest = (record.details.len() - parts.len()) as u64;
            parts.extend((rest > 0).then(|| format!("and {} more", count(rest))));
            parts.extend(
                record
                    .total
                    .map(|(verb, total, nouns)| format!("{verb} {}", counted(total, nouns))),
            );
            (!parts.is_empty())
                .then(|| sentence(&format!("the fault “{name}” {}", parts.join("; "))))
        })
    }

    pub(crate) fn incidents(&self) -> Vec<Incident> {
        let incidents = self.0.iter().filter_map(|(name, record)| {
            let fault = name.clone();
            if let Some([cause, remedy]) = record.failure.clone() {
                return Some(Incident::FailedFault {
                    fault,
                    cause,
                    remedy,
                });
            }
            let obstacle = record.obstacle.clone().filter(|_| !record.has_had_effect);
            let no_role = record.role.clone().and_then(Result::err);
            let no_role = no_role.map(|cause| {
                [
                    cause,
                    "choose another time for it, or name a node".to_owned(),
                ]
            });
            let [cause, remedy] = no_role.or(obstacle)?;
            Some(Incident::IneffectiveFault {
                fault,
                cause,
                remedy,
            })
        });
        incidents.collect()
    }

    fn of(&mut self, fault: &str) -> &mut FaultRecord {
        self.0.entry(fault.to_owned()).or_default()
    }
}

const MOST_DETAILS: usize = 8;
