//! What a run has put to the test: its chances of every kind.

use crate::chances::Chances;
use crate::reason::{NotJudgedReason, ReasonKind};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What gives a claim a chance to break. Every goal, limit and promise about a run names one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Chance {
    /// Any event but a message. It is for claims about the nodes themselves, which count their own observations.
    #[default]
    Event,
    /// An operation, whether or not it succeeded.
    Request,
    /// A read that succeeded.
    AnsweredRead,
    /// A write that succeeded.
    AcknowledgedWrite,
    /// An answer about a key that had an acknowledged write when it was asked for.
    ReadAfterWrite,
    /// A read that returned a value.
    ReturnedValue,
    /// An acknowledged write that was looked for before another replaced it, if only at the end. It counts for a fault that destroys data if
    /// it is older than the fault and was looked for after it. For other faults, it must be older than their end.
    ReadBackWrite,
    /// A written key that some node holds at the end.
    StoredKey,
}

impl Chance {
    /// All kinds, in the order of their numbers, each with what it counts.
    pub const ALL: [(Self, &str); 8] = [
        (Self::Event, "events"),
        (Self::Request, "requests"),
        (Self::AnsweredRead, "answered reads"),
        (Self::AcknowledgedWrite, "acknowledged writes"),
        (Self::ReadAfterWrite, "follow-up reads"),
        (Self::ReturnedValue, "returned values"),
        (Self::ReadBackWrite, "checked writes"),
        (Self::StoredKey, "stored keys"),
    ];
}

/// The chances of a run, or of all runs of a cell.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Coverage {
    /// The results of earlier releases have only [`Chance::Event`], which then stands for all kinds.
    pub chances: BTreeMap<Chance, Chances>,
    /// Why writes may be lost although none is counted as lost.
    pub hidden_loss: Option<NotJudgedReason>,
    /// For each fault, its phases that have another name than the fault.
    pub other_phases: BTreeMap<String, BTreeSet<String>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    omissions: Vec<Omission>,
}

/// Observations that some figures leave out, and that might have broken a bound on them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Omission {
    /// How the names of those figures begin.
    stems: Vec<String>,
    /// How many observations are left out, and of how many.
    share: (u64, u64),
    obstacle: NotJudgedReason,
}

impl Coverage {
    /// For a result that has only one count for all claims.
    #[must_use]
    pub fn uniform(chances: Chances) -> Self {
        Self {
            chances: [(Chance::Event, chances)].into(),
            ..Self::default()
        }
    }

    /// The chances of one kind.
    #[must_use]
    pub fn of(&self, kind: Chance) -> Chances {
        let found = self
            .chances
            .get(&kind)
            .or_else(|| self.chances.get(&Chance::Event));
        let mut chances = found
            .cloned()
            .unwrap_or_else(|| Chances::new(0, "complete runs"));
        for fault in chances
            .faults
            .keys()
            .filter(|_| kind == Chance::ReadBackWrite)
        {
            let cause = format!(
                "no acknowledged write from before the fault “{fault}” was found after it, and a later write hides a loss"
            );
            let remedy = "begin the fault after some writes, and use more keys, or workload.kind=set on another store";
            let obstacle = NotJudgedReason::new(ReasonKind::NoOpportunity, cause, remedy);
            chances
                .obstacles
                .entry(Some(fault.clone()))
                .or_insert(obstacle);
        }
        chances
    }

    /// Notes that the figures whose names begin like this leave out a share of their observations.
    pub fn omit(
        &mut self,
        stems: &[&str],
        share: (u64, u64),
        cause: impl Into<String>,
        remedy: &str,
    ) {
        let stems = stems.iter().map(|it| (*it).to_owned()).collect();
        self.omissions.push(Omission {
            stems,
            share,
            obstacle: NotJudgedReason::new(ReasonKind::NoOpportunity, cause, remedy),
        });
    }

    /// Why a figure may be better than what happened. A percentile can do without the observations above it.
    #[must_use]
    pub fn omission(&self, figure: &str, percentile: Option<f64>) -> Option<NotJudgedReason> {
        let matters = |it: &&Omission| {
            it.stems.iter().any(|stem| figure.starts_with(stem))
                && it.share.0 as f64 > (1.0 - percentile.unwrap_or(1.0)) * it.share.1 as f64
        };
        self.omissions
            .iter()
            .find(matters)
            .map(|it| it.obstacle.clone())
    }

    /// Changes the chances of every kind.
    pub fn change(&mut self, change: impl FnMut(&mut Chances)) {
        self.chances.values_mut().for_each(change);
    }

    /// Adds the chances of another seed. A sign of a hidden loss stays, whatever the other seeds show.
    pub fn add(&mut self, more: &Self) {
        for (kind, chances) in &more.chances {
            self.chances.entry(*kind).or_default().add(chances);
        }
        self.hidden_loss = self.hidden_loss.take().or_else(|| more.hidden_loss.clone());
        self.omissions.extend(more.omissions.clone());
        for (fault, phases) in &more.other_phases {
            self.other_phases
                .entry(fault.clone())
                .or_default()
                .extend(phases.clone());
        }
    }
}
