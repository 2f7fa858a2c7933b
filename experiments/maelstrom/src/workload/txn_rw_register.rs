//! Transactions that read and write registers. Read committed is checked whole, and of stronger levels only a part. No key gets a value twice, so each read names its writer.
//!
//! As in Maelstrom, a write is known to follow another only if its transaction has read that one. Departs from Maelstrom: a
//! transaction must see its own writes.
//!
//! Reference: Adya, Liskov, O'Neil, Generalized Isolation Level Definitions, ICDE 2000, §5.1 and §5.2.

use super::keys::KeyPool;
use super::{ClientStep, NodeReply, Workload, WorkloadEntry, items, meant};
use crate::history::{CheckResult, Operation, Violation};
use crate::isolation::Isolation;
use crate::settings::{Rng, Settings};
use rand::RngExt as _;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::event::Outcome;
use tidemark_stats::words::counted;
use tidemark_verdict::ReasonKind;

pub(super) const ENTRY: WorkloadEntry = WorkloadEntry {
    name: "txn-rw-register",
    about: "transactions keep their level of isolation",
    build: |settings| Box::new(Transactions::new(settings)),
};

struct Transactions {
    keys: KeyPool,
    longest: usize,
    levels: Vec<Isolation>,
    /// For each key and value: its transaction, and whether that wrote the key no further.
    writers: BTreeMap<(u64, u64), (usize, bool)>,
    /// How many requests of the history `writers` covers.
    covered: usize,
    reads: Vec<ExternalRead>,
    /// Whether any transaction has read a write that was sent to another node; `None` if there is no other.
    is_replicated: Option<bool>,
    /// What reads return for a key without a value, if that is not null.
    missing_as: Option<String>,
    /// The result of each step of each transaction that succeeded: what it read or wrote.
    results: BTreeMap<usize, Vec<Option<u64>>>,
    /// How often a transaction wrote a key, and then read another's value there.
    dirty_writes: u64,
}

/// A read of a value that the transaction had not written before.
struct ExternalRead {
    reader: usize,
    key: u64,
    value: u64,
    /// Whether the reader writes the key afterwards.
    overwrites: bool,
}

impl Transactions {
    fn new(settings: &Settings) -> Self {
        Self {
            keys: KeyPool::new(settings),
            longest: settings.max_txn_length,
            levels: settings.isolation.clone(),
            results: BTreeMap::new(),
            dirty_writes: 0,
            writers: BTreeMap::new(),
            covered: 0,
            reads: Vec::new(),
            missing_as: None,
            is_replicated: (settings.nodes.len().min(settings.concurrency) > 1).then_some(false),
        }
    }

    fn is_read_committed(&self) -> bool {
        self.levels.iter().any(|level| level.is_read_committed)
    }

    fn writer(&self, read: &ExternalRead) -> (usize, bool) {
        self.writers[&(read.key, read.value)]
    }

    /// A cycle of transactions, in which each has such a read of a write of the next.
    fn cycle(&self, counts: impl Fn(&ExternalRead) -> bool) -> Option<Vec<&ExternalRead>> {
        let (mut sources, mut readers) =
            (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
        for read in self.reads.iter().filter(|read| counts(read)) {
            sources.entry(read.reader).or_default().push(read);
            readers
                .entry(self.writer(read).0)
                .or_default()
                .push(read.reader);
        }
        // Transactions whose sources are all gone are in no cycle.
        let mut open: BTreeMap<_, _> = sources
            .iter()
            .map(|(reader, reads)| (*reader, reads.len()))
            .collect();
        let mut gone: Vec<_> = readers
            .keys()
            .copied()
            .filter(|it| !open.contains_key(it))
            .collect();
        while let Some(writer) = gone.pop() {
            for reader in readers.get(&writer).into_iter().flatten() {
                let left = open.get_mut(reader)?;
                *left -= 1;
                gone.extend((*left == 0).then_some(*reader));
            }
        }
        open.retain(|_, left| *left > 0);
        let (mut at, mut path, mut visited) = (
            *open.keys().next()?,
            Vec::<&ExternalRead>::new(),
            BTreeSet::new(),
        );
        while visited.insert(at) {
            let read = *sources[&at]
                .iter()
                .find(|read| open.contains_key(&self.writer(read).0))?;
            path.push(read);
            at = self.writer(read).0;
        }
        Some(
            path.into_iter()
                .skip_while(|read| read.reader != at)
                .collect(),
        )
    }

    /// Finds a transaction that read no value at a key which another had written before it began.
    fn missed_write(&self, history: &[Operation]) -> Option<Violation> {
        let mut first = BTreeMap::<u64, usize>::new();
        for (&id, results) in &self.results {
            for ((key, written), result) in steps(&history[id]).into_iter().zip(results) {
                match (written, result, first.get(&key)) {
                    (Some(_), _, known)
                        if known.is_none_or(|it| history[id].end < history[*it].end) =>
                    {
                        _ = first.insert(key, id)
                    }
                    (None, None, Some(&writer)) if history[writer].end < history[id].start => {
                        let (reader, name) = (&history[id].name, &history[writer].name);
                        let sentence = format!(
                            "{reader} found no value at the key {key}, although {name} had written one before it began. To allow that, add --consistency-models read-committed."
                        );
                        return Some(Violation::new(sentence, [writer, id]));
                    }
                    _ => {}
                }
            }
        }
        None
    }

    fn check(&self, history: &[Operation]) -> Result<(), Violation> {
        let told = |read: &ExternalRead| {
            let (reader, writer) = (
                &history[read.reader].name,
                &history[self.writer(read).0].name,
            );
            format!(
                "{reader} read {} at the key {}, which {writer} wrote",
                read.value, read.key
            )
        };
        let circle = |name: &str, end: &str, cycle: Vec<&ExternalRead>| {
            let steps = Vec::from_iter(cycle.iter().map(|read| told(read) + end)).join("; ");
            Violation::new(
                format!("{name}: {steps}. None of them can come first."),
                cycle.iter().map(|read| read.reader),
            )
        };
        if let Some(cycle) = self.cycle(|read| {
            read.overwrites && self.writer(read).1 && self.writer(read).0 != read.reader
        }) {
            return Err(circle("A write cycle (G0)", ", and overwrote it", cycle));
        }
        if !self.is_read_committed() {
            return Ok(());
        }
        for read in &self.reads {
            let (writer, is_last) = self.writer(read);
            let sentence = match history[writer].outcome {
                _ if writer == read.reader => {
                    format!("A read from the future (G1c): {} only later.", told(read))
                }
                Outcome::Failed => format!(
                    "An aborted read (G1a): {}. But its error says that it certainly failed.",
                    told(read)
                ),
                _ if !is_last => format!(
                    "An intermediate read (G1b): {} and then replaced.",
                    told(read)
                ),
                Outcome::Ok | Outcome::Unknown => continue,
            };
            return Err(Violation::new(sentence, [writer, read.reader]));
        }
        self.cycle(|_| true).map_or(Ok(()), |cycle| {
            Err(circle("A circular flow of information (G1c)", "", cycle))
        })
    }
}

impl Workload for Transactions {
    fn gap(&self, history: &[Operation]) -> Option<&'static str> {
        let has_found = |(id, results): (&usize, &Vec<Option<u64>>)| {
            let steps = steps(&history[*id]);
            steps
                .iter()
                .zip(results)
                .any(|(step, found)| found.is_some() && !steps.contains(&(step.0, *found)))
        };
        (!self.results.iter().any(has_found))
            .then_some("no transaction read what another had written")
    }

    fn step(&mut self, _: usize, random: &mut Rng) -> ClientStep {
        let steps = (0..random.random_range(1..=self.longest)).map(|_| match random.random() {
            true => json!(["r", self.keys.any(random), null]),
            false => {
                let (key, value) = self.keys.write(random);
                json!(["w", key, value])
            }
        });
        ClientStep::Send(json!({ "txn": Value::from_iter(steps), "type": "txn" }))
    }

    fn on_reply(
        &mut self,
        history: &[Operation],
        answer: &NodeReply<'_>,
    ) -> Result<Option<Value>, Violation> {
        for (id, operation) in history.iter().enumerate().skip(self.covered) {
            let mut later = BTreeSet::new();
            for (key, value) in steps(operation).into_iter().rev() {
                self.writers
                    .extend(value.map(|value| ((key, value), (id, later.insert(key)))));
            }
        }
        self.covered = history.len();
        let operation = &history[answer.id];
        let (asked, sent) = (steps(operation), &operation.request["txn"]);
        let results = answer.field(
            "txn",
            &format!("{sent}, in which only the results of reads are filled in"),
            |txn| {
                let (done, sent) = (items(txn)?, items(sent)?);
                let result = |(done, sent): (_, &Value)| match items(done)? {
                    [kind, key, value]
                        if *kind == sent[0]
                            && *key == sent[1]
                            && (kind == "r" || *value == sent[2]) =>
                    {
                        Some(value)
                    }
                    _ => None,
                };
                let results = done
                    .iter()
                    .zip(sent)
                    .map(result)
                    .collect::<Option<Vec<_>>>();
                results.filter(|_| done.len() == sent.len())
            },
        )?;
        let values = results
            .iter()
            .map(|it| it.as_u64().filter(|value| *value > 0));
        self.results.insert(answer.id, values.collect());
        for (index, result) in results
            .into_iter()
            .enumerate()
            .filter(|(index, _)| asked[*index].1.is_none())
        {
            let key = asked[index].0;
            let writer = |value| self.writers.get(&(key, value)).map(|(id, _)| *id);
            let written = result
                .as_u64()
                .and_then(|value| Some((value, writer(value)?)));
            // Many solutions return the zero value of their language. No client writes it.
            if *result == 0 || result == "null" {
                self.missing_as = Some(result.to_string());
            } else if written.is_none() && !result.is_null() {
                let end = meant(result, |value| writer(value).is_some());
                return Err(answer.wrong(format!(
                    "It read {result} at the key {key}, which no client wrote there{end}"
                )));
            }
            let writes = |(other, value): &(u64, Option<u64>)| value.filter(|_| *other == key);
            match (asked[..index].iter().rev().find_map(writes), written) {
                // Read uncommitted lets the write of another transaction come between.
                (Some(_), Some((_, writer)))
                    if writer != answer.id && !self.is_read_committed() =>
                {
                    self.dirty_writes += 1
                }
                (Some(own), _) if *result != own => {
                    let sentence =
                        format!("It wrote {own} to the key {key}, and then read {result} there.");
                    return Err(Violation::new(
                        sentence,
                        written.map(|(_, id)| id).into_iter().chain([answer.id]),
                    ));
                }
                (None, Some((value, writer))) => {
                    let overwrites = asked[index..].iter().any(|step| writes(step).is_some());
                    self.reads.push(ExternalRead {
                        reader: answer.id,
                        key,
                        value,
                        overwrites,
                    });
                    self.is_replicated = self
                        .is_replicated
                        .map(|is| is || history[writer].node != operation.node);
                }
                _ => {}
            }
        }
        Ok(None)
    }

    fn judge(&self, history: &[Operation]) -> CheckResult {
        let is_strict = self.levels.iter().any(|level| level.is_strict);
        let failure = self
            .check(history)
            .err()
            .or_else(|| self.missed_write(history).filter(|_| is_strict));
        match (
            failure,
            self.levels.iter().find(|level| !level.is_checked()),
        ) {
            (Some(failure), _) => CheckResult::Wrong(failure),
            (None, Some(Isolation { name, .. })) => CheckResult::unknown(
                ReasonKind::NoChecker,
                format!(
                    "no anomaly was found, but only read-uncommitted and read-committed are checked whole, not {name}"
                ),
                "give history.edn to Elle, or name one of those two with --consistency-models",
            ),
            (None, None) => CheckResult::Right,
        }
    }

    /// The history as Jepsen writes it, for `elle.rw-register`. A worker is a new process after an unknown outcome.
    fn file(&self, history: &[Operation]) -> Option<(&'static str, String)> {
        let transactions = history
            .iter()
            .enumerate()
            .filter(|(_, it)| it.kind() == "txn");
        let mut moments: Vec<_> = transactions
            .flat_map(|(id, it)| [(it.start, false, id), (it.end, true, id)])
            .collect();
        moments.sort_unstable();
        let workers = history.iter().map(|it| it.worker + 1).max().unwrap_or(0);
        let (mut processes, mut text) = (Vec::from_iter(0..workers), String::new());
        for (index, (moment, is_end, id)) in moments.into_iter().enumerate() {
            let (operation, results) = (&history[id], self.results.get(&id).filter(|_| is_end));
            let kind = match operation.outcome {
                _ if !is_end => "invoke",
                Outcome::Ok if results.is_some() => "ok",
                Outcome::Failed => "fail",
                Outcome::Ok | Outcome::Unknown => "info",
            };
            let step = |(place, (key, written)): (usize, (u64, Option<u64>))| match (
                written,
                results.and_then(|it| it[place]),
            ) {
                (Some(value), _) => format!("[:w {key} {value}]"),
                (None, Some(value)) => format!("[:r {key} {value}]"),
                (None, None) => format!("[:r {key} nil]"),
            };
            let value =
                Vec::from_iter(steps(operation).into_iter().enumerate().map(step)).join(" ");
            let (time, process) = (moment.at.as_nanos(), &mut processes[operation.worker]);
            text += &format!(
                "{{:index {index}, :time {time}, :type :{kind}, :process {process}, :f :txn, :value [{value}]}}\n"
            );
            *process += if kind == "info" { workers } else { 0 };
        }
        Some(("history.edn", text))
    }

    fn notes(&self) -> Vec<String> {
        let levels = Vec::from_iter(self.levels.iter().map(|it| it.name)).join(" and ");
        let is_shared = self
            .reads
            .iter()
            .any(|read| self.writer(read).0 != read.reader);
        let unseen = match self.is_replicated {
            _ if !is_shared && self.dirty_writes == 0 => Some("another's write"),
            Some(false) => Some("a write that was sent to another node"),
            Some(true) | None => None,
        };
        let notes = [
            Some(format!("The level is {levels}.")),
            unseen.map(|what| format!("No transaction read {what}. Levels up to read-committed allow that.")),
            (self.dirty_writes > 0).then(|| format!(
                "There were dirty writes: in {}, a transaction found another's value at a key that it had just written. They pass, because Adya's G0 counts only the last write of a transaction to a key.",
                counted(self.dirty_writes, "reads")
            )),
            self.missing_as.as_ref().map(|it| format!("Reads returned {it}, which was taken for a key without a value. The protocol asks for null.")),
        ];
        notes.into_iter().flatten().collect()
    }
}

/// The key of each step of a transaction, with the value if it is a write.
fn steps(operation: &Operation) -> Vec<(u64, Option<u64>)> {
    let steps = items(&operation.request["txn"]).unwrap_or_default().iter();
    steps
        .filter_map(|step| Some((step[1].as_u64()?, step[2].as_u64())))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::super::script::{play, shown};
    use super::*;

    /// Judges transactions that all overlap, given as they were answered. The first gets `error`, if there is one.
    fn judge(isolation: Isolation, error: Option<u64>, transactions: &Value) -> CheckResult {
        let lines = items(transactions).unwrap().iter().zip(0..).map(|(done, at)| {
            let blank = |step: &Value| if step[0] == "r" { json!(["r", step[1], null]) } else { step.clone() };
            let request = json!({ "type": "txn", "txn": Value::from_iter(items(done).unwrap().iter().map(blank)) });
            let answer = error.filter(|_| at == 0).map_or(json!({ "txn": done }), Value::from);
            (0, (at, at + 100), request, answer)
        });
        let settings = Settings {
            isolation: vec![isolation],
            ..Settings::example()
        };
        play(&mut Transactions::new(&settings), lines.collect()).1
    }

    /// If this fails, a level forbids more or less than its definition.
    #[test]
    fn each_level_forbids_its_own_phenomena() {
        let write_cycle = json!([
            [["w", 1, 1], ["r", 2, 1], ["w", 2, 2]],
            [["w", 2, 1], ["r", 1, 1], ["w", 1, 2]],
            [["r", 1, 2]]
        ]);
        for (transactions, words) in [
            (&write_cycle, "G0"),
            (
                &json!([[["w", 1, 1], ["r", 1, null]]]),
                "and then read null",
            ),
        ] {
            assert!(
                !shown(
                    &judge(Isolation::READ_UNCOMMITTED, None, transactions),
                    words
                )
                .contains(&2)
            );
        }
        for (error, transactions, words) in [
            (Some(30), json!([[["w", 1, 1]], [["r", 1, 1]]]), "G1a"),
            (
                None,
                json!([[["w", 1, 1], ["w", 1, 2]], [["r", 1, 1]]]),
                "G1b",
            ),
            (
                None,
                json!([
                    [["w", 1, 1], ["r", 2, 1]],
                    [["w", 2, 1], ["r", 1, 1]],
                    [["r", 2, 1]]
                ]),
                "G1c",
            ),
            (
                None,
                json!([[["w", 1, 1], ["r", 1, 2]], [["w", 1, 2]]]),
                "and then read 2",
            ),
        ] {
            assert_eq!(
                judge(Isolation::READ_UNCOMMITTED, error, &transactions),
                CheckResult::Right,
                "{words}"
            );
            assert_eq!(
                shown(
                    &judge(Isolation::READ_COMMITTED, error, &transactions),
                    words
                ),
                [0, 1]
            );
        }
        let lost_update_and_write_skew = json!([
            [["w", 1, 1], ["r", 3, 0]],
            [["r", 1, 1], ["r", 2, null], ["w", 1, 2]],
            [["r", 1, 1], ["w", 1, 3], ["w", 2, 1], ["r", 1, 3]]
        ]);
        assert_eq!(
            judge(Isolation::READ_COMMITTED, None, &lost_update_and_write_skew),
            CheckResult::Right
        );
    }
}
