//! `tidemark predict`: how stale and how slow each R and W would be, by the WARS model.

mod goals;
mod text;

use anyhow::{anyhow, ensure};
use clap::ValueEnum;
use goals::{FreshnessGoal, LatencyGoal};
use serde_json::{Map, Value, json};
use std::ops::RangeInclusive;
use std::process::ExitCode;
use tidemark_predict::{
    Coordinator, Goal, Model, Prediction, QuorumChoice, Quorums, ReadSet, RoundTrip, SortedTimes,
    Trials, cheapest,
};
use tidemark_results::fit::{HighestPercentile, LatencyFit, choices, fit};
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tidemark_support::terminal::print;

#[derive(clap::Args)]
#[command(after_help = choices(), after_long_help = choices())]
pub(super) struct Arguments {
    /// Latency between coordinator and replica (formats below). Repeat the option to set reads, writes or each direction separately.
    #[arg(long, required = true, visible_alias = "fit")]
    latency: Vec<String>,
    /// N: replicas of a key.
    #[arg(short, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=MOST_REPLICAS))]
    n: u16,
    /// R: responses that a read waits for. Without -r and -w, all R and W are compared.
    #[arg(short)]
    r: Option<usize>,
    /// W: acknowledgements that a write waits for.
    #[arg(short)]
    w: Option<usize>,
    /// Replicas of each key that are down. They miss writes and answer no reads; hinted handoff and repair are not modelled.
    #[arg(long, default_value_t = 0, value_name = "REPLICAS")]
    down: u16,
    /// Print the probability that a read misses the last 1, 2, … K writes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    k: u32,
    /// How many writes to simulate, each followed by a read.
    #[arg(long, default_value_t = 1_000_000)]
    trials: usize,
    /// The same seed gives the same prediction.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Which replicas a read asks: all, or R at random.
    #[arg(long, value_enum, default_value_t = ReadSetArgument::All)]
    read_set: ReadSetArgument,
    /// The coordinator: a gateway (holds no keys) or a random replica (reads its own copy without delay).
    #[arg(long, value_enum, default_value_t = CoordinatorArgument::Gateway)]
    coordinator: CoordinatorArgument,
    /// Model in-order delivery, as with TCP, at this many writes per second per replica. A late write delays those
    /// behind it.
    #[arg(long, value_name = "WRITES_PER_SECOND")]
    ordered: Option<f64>,
    /// How many writes a key gets, from all clients, between two reads by the same client (γgw/γcr). Used to predict monotonic reads.
    #[arg(long, default_value_t = 1.0, value_name = "RATIO")]
    gw_cr: f64,
    /// Find the cheapest R and W that meet all goals: the lowest R + W, then the lowest sum of p99.9 read and write latency.
    #[arg(long, conflicts_with_all = ["r", "w"])]
    cheapest: bool,
    /// Goal: the minimum share of fresh reads this long after a write, like 10ms=99.9%; can be repeated.
    #[arg(long, value_name = "AGE=SHARE", requires = "cheapest")]
    fresh_at: Vec<FreshnessGoal>,
    /// Goal: the maximum read latency at a percentile, like p99.9=20ms; can be repeated.
    #[arg(long, value_name = "pSHARE=TIME", requires = "cheapest")]
    read_latency: Vec<LatencyGoal>,
    /// Goal: the same for writes.
    #[arg(long, value_name = "pSHARE=TIME", requires = "cheapest")]
    write_latency: Vec<LatencyGoal>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum ReadSetArgument {
    All,
    Quorum,
}

#[derive(Clone, Copy, ValueEnum)]
enum CoordinatorArgument {
    Gateway,
    Replica,
}

pub(super) fn execute(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let quorum = quorum(arguments).class(ErrorClass::Usage)?;
    let LatencyFit {
        mut legs,
        known,
        files,
    } = fit(&arguments.latency)?;
    if let Some(rate) = arguments.ordered {
        legs.write = match legs.write {
            RoundTrip::Legs(there, back) => RoundTrip::Legs(there.in_order(rate / 1e3), back),
            RoundTrip::Round(_) => {
                let reason = "--ordered needs one-way latencies, like --latency w:p50=1ms,p99=20ms; a round trip has two ways";
                return Err(anyhow!(reason)).class(ErrorClass::Usage);
            }
        };
    }
    let model = Model {
        legs,
        coordinator: match arguments.coordinator {
            CoordinatorArgument::Gateway => Coordinator::Gateway,
            CoordinatorArgument::Replica => Coordinator::Replica,
        },
        read_set: match arguments.read_set {
            ReadSetArgument::All => ReadSet::All,
            ReadSetArgument::Quorum => ReadSet::Quorum,
        },
        down: usize::from(arguments.down),
    };
    let (n, up) = (usize::from(arguments.n), arguments.up());
    let (rs, ws) = quorum.map_or((1..=n, 1..=n), |(r, w)| (r..=r, w..=w));
    let answered = |asked: &RangeInclusive<usize>| *asked.start()..=up.min(*asked.end());
    let possible = (answered(&rs), answered(&ws));
    let has_trials = !possible.0.is_empty() && !possible.1.is_empty();
    let trials =
        has_trials.then(|| Trials::new(&model, n, possible, arguments.trials, arguments.seed));
    let mut predictions = trials.iter().flat_map(Trials::cells);
    let quorums = rs.flat_map(|r| ws.clone().map(move |w| Quorums { n, r, w }));
    let mut cells = quorums.map(|quorums| QuorumPrediction {
        quorums,
        prediction: (quorums.r.max(quorums.w) <= up)
            .then(|| predictions.next())
            .flatten(),
    });
    let told = PredictionView {
        arguments,
        known,
        files,
    };
    let mut code = ExitCode::SUCCESS;
    print(&if arguments.cheapest {
        let goals = arguments.goals();
        let choices = cells.map(|cell| {
            let choice = cell.prediction.map(|cell| QuorumChoice::new(&cell, &goals));
            (cell.quorums, choice)
        });
        let choices: Vec<_> = choices.collect();
        let found = cheapest(choices.iter().filter_map(|(_, choice)| choice.as_ref()));
        let found = found.expect("a replica is up");
        if !found.meets_all() {
            code = ErrorClass::Missed.into();
        }
        if arguments.json {
            let quorums = found.quorums;
            let prediction = trials.as_ref();
            let prediction = prediction.map(|trials| trials.cell(quorums.r, quorums.w));
            let cell = told.json(&QuorumPrediction {
                quorums,
                prediction,
            });
            let (met, closest) = if found.meets_all() {
                (cell, Value::Null)
            } else {
                (Value::Null, cell)
            };
            written(&json!({ "cheapest": met, "closest": closest }))?
        } else {
            told.cheapest(&goals, &choices, found)
        }
    } else if quorum.is_some() {
        let cell = cells.next().expect("one R and one W were asked for");
        let goals = arguments.goals();
        if !goals.is_empty() {
            let is_met = cell
                .prediction
                .as_ref()
                .is_some_and(|it| QuorumChoice::new(it, &goals).meets_all());
            eprintln!(
                "tidemark: this R and W {}",
                if is_met {
                    "meet all goals"
                } else {
                    "miss a goal; --cheapest shows which do not"
                }
            );
            code = if is_met {
                code
            } else {
                ErrorClass::Missed.into()
            };
        }
        if arguments.json {
            written(&told.json(&cell))?
        } else {
            told.cell(&cell)
        }
    } else if arguments.json {
        written(&cells.map(|cell| told.json(&cell)).collect())?
    } else {
        told.table(cells)
    })?;
    Ok(code)
}

struct QuorumPrediction {
    quorums: Quorums,
    /// `None` if R or W needs more replicas than are up.
    prediction: Option<Prediction>,
}

struct PredictionView<'a> {
    arguments: &'a Arguments,
    known: Option<HighestPercentile>,
    /// What was read from files.
    files: String,
}

/// Checks the arguments; returns R and W if they are given.
fn quorum(arguments: &Arguments) -> anyhow::Result<Option<(usize, usize)>> {
    let n = usize::from(arguments.n);
    for (name, quorum) in [("-r", arguments.r), ("-w", arguments.w)] {
        let quorum = quorum.unwrap_or(1);
        ensure!(
            (1..=n).contains(&quorum),
            "{name} is {quorum}, but N is {n}; choose 1 to {n}"
        );
    }
    let quorum = match (arguments.r, arguments.w) {
        (Some(r), Some(w)) => Some((r, w)),
        (None, None) => None,
        (Some(_), None) => anyhow::bail!("-r needs -w; give both, or neither for the whole table"),
        (None, Some(_)) => anyhow::bail!("-w needs -r; give both, or neither for the whole table"),
    };
    let rows = if quorum.is_some() { 1 } else { n };
    let most = MOST_TIMES / (3 * rows + 4);
    ensure!(
        (1..=most).contains(&arguments.trials),
        "--trials is {}; choose 1 to {most}, the most that fits in memory",
        arguments.trials
    );
    let ordered = arguments.ordered.unwrap_or_default();
    ensure!(
        ordered >= 0.0 && ordered.is_finite(),
        "--ordered is {ordered}; choose 0 or more"
    );
    ensure!(
        arguments.gw_cr >= 0.0 && arguments.gw_cr.is_finite(),
        "--gw-cr is {}; choose 0 or more",
        arguments.gw_cr
    );
    ensure!(
        usize::from(arguments.down) < n,
        "--down is {}, but N is {n}; choose 0 to {}",
        arguments.down,
        n - 1
    );
    let goals = arguments.goals();
    ensure!(
        !(arguments.cheapest && goals.is_empty()),
        "--cheapest needs a goal; give --fresh-at, --read-latency or --write-latency"
    );
    Ok(quorum)
}

impl Arguments {
    fn goals(&self) -> Vec<Goal> {
        let fresh = self.fresh_at.iter().map(|goal| goal.0);
        let read = self.read_latency.iter().map(|within| within.of_reads());
        let write = self.write_latency.iter().map(|within| within.of_writes());
        fresh.chain(read).chain(write).collect()
    }

    fn up(&self) -> usize {
        usize::from(self.n - self.down)
    }

    /// N, R and W as if only the replicas that are up existed.
    fn among_up(&self, quorums: Quorums) -> Quorums {
        Quorums {
            n: self.up(),
            ..quorums
        }
    }

    fn assumptions(&self) -> String {
        match self.down {
            0 => "all nodes up and connected".to_owned(),
            down => format!(
                "{down} of {} replicas down for good, without hinted handoff or repair, and all other nodes up and connected",
                self.n
            ),
        }
    }
}

impl QuorumPrediction {
    /// Which requests need more replicas than are up; `None` if none do.
    fn failing(&self, up: usize) -> Option<&'static str> {
        match (self.quorums.r > up, self.quorums.w > up) {
            (true, true) => Some("reads and writes"),
            (true, false) => Some("reads"),
            (false, true) => Some("writes"),
            (false, false) => None,
        }
    }
}

impl PredictionView<'_> {
    fn json(&self, cell: &QuorumPrediction) -> Value {
        let Quorums { n, r, w } = cell.quorums;
        let up = self.arguments.up();
        let known = self.known.map(|known| {
            json!({
                "percentile": known.percent,
                "read_latency_ms": known.read_ms,
                "write_latency_ms": known.write_ms,
                "t_visibility_ms": known.w_ms,
            })
        });
        let mut value = json!({
            "n": n,
            "r": r,
            "w": w,
            "assumes": self.arguments.assumptions(),
            "fails": cell.failing(up),
            "extrapolated_above": known,
        });
        if let (Some(prediction), Value::Object(fields)) = (&cell.prediction, &mut value) {
            fields.extend(self.figures(prediction));
        }
        value
    }

    fn figures(&self, prediction: &Prediction) -> Map<String, Value> {
        let levels = |levels: &[f64], at: &dyn Fn(f64) -> f64| {
            let level = |level: &f64| (level.to_string(), json!(at(*level)));
            Value::Object(levels.iter().map(level).collect())
        };
        let quorums = self.arguments.among_up(prediction.quorums);
        let k: Map<_, _> = (1..=self.arguments.k)
            .map(|k| (k.to_string(), json!(quorums.lag_of(k))))
            .collect();
        let latency = |times: &SortedTimes| levels(&[0.5, 0.999], &|p| times.quantile(p));
        let figures = [
            ("p_fresh_at_0", json!(prediction.fresh_at(0.0))),
            (
                "p_fresh_at_ms",
                levels(&[10.0], &|ms| prediction.fresh_at(ms)),
            ),
            (
                "t_visibility_ms",
                levels(&VISIBLE, &|p| prediction.visible.quantile(p)),
            ),
            ("read_latency_ms", latency(&prediction.reads)),
            ("write_latency_ms", latency(&prediction.writes)),
            ("k_staleness", Value::Object(k)),
            (
                "monotonic_reads",
                json!(quorums.not_monotonic(self.arguments.gw_cr)),
            ),
        ];
        let named = figures.map(|(name, figure)| (name.to_owned(), figure));
        named.into_iter().collect()
    }
}

fn written(value: &Value) -> anyhow::Result<String> {
    Ok(serde_json::to_string_pretty(value)? + "\n")
}

const VISIBLE: [f64; 5] = [0.5, 0.9, 0.99, 0.999, 0.9999];
const MOST_REPLICAS: i64 = 100;
/// The most simulated times that are kept at once, 4 bytes each.
const MOST_TIMES: usize = 1 << 29;
