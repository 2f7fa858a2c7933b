//! Handmade figures of a run like `quickstart`, for the tests of everything that shows figures.

use std::ops::Range;
use tidemark_core::event::{DetailLevel, Milestone, OperationKind, Outcome};
use tidemark_history::manifest::Manifest;
use tidemark_metrics::cause::{Cause, RepairMechanism};
use tidemark_metrics::measured::{
    Arrivals, CauseRow, Causes, CureRow, ExcludedCount, FaultFigures, Figures, Freshness,
    Guarantee, LatencyCurve, MaybeMeasured, NamedValue, PhaseFigures, RunFigures, SessionShare,
    SiblingCount, TVisibility, TimeBin, Value, WHOLE,
};
use tidemark_metrics::metric::lateness::LATENESS;
pub use tidemark_stats::rate::rate;
use tidemark_stats::rate::{AgeBin, DistributionSummary, OneWayDelay};

/// The figures of a run of 20 s in which `n3` is cut off from 6 s to 12 s.
pub fn figures() -> Figures {
    let cut = CUT;
    let whole = Phase::new(WHOLE, 1.2..21.2, [880, 19_874, 39_941]);
    let quiet = Phase::new("quiet", 1.2..7.2, [72, 5_951, 12_008]);
    let cut_off = Phase::new(cut, 7.2..13.2, [712, 5_968, 11_940]);
    let after = Phase::new("after n3 is cut off", 13.2..21.2, [96, 7_955, 15_993]);
    Figures {
        interrupted_phases: Default::default(),
        worst_occurrences: Vec::new(),
        selection: None,
        run: RunFigures {
            plan: "quickstart".to_owned(),
            backend: "real".to_owned(),
            seed: 7,
            detail: DetailLevel::All,
            ended: Some(Milestone::Ended),
            from_s: 1.2,
            until_s: 21.2,
            ended_s: 24.3,
            clock_error_ms: 0.0,
            operations: 40_112,
            unfinished: 3,
            events: 612_345,
            by_hand: false,
        },
        faults: vec![FaultFigures {
            name: cut.to_owned(),
            kind: "partition".to_owned(),
            about: "n3 from all other nodes".to_owned(),
            from_s: 7.2,
            until_s: 13.2,
            occurrences_s: Vec::new(),
            messages: MaybeMeasured::Known(31_204),
            operations: MaybeMeasured::Known(7_812),
            machines: 0,
            vacuous: MaybeMeasured::Known(false),
        }],
        values: values(&[&whole, &quiet, &cut_off, &after]).into(),
        whole: whole.figures(),
        phases: vec![quiet.figures(), cut_off.figures(), after.figures()],
        clients: Vec::new(),
        over_time: (0..40).map(bin).collect(),
        freshness: freshness(),
        latency: LATENCIES.map(latency_curve).to_vec(),
        siblings: [(1, 18_950), (2, 803), (3, 109), (4, 12)]
            .map(|(versions, reads)| SiblingCount { versions, reads })
            .to_vec(),
        guarantees: vec![Guarantee {
            name: "monotonic_reads".to_owned(),
            worst: vec![SessionShare {
                session: "c4".to_owned(),
                broken: 31,
                of: 602,
            }],
        }],
        causes: MaybeMeasured::Known(Causes {
            reads: 880,
            is_likely: false,
            rows: vec![
                CauseRow {
                    cause: Cause::Cut,
                    fault: Some("cut".to_owned()),
                    reads: 792,
                    cures: vec![
                        CureRow {
                            cure: RepairMechanism::LaterWrite,
                            reads: 198,
                        },
                        CureRow {
                            cure: RepairMechanism::ReadRepair,
                            reads: 594,
                        },
                    ],
                    witnesses: Vec::new(),
                    missed: None,
                },
                CauseRow {
                    cause: Cause::InFlight,
                    fault: None,
                    reads: 88,
                    cures: vec![CureRow {
                        cure: RepairMechanism::Write,
                        reads: 88,
                    }],
                    witnesses: Vec::new(),
                    missed: None,
                },
            ],
        }),
        legs: MaybeMeasured::Known(
            [
                ("W", "Store", 7.4),
                ("A", "StoreReply", 5.1),
                ("R", "Fetch", 5.0),
                ("S", "FetchReply", 5.0),
            ]
            .map(|(name, method, mean)| OneWayDelay {
                name: name.to_owned(),
                method: method.to_owned(),
                ms: distribution(
                    41_877,
                    mean,
                    [0.69, 2.3, 4.6, 6.9, 12.0].map(|factor| factor * mean),
                ),
                quantiles_ms: vec![0.0, mean, 12.0 * mean],
            })
            .to_vec(),
        ),
        loss_episodes: Vec::new(),
        shows_every_loss: false,
        failures: None,
        store: None,
        timed_by_nodes: None,
        unjudged_reads: None,
        multi_key: None,
        coverage: None,
        service_incidents: Vec::new(),
        member_changes: Vec::new(),
        windows: Vec::new(),
        sides: Vec::new(),
        oracles: Vec::new(),
        gaps: Vec::new(),
        clocks: Vec::new(),
        excluded: vec![ExcludedCount {
            what: "reads of a key before its first complete write".to_owned(),
            count: 31,
        }],
    }
}

/// The manifest that belongs to the run of [`figures`].
pub fn manifest() -> Manifest {
    Manifest {
        format: 1,
        plan_toml: "question = \"How stale do reads get while one replica is cut off?\"\nseed = 7\n\n[cluster]\nnodes = 5\n"
            .to_owned(),
        changes: Vec::new(),
        replay: "tidemark run quickstart --backend real --seed 7".to_owned(),
        version: "0.1.0".to_owned(),
        commit: "0123456".to_owned(),
        started_utc: "2026-03-01T12:00:00Z".to_owned(),
        folder: "results/quickstart/20260301T120000Z-7".to_owned(),
    }
}

/// The figure for how late messages were delivered, with this 90th percentile and this maximum in milliseconds.
pub fn late(p90: f64, max: f64) -> NamedValue {
    let late = distribution(250_000, 0.3, [0.1, p90, max / 2.0, max, max]);
    value(LATENESS, Value::Spread(Some(late)))
}

fn value(name: &str, value: Value) -> NamedValue {
    NamedValue {
        name: name.to_owned(),
        value: MaybeMeasured::Known(value),
    }
}

fn distribution(
    count: u64,
    mean: f64,
    [p50, p90, p99, p999, max]: [f64; 5],
) -> DistributionSummary {
    DistributionSummary {
        count,
        mean,
        p50,
        p90,
        p99,
        p999,
        max,
    }
}

/// A phase, and what clients saw in it. In the one with the fault, some operations fail, and stale reads are much older.
struct Phase {
    name: &'static str,
    span_s: Range<f64>,
    stale: u64,
    reads: u64,
    operations: u64,
}

impl Phase {
    fn new(name: &'static str, span_s: Range<f64>, [stale, reads, operations]: [u64; 3]) -> Self {
        Self {
            name,
            span_s,
            stale,
            reads,
            operations,
        }
    }

    fn figures(&self) -> PhaseFigures {
        PhaseFigures {
            name: self.name.to_owned(),
            from_s: self.span_s.start,
            until_s: self.span_s.end,
            fault: self.name == CUT,
            caught_up_s: Some(6.2),
        }
    }

    fn values(&self) -> Vec<NamedValue> {
        let Self {
            stale,
            reads,
            operations,
            ..
        } = *self;
        let if_cut = |count| if self.name == CUT { count } else { 0 };
        let unserved = if_cut(operations / 13 + 41);
        let (ok, half) = (operations - unserved, operations / 2);
        let ages = match self.name {
            CUT => [190.0, 1_410.0, 3_310.0, 5_100.0, 5_610.0],
            _ => [9.4, 31.0, 84.0, 120.0, 131.0],
        };
        let goodput = ok as f64 / (self.span_s.end - self.span_s.start);
        let mut values = vec![
            value("goodput", Value::number_of(Some(goodput), operations)),
            share("availability", ok, operations),
            share("reads_available", half - unserved / 3, half),
            share("writes_available", half - unserved * 2 / 3, half),
            count("unknown_outcomes", if_cut(41), operations),
            share("stale", stale, reads),
            share("stale_single_value", stale - 11, reads),
            count("concurrent_reads", reads / 19, reads),
            spread("t_staleness_mean_ms", stale, 180.0, ages),
            spread("k_staleness_mean", stale, 3.1, [1.0, 7.0, 22.0, 41.0, 57.0]),
            share("siblings", reads / 22, reads),
            count("messages", operations * 7, operations),
            count("messages_touched", if_cut(31_204), operations),
            count("operations_touched", if_cut(7_812), operations),
        ];
        values.extend(LATENCIES.map(|latency @ (_, _, count, p50)| {
            let percentiles = [1.0, 3.2, 6.4, 9.8, 13.0].map(|factor| factor * p50);
            spread(
                &latency_curve(latency).mean(),
                count,
                p50 * 1.3,
                percentiles,
            )
        }));
        for value in &mut values {
            value.name = self.figures().figure(&value.name);
        }
        values
    }
}

/// The values of these phases, and those that only the whole run has.
fn values(phases: &[&Phase]) -> Vec<NamedValue> {
    let mut values = vec![
        value("seen_then_gone", rate(612, 19_604).into()),
        value("thin_air", rate(0, 19_874).into()),
        value("k_regular_2", rate(19_700, 19_874).into()),
        value("never_won", rate(0, 4_619).into()),
        value(
            "clock_bytes_mean",
            Value::Spread(Some(distribution(
                39_700,
                41.0,
                [40.0, 56.0, 72.0, 88.0, 88.0],
            ))),
        ),
        value("phi", rate(17_020, 19_874).into()),
        value(
            "messages_per_operation",
            Value::Mean {
                sum: 279_587,
                of: 39_941,
            },
        ),
    ];
    let example = |value: NamedValue, example: &str| NamedValue {
        value: value
            .value
            .map(|value| value.clone().with_examples(vec![example.to_owned()])),
        ..value
    };
    values.extend([
        example(share("monotonic_reads_broken", 102, 9_604), "c4.211"),
        spread(
            "monotonic_reads_t_mean_ms",
            102,
            180.0,
            [90.0, 900.0, 3_100.0, 5_000.0, 5_500.0],
        ),
        spread(
            "monotonic_reads_k_mean",
            102,
            1.4,
            [1.0, 2.0, 5.0, 9.0, 9.0],
        ),
        count("monotonic_reads_sessions_broken", 9, 16),
        count("writes_stable", 18_900, 19_803),
        count("writes_stale", 831, 19_803),
        count("writes_never_read", 72, 19_803),
        spread(
            "stable_latency_mean_ms",
            19_731,
            9.0,
            [0.0, 0.0, 210.0, 4_100.0, 5_600.0],
        ),
        spread(
            "inconsistency_window_mean_ms",
            831,
            212.0,
            [31.0, 700.0, 3_300.0, 5_100.0, 5_600.0],
        ),
        share("lost_updates", 0, 9_100),
        example(share("gamma_positive", 611, 19_903), "of c4.208 of user17"),
        spread(
            "gamma_mean_ms",
            611,
            190.0,
            [80.0, 610.0, 3_200.0, 5_000.0, 5_500.0],
        ),
        spread(
            "delta_mean_ms",
            96,
            310.0,
            [0.0, 1_200.0, 5_300.0, 5_600.0, 5_600.0],
        ),
        spread("k_atomicity_mean", 96, 1.9, [1.0, 4.0, 9.0, 9.0, 9.0]),
        share("keys_linearizable", 61, 96),
        share("keys_two_atomic", 80, 96),
        count("keys_whose_k_may_be_higher", 3, 96),
        count("keys_with_siblings", 4, 96),
        spread(
            "content_divergence_mean_ms",
            912,
            61.0,
            [9.0, 80.0, 3_100.0, 5_100.0, 5_400.0],
        ),
        share("lost_writes", 0, 19_803),
        count("keys_diverged_at_heal", 6, 100),
        count("keys_diverged_at_end", 0, 100),
        value("converged_after_heal_s", Value::number_of(Some(0.83), 100)),
        count("read_repair_mended", 212, 212),
        count("read_repair_messages", 230, 212),
        count("read_repair_bytes", 31_740, 212),
        count("hints_kept", 0, 39_941),
        count("repairs_at_idle", 0, 39_941),
        count("replicated_writes", 19_803, 19_803),
        spread(
            "replication_lag_1_mean_ms",
            19_640,
            5.2,
            [4.8, 9.9, 1_204.0, 9_871.0, 10_210.0],
        ),
        spread("leg_s_mean_ms", 41_877, 5.0, [3.45, 11.5, 23.0, 34.5, 60.0]),
        share("fresh_by_reads_at_0ms", 1_422, 2_031),
        share("fresh_at_0ms", 13_550, 19_302),
    ]);
    values.extend(phases.iter().flat_map(|phase| phase.values()));
    values
}

/// Replaces a figure, or adds it.
pub fn set(figures: &mut Figures, name: &str, value: impl Into<Value>) {
    figures.values.retain(|named| named.name != name);
    figures.values.push(self::value(name, value.into()));
}

/// Replaces the value of a figure by the reason why it has none.
pub fn set_missing(figures: &mut Figures, name: &str, reason: &str) {
    figures.values.retain(|named| named.name != name);
    figures.values.push(NamedValue {
        name: name.to_owned(),
        value: MaybeMeasured::Missing(reason.to_owned()),
    });
}

fn share(name: &str, count: u64, of: u64) -> NamedValue {
    value(name, rate(count, of).into())
}

fn count(name: &str, count: u64, of: u64) -> NamedValue {
    value(name, Value::number_of(Some(count as f64), of))
}

fn spread(name: &str, count: u64, mean: f64, percentiles: [f64; 5]) -> NamedValue {
    value(
        name,
        Value::Spread(Some(distribution(count, mean, percentiles))),
    )
}

/// One half second of the run. Bins 12 to 23 lie in the partition, where stale reads grow and availability drops.
fn bin(number: u32) -> TimeBin {
    let from_s = 1.2 + 0.5 * f64::from(number);
    let cut = (12..24).contains(&number);
    // A small variation from bin to bin, which is the same in every test.
    let wave = u64::from(number * 7 % 11);
    let stale = if cut {
        25 + u64::from(number - 12) * 4 + wave
    } else {
        2 + wave / 3
    };
    TimeBin {
        from_s,
        until_s: from_s + 0.5,
        operations: 1_000,
        availability: rate(if cut { 918 } else { 1_000 }, 1_000),
        stale: rate(stale, 490 + wave),
    }
}

/// A curve of P(fresh) that begins at 70% and rises with the age of the write, with t-visibilities to match.
fn freshness() -> Freshness {
    let fresh_at = |age: f64| 1.0 - 0.28 * (-age / 9.0).exp() - 0.02 * (-age / 400.0).exp();
    let edges: Vec<f64> = std::iter::once(0.0)
        .chain((0..16).map(|step| 0.1 * 10_f64.powf(f64::from(step) / 4.0)))
        .collect();
    let curve = edges.windows(2).enumerate().map(|(number, edge)| {
        let of = [
            2_031, 60, 88, 120, 180, 260, 390, 610, 900, 1_400, 2_000, 2_400, 2_900, 2_800, 1_900,
            1_835,
        ][number];
        let mean_ms = f64::midpoint(edge[0], edge[1]);
        let wobble = if number % 2 == 0 { 0.004 } else { -0.004 };
        let share = (fresh_at(mean_ms) + wobble).min(1.0);
        AgeBin {
            from_ms: edge[0],
            until_ms: edge[1],
            mean_ms,
            fresh: rate((share * f64::from(of)) as u64, u64::from(of as u32)),
            isotonic: fresh_at(mean_ms),
        }
    });
    let p = [0.5, 0.9, 0.99, 0.999];
    let reads = [
        MaybeMeasured::Known(0.0),
        MaybeMeasured::Known(10.8),
        MaybeMeasured::Known(310.0),
    ];
    let reads = reads.into_iter().chain([MaybeMeasured::Missing(
        "not enough data: 60 of 3,000 reads".to_owned(),
    )]);
    let arrivals = [0.0, 10.2, 24.1, 38.7].map(MaybeMeasured::Known);
    Freshness {
        curve: curve.collect(),
        at_zero: rate(1_422, 2_031),
        t_visibility: p
            .into_iter()
            .zip(reads.zip(arrivals))
            .map(|(p, (from_reads_ms, from_arrivals_ms))| TVisibility {
                p,
                from_reads_ms,
                from_arrivals_interval_ms: from_arrivals_ms.known().map(|ms| (ms * 0.9, ms * 1.1)),
                from_arrivals_ms,
            })
            .collect(),
        arrivals: MaybeMeasured::Known(Arrivals {
            pairs: 19_302,
            never: 14,
            unmatched: 203,
            at_zero: rate(13_550, 19_302),
            t_star_ms: distribution(19_302, 2.9, [0.0, 10.2, 24.1, 38.7, 61.3]),
            quantiles_ms: (0..=1000)
                .map(|part| f64::from((part - 800).max(0)) / 4.0)
                .collect(),
            curve: edges
                .iter()
                .skip(1)
                .map(|t| (*t, 1.0 - 0.3 * (-t / 8.0).exp()))
                .collect(),
        }),
    }
}

fn latency_curve((kind, outcome, _, p50): (OperationKind, Outcome, u64, f64)) -> LatencyCurve {
    let shares = (0..=40).map(|step| 1.0 - 10_f64.powf(-f64::from(step) / 10.0));
    LatencyCurve {
        kind,
        outcome,
        percentiles: shares
            .map(|share| (share, p50 * (0.15 - 1.25 * (1.0 - share).log2())))
            .collect(),
    }
}

/// The number and the median latency of successful reads, successful writes and failed writes.
const LATENCIES: [(OperationKind, Outcome, u64, f64); 3] = [
    (OperationKind::Get, Outcome::Ok, 9_900, 4.9),
    (OperationKind::Put, Outcome::Ok, 9_800, 6.2),
    (OperationKind::Put, Outcome::Failed, 41, 501.0),
];
const CUT: &str = "n3 is cut off";
