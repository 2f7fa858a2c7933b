//! Prints the results as tables.

use crate::Row;
use crate::capacity::Capacity;
use crate::load::Measurement;
use crate::store::Work;
use std::collections::BTreeMap;
use std::time::Duration;

/// Prints medians over all rounds, and how many times as fast the quorum operations of the first side were.
pub(crate) fn print(nodes: u16, names: &[&str], results: &BTreeMap<Row, Vec<Measurement>>) {
    let plural = if nodes == 1 { "" } else { "s" };
    println!("\n{nodes} node{plural}");
    println!(
        "{:<7}{:>9}  {:<28}{:>9} {:<19}{:>10}{:>10}{:>10}{:>16}",
        "", "in flight", "side", "calls/s", "", "p50", "p99", "CPU", "tidemark is"
    );
    for (row, rounds) in results {
        let Row {
            work,
            in_flight,
            side,
            ..
        } = row;
        // Both kinds of read are compared with the first side's quorum reads.
        let first_work = match work {
            Work::Put => Work::Put,
            Work::QuorumRead | Work::LocalRead => Work::QuorumRead,
        };
        let first = &results[&Row {
            work: first_work,
            side: 0,
            ..*row
        }];
        let rates = spread(rounds.iter().map(|round| round.rate));
        let ratio = spread(
            first
                .iter()
                .zip(rounds)
                .map(|(first, this)| first.rate / this.rate),
        );
        let time = |time_of: fn(&Measurement) -> Duration| {
            let Spread { median, .. } = spread(
                rounds
                    .iter()
                    .map(|round| time_of(round).as_secs_f64() * 1e6),
            );
            format!("{median:.0} µs")
        };
        println!(
            "{:<7}{in_flight:>9}  {:<28}{:>9.0} {:<19}{:>10}{:>10}{:>10}{:>16}",
            if *work == Work::Put { "puts" } else { "reads" },
            format!("{}{}", names[*side], label_suffix(*work, names[*side])),
            rates.median,
            format!("[{:.0}, {:.0}]", rates.lowest, rates.highest),
            time(|round| round.p50),
            time(|round| round.p99),
            time(|round| round.cpu_per_call),
            format!("{:.2} × as fast", ratio.median),
        );
    }
}

/// Prints medians over all rounds, and the first side's capacity as a multiple of each side's. `results` has the capacity in each round, by
/// the kind of work and the index of the side.
pub(crate) fn print_capacities(
    limit: Duration,
    names: &[&str],
    results: &BTreeMap<(Work, usize), Vec<Capacity>>,
) {
    println!(
        "\n3 nodes, on disk, synced before an acknowledgement: the most calls/s of which 99% take less than {limit:?}"
    );
    println!(
        "{:<7}{:<22}{:>9} {:<17}{:>10}{:>22}{:>17}  in each round",
        "", "side", "calls/s", "", "in flight", "p50 / p99 at half", "tidemark does"
    );
    for ((work, side), rounds) in results {
        let rates = spread(rounds.iter().map(|round| round.rate));
        let in_flight = spread(rounds.iter().map(|round| round.in_flight as f64));
        let first = &results[&(*work, 0)];
        let ratios = first
            .iter()
            .zip(rounds)
            .map(|(first, this)| first.rate / this.rate);
        let ratios: Vec<f64> = ratios.filter(|ratio| ratio.is_finite()).collect();
        let half = |time_of: fn(&Measurement) -> Duration| {
            let halves = rounds.iter().filter_map(|round| round.at_half.as_ref());
            let times: Vec<_> = halves
                .map(|round| time_of(round).as_secs_f64() * 1e3)
                .collect();
            median(&times).map_or_else(|| "–".to_owned(), |ms| format!("{ms:.1}"))
        };
        let side = names[*side];
        let ratio_texts: Vec<_> = ratios.iter().map(|ratio| format!("{ratio:.2}")).collect();
        println!(
            "{:<7}{:<22}{:>9.0} {:<17}{:>10.0}{:>22}{:>17}  {}",
            if *work == Work::Put { "puts" } else { "reads" },
            format!("{side}{}", durable_label_suffix(*work, side)),
            rates.median,
            format!("[{:.0}, {:.0}]", rates.lowest, rates.highest),
            in_flight.median,
            format!(
                "{} / {} ms",
                half(|round| round.p50),
                half(|round| round.p99)
            ),
            median(&ratios).map_or_else(|| "–".to_owned(), |ratio| format!("{ratio:.2} × as much")),
            ratio_texts.join(" "),
        );
    }
}

/// Prints medians over all rounds, and throughput as a share of the first side's.
pub(crate) fn print_observed(names: &[&str], results: &BTreeMap<Row, Vec<Measurement>>) {
    println!("\n3 nodes in memory, observed on the same machine: what is left of the calls/s");
    println!(
        "{:<7}{:>9}  {:<36}{:>9} {:<19}{:>10}  share of the throughput",
        "", "in flight", "side", "calls/s", "", "CPU"
    );
    for (row, rounds) in results {
        let Row {
            work,
            in_flight,
            side,
            ..
        } = row;
        let first = &results[&Row { side: 0, ..*row }];
        let rates = spread(rounds.iter().map(|round| round.rate));
        let share_left = spread(
            rounds
                .iter()
                .zip(first)
                .map(|(observed, unobserved)| observed.rate / unobserved.rate),
        );
        let Spread { median: cpu_us, .. } = spread(
            rounds
                .iter()
                .map(|round| round.cpu_per_call.as_secs_f64() * 1e6),
        );
        println!(
            "{:<7}{in_flight:>9}  {:<36}{:>9.0} {:<19}{:>10}  {:.2} [{:.2}, {:.2}]",
            if *work == Work::Put { "puts" } else { "reads" },
            format!("{}{}", names[*side], label_suffix(*work, names[*side])),
            rates.median,
            format!("[{:.0}, {:.0}]", rates.lowest, rates.highest),
            format!("{cpu_us:.0} µs"),
            share_left.median,
            share_left.lowest,
            share_left.highest,
        );
    }
}

/// Like [`label_suffix`], for the tables of stores on disk, which always have three nodes.
fn durable_label_suffix(work: Work, side: &str) -> &'static str {
    match (work, side.starts_with("etcd") || side.starts_with("raft")) {
        (Work::Put, true) => "",
        (Work::QuorumRead, true) => ", linearizable",
        (Work::Put, false) => ", W = 2",
        (Work::QuorumRead, false) => ", R = 2",
        (_, _) => label_suffix(work, side),
    }
}

/// The words after a side's name that say which guarantee this kind of work has there.
fn label_suffix(work: Work, side: &str) -> &'static str {
    match (work, side.starts_with("etcd")) {
        (Work::Put, _) => "",
        (Work::QuorumRead, true) => ", linearizable",
        (Work::LocalRead, true) => ", serializable",
        (Work::QuorumRead, false) => ", R a majority",
        (Work::LocalRead, false) => ", R = 1",
    }
}

fn median(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| spread(values.iter().copied()).median)
}

/// The median and the range of some values.
struct Spread {
    median: f64,
    lowest: f64,
    highest: f64,
}

fn spread(values: impl Iterator<Item = f64>) -> Spread {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    Spread {
        median: values[values.len() / 2],
        lowest: values[0],
        highest: values[values.len() - 1],
    }
}
