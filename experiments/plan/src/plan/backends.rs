//! The back-ends, as far as a plan knows them.

/// The back-end that a plan is loaded for if it is only predicted: like the model, the simulator knows no time but the plan's.
pub const PLANNED_FOR: &str = "sim";

/// The name of each back-end, and what it is.
pub(crate) const BACKENDS: [(&str, &str); 2] = [REAL, SIM];
pub const REAL: (&str, &str) = (
    "real",
    "one process per node on loopback, behind the fault proxy, in real time",
);
pub const SIM: (&str, &str) = (
    "sim",
    "one process, virtual time: the same seed gives the same run, byte for byte",
);
