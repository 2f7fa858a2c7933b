//! Parts of the released API of `tidemark-observer` that must be defined in this crate: methods on this crate's types, and the type of an
//! argument to one of them.

use crate::cause::RepairMechanism;
use crate::measured::{
    Atomicity, Causes, Convergence, Detection, Divergence, ExcludedCount, FaultFigures, Freshness,
    GapFigures, GuaranteeFigures, LatencyRow, LostWrites, MaybeMeasured, MemberChange, NamedValue,
    PhaseFigures, Repairs, ReplicationLag, RunFigures, SiblingCount, SideFigures, TimeBin, Value,
    WriteLifecycle,
};
use crate::oracle::OracleResult;
use tidemark_history::clocks::ClockFigures;
use tidemark_proto::compat::Released;
use tidemark_proto::event::Stored;
use tidemark_proto::{released_struct, released_traits};
use tidemark_stats::rate::{OneWayDelay, Rate};

released_struct! {
    /// All figures of one run.
    #[derive(Clone, Debug, PartialEq)]
    pub struct Figures = crate::measured::Figures {
        run: RunFigures,
        faults: Vec<FaultFigures>,
        whole: PhaseFigures,
        phases: Vec<PhaseFigures>,
        over_time: Vec<TimeBin>,
        freshness: Freshness,
        latency: Vec<LatencyRow>,
        siblings: Vec<SiblingCount>,
        values: Vec<NamedValue>,
        guarantees: Vec<GuaranteeFigures>,
        lifecycle: WriteLifecycle,
        causes: MaybeMeasured<Causes>,
        atomicity: MaybeMeasured<Atomicity>,
        divergence: MaybeMeasured<Divergence>,
        legs: MaybeMeasured<Vec<OneWayDelay>>,
        lost_writes: MaybeMeasured<LostWrites>,
        member_changes: Vec<MemberChange>,
        convergence: MaybeMeasured<Convergence>,
        repairs: MaybeMeasured<Repairs>,
        repairs_at_idle: MaybeMeasured<u64>,
        replication_lag: MaybeMeasured<Vec<ReplicationLag>>,
        detection: MaybeMeasured<Detection>,
        sides: Vec<SideFigures>,
        oracles: Vec<OracleResult>,
        gaps: Vec<GapFigures>,
        clocks: Vec<ClockFigures>,
        excluded: Vec<ExcludedCount>,
    }
    drops { interrupted_phases: Default::default(), store: None, selection: None, windows: Vec::new(), rates: Vec::new(), loss_episodes: Vec::new(), shows_every_loss: false, failures: None, timed_by_nodes: None, unjudged_reads: None, multi_key: None, coverage: None, service_incidents: Vec::new(), other_hint_ends: Default::default(), }
}

released_traits!(Figures: Serialize, Deserialize);

impl Figures {
    /// Returns the figure with this name, if it was measured. Only figures that are a simple share, mean or distribution can be found.
    pub fn value(&self, name: &str) -> Option<&Value> {
        let named = self.values.iter().find(|it| it.name == name)?;
        named.value.known()
    }

    /// Returns the figure with this name, if it was measured and is a simple share.
    pub fn rate(&self, name: &str) -> Option<&Rate> {
        match self.value(name)? {
            Value::Share { rate, .. } => Some(rate),
            Value::Mean { .. } | Value::Spread(_) => None,
        }
    }
}

impl RepairMechanism {
    /// Returns the mechanism by which a replica got a write that it had missed. It converts `stored` from the released API's type to the
    /// internal one, and calls `of_arrival`.
    pub fn by(stored: &Stored, is_itself: bool) -> Option<Self> {
        Self::of_arrival(&stored.to_open(), is_itself)
    }
}
