//! Prints the table of one load, with a line for every side.

use crate::load::{Load, Sample};
use crate::side::Side;

/// Prints the table of one load. Each of the `rounds` has one sample per side, in the order of `sides`.
pub(crate) fn print(load: Load, sides: &[&Side], rounds: &[Vec<Sample>]) {
    let (title, what) = match load {
        Load::Calls(in_flight) => (
            format!("unary calls of 100 bytes, {in_flight} in flight"),
            "calls",
        ),
        Load::Stream => ("messages of 100 bytes on one stream".to_owned(), "messages"),
    };
    let rivals = sides.iter().filter(|side| side.is_rival());
    let rivals: Vec<_> = rivals.map(|side| &*side.name).collect();
    println!("\n{title}");
    print!(
        "{:<20} {:>24} {:>9} {:>9} {:>10}",
        "",
        format!("{what}/s"),
        "p50 µs",
        "p99 µs",
        "per CPU s"
    );
    for name in &rivals {
        print!(" {:>10}", format!("/ {name}"));
    }
    println!();
    for (index, side) in sides.iter().enumerate() {
        let over_rounds =
            |figure: &dyn Fn(&[Sample]) -> f64| spread(rounds.iter().map(|round| figure(round)));
        let rate =
            over_rounds(&|round| round[index].count as f64 / round[index].elapsed.as_secs_f64());
        print!(
            "{:<20} {:>24}",
            side.name,
            format!(
                "{:.0} [{:.0}, {:.0}]",
                rate.median, rate.lowest, rate.highest
            )
        );
        for quantile in [0.5, 0.99] {
            let latency_us =
                |sample: &Sample| sample.latency.value_at_quantile(quantile) as f64 / 1e3;
            let own = over_rounds(&|round| latency_us(&round[index])).median;
            let added =
                over_rounds(&|round| latency_us(&round[index]) - latency_us(&round[0])).median;
            // The first side is the direct connection. The others show the latency that they add to it.
            match (load, index) {
                (Load::Stream, _) => print!(" {:>9}", ""),
                (Load::Calls(_), 0) => print!(" {own:>9.0}"),
                (Load::Calls(_), _) => print!(" {added:>+9.0}"),
            }
        }
        if side.processor().is_some() {
            let own = over_rounds(&|round| efficiency(&round[index])).median;
            print!(" {own:>10.0}");
            for name in &rivals {
                let other = sides.iter().position(|side| side.name == *name).unwrap();
                // Compared within a round, because the machine's speed changes between rounds.
                let ratio =
                    over_rounds(&|round| efficiency(&round[index]) / efficiency(&round[other]));
                print!(" {:>10.2}", ratio.median);
            }
        }
        println!();
    }
}

/// Returns the calls or messages per second of the proxy's CPU time.
fn efficiency(sample: &Sample) -> f64 {
    let processor = sample.processor.unwrap_or_default().as_secs_f64();
    sample.count as f64 / processor
}

struct Spread {
    lowest: f64,
    median: f64,
    highest: f64,
}

fn spread(figures: impl Iterator<Item = f64>) -> Spread {
    let mut figures: Vec<f64> = figures.collect();
    figures.sort_unstable_by(f64::total_cmp);
    Spread {
        lowest: figures[0],
        median: figures[figures.len() / 2],
        highest: figures[figures.len() - 1],
    }
}
