//! Checks read atomicity, causal snapshots and single session guarantees on histories that are written by hand.
//!
//! A history is a list of steps, one after the other. Each key is one letter.
//!
//! | step | meaning |
//! |---|---|
//! | `c1 put A xy` | Client 1 writes the keys x and y, and the write is called A. `delete` works alike. |
//! | `c1 put A xy retried` | The write is sent twice. It may also be `unanswered`, `half-refused`, or `informed` by the previous read. |
//! | `c2 get x=A y=` | Client 2 reads both keys, and finds A for x and nothing for y. Siblings are written as `x=AB`. |
//! | `n1 holds x AB` | Node 1 stores A for x, and then B. |
//! | `n1 wiped` | Node 1 loses its storage. |

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use serde_json::json;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;
use tidemark_core::event::{
    Event, Invocation, MachineChange, Milestone, MultiKeyId, Operation, OperationKind, Outcome,
    Purpose, StoreEvent,
};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_core::registry::Promise;
use tidemark_plan_language::Plan;
use tidemark_verdict::Status;

/// If this fails, a fractured read passes, or a store is judged by real time or by sessions instead of its own order.
#[test]
fn read_atomicity_follows_the_order_of_the_store() {
    expect(
        "read-atomic",
        READ_ATOMIC,
        "held: c1 put A xy, c2 get x=A y=A, c1 get x= y=
        broken: c1 put A xy, c2 get x=A y=
        broken: c1 put A xy unanswered, c2 get x=A y=
        broken: c1 put A y, c1 put B xy half-refused, c2 get x=B y=A
        broken: c1 put A y, c1 put B xy, c2 get x=B y=A, n1 holds y AB
        held: c1 put A y, c1 put B xy, c2 get x=B y=A, n1 holds y BA
        broken: c1 put A y, c1 put B xy, c1 put C y, n1 holds y AC, n2 holds y CB, c2 get x=B y=A
        broken: c1 put A xy, c2 put B xy, c3 get x=A y=B
        broken: c1 put A xy, c2 put B yz, c3 get x=A y=B, c4 get y=A z=B
        held: c1 put A xy, c2 put B y unanswered, n1 holds y ABA, c3 get x=A y=B
        not judged: c1 put A y, c1 put B xy, c2 get x=B y=A
        not judged: c1 put A x, c2 get x=A
        not judged: c1 put A x",
    );
}

/// If this fails, a delete, a retry or a lost disk excuses too much or too little.
#[test]
fn a_fracture_needs_the_right_excuse() {
    expect(
        "read-atomic",
        READ_ATOMIC,
        "held: c1 delete D y, c1 put A xy, n1 holds y AD, c2 get x=A y=
        broken: c1 delete D y, c1 put A xy, n1 holds y DA, c2 get x=A y=
        held: c1 delete D y, c1 delete E y, c1 put A xy, n1 holds y EAD, c2 get x=A y=
        broken: c1 put A xy, c2 get x=A y=, c1 delete D y
        not judged: c1 put A y retried, c1 put B xy, n1 holds y ABA, c2 get x=B y=A
        broken: c1 put A xy retried, c2 get x=A y=
        broken: c1 put A y, c1 put R y retried, c1 put B xy, n1 holds y ARB, c2 get x=B y=A
        not judged: c1 put A xy, n1 wiped, c2 get x=A y=
        broken: c1 put A xy, c2 get x=A y=, n1 wiped",
    );
}

/// If this fails, a concurrent sibling may stand in for a missing part of a write, or a write that replaced that part may not.
#[test]
fn siblings_must_include_or_supersede_each_part() {
    expect(
        "read-atomic keeps-concurrent",
        READ_ATOMIC,
        "held: c1 put A xy, c2 put B y, n1 holds y AB, c3 get x=A y=BA
        broken: c1 put A xy, c2 put B y, n1 holds y AB, c3 get x=A y=B
        held: c1 put A xy, c2 get y=A, c2 put B y informed, n1 holds y AB, c3 get x=A y=B",
    );
}

/// If this fails, the keys of a snapshot are judged one by one, or those of a merely causal store are judged together.
#[test]
fn only_snapshots_share_a_past() {
    let torn = "broken: c1 put A x, c1 put B y, c2 get x= y=B
        broken: c1 put A x, c1 put B x, c2 get x=B, c2 put C y, c3 get x=A y=C
        broken: c1 delete D x, c1 put A x, c1 put B y, c2 get x= y=B
        broken: c1 put A y, c2 get y=A, c1 put B x, c1 delete D y, c2 get x= y=";
    let snapshots = Promise::CausalSnapshots;
    let causal = Promise::Causal;
    expect("causal-snapshots", snapshots, torn);
    expect("causal", causal, &torn.replace("broken", "held"));
    expect("causal-snapshots", causal, "broken: c1 put A x, c1 get x=");
    expect(
        "causal-snapshots",
        snapshots,
        "held: c1 put A x, c1 put B y, c2 get x=A y=
        held: c1 put A xy, c2 get x= y=A
        held: c1 put A x, c1 put B y, c3 delete D x, c2 get x= y=B
        not judged: c1 put A x, c2 get x=A",
    );
}

/// If this fails, a session guarantee is not checked, or is blamed for the violation of another.
#[test]
fn each_session_guarantee_breaks_alone() {
    let with_one_value = [
        "c1 put A x, c2 put B x, n1 holds x AB, c2 get x=A",
        "c1 put A x, c2 put B x, n1 holds x AB, c3 get x=B, c3 get x=A",
        "c1 put A x, c1 put B x, n1 holds x BA, c2 get x=A",
        "c1 put A x, c2 get x=A, c2 put B x, n1 holds x BA",
    ];
    let with_siblings = [
        "c1 put A x, c1 get x=, c1 get x=A",
        "c1 put A x, c2 get x=A, c2 get x=",
        "c1 put A x, c1 put B x, c2 get x=B",
        "c1 put A x, c2 get x=A, c2 put B x, c3 get x=B",
    ];
    for (more, histories) in [("", with_one_value), ("keeps-concurrent", with_siblings)] {
        let promises =
            format!("read-your-writes monotonic-reads monotonic-writes writes-follow-reads {more}");
        for (broken, steps) in Promise::SESSION_GUARANTEES.into_iter().zip(histories) {
            for guarantee in Promise::SESSION_GUARANTEES {
                let status = status(&promises, guarantee, steps);
                let is_broken = matches!(status, Status::Broken { .. });
                assert_eq!(is_broken, guarantee == broken, "{guarantee:?}: {steps}");
            }
        }
    }
}

/// If this fails, two guarantees both pass although no order keeps both.
#[test]
fn guarantees_must_hold_together() {
    expect(
        "read-your-writes monotonic-writes",
        Promise::ReadYourWrites,
        "broken: c1 put A x, c1 put B x, c1 get x=A",
    );
}

/// If this fails, a client may read a value that it has seen deleted.
#[test]
fn monotonic_reads_cover_deletes() {
    expect(
        "monotonic-reads",
        Promise::MonotonicReads,
        "broken: c1 put A x, c1 delete D x, c1 delete E x, c2 get x=A, c2 get x=, c2 get x=A
        broken: c1 put A x, c1 put B x, c1 delete D x, n1 holds x ABD, c2 get x=A, c2 get x=, c2 get x=B
        held: c1 put A x, c1 put B x, c1 delete D x, n1 holds x ADB, c2 get x=A, c2 get x=, c2 get x=B",
    );
}

/// If this fails, a protocol that reorders writes may not reorder concurrent ones, or may reorder others. Node N coordinates for client N.
#[test]
fn only_concurrent_writes_may_be_reordered() {
    expect(
        "session reorders-writes",
        Promise::PluginSession,
        "held: c1 put A x, c2 put B x, n1 holds x ABA, c3 get x=A, c3 get x=B, c3 get x=A
        broken: c1 put A x, n2 holds x A, c2 put B x, c3 get x=B, c3 get x=A
        broken: c1 put A x, c1 put B x, c2 put C x, c3 get x=B, c3 get x=C, c3 get x=A
        broken: c1 put A x, c1 put B x, n3 holds x ABA
        broken: c1 put A x, c1 get x=",
    );
    let durable = Promise::Durable;
    let concurrent = "c1 put A x, c2 put B x, n1 holds x ABA, c3 get x=A";
    expect("durable", durable, &format!("broken: {concurrent}"));
    expect(
        "durable reorders-writes",
        durable,
        &format!(
            "held: {concurrent}
            held: c1 put A x, c1 put B x, n2 holds x BA, c3 get x=A
            broken: c1 put A x, n2 holds x A, c2 put B x, n2 holds x BA"
        ),
    );
    expect(
        "durable reorders-writes monotonic-writes",
        durable,
        "broken: c1 put A x, c1 put B x, n2 holds x BA",
    );
}

/// If this fails, the declaration is suggested where it would not help, or is not suggested where it would.
#[test]
fn the_declaration_is_suggested_only_if_it_helps() {
    let reordered = "c1 put A x, c2 put B x, c3 get x=A, c3 get x=B, c3 get x=A";
    for (promises, steps, helps) in [
        ("session", reordered, true),
        ("session causal", reordered, false),
        ("session", "c1 put A x, c1 get x=", false),
    ] {
        let Status::Broken { evidence } = status(promises, Promise::PluginSession, steps) else {
            panic!("{steps} passed");
        };
        assert_eq!(evidence.contains("reorders-writes"), helps, "{evidence}");
    }
}

/// If this fails, the explanation of a fractured read lacks a key or an operation, or shows one that does not matter.
#[test]
fn a_fracture_is_explained_with_its_keys_and_operations() {
    let steps = "c1 put A y, c4 put C y, c2 put B xy, n1 holds y ACB, c3 get x=B y=A";
    let explained =
        tidemark_fuzz::explain_history(&plan("read-atomic"), History::parse(steps), READ_ATOMIC);
    assert_eq!(
        explained.violation,
        "the read c3.1-2 returned c2.1-2 for x and c1.1 for y, and c2.1-2 wrote both keys,
but c1.1 is older than c2.1-2:
  for y, n1 held c1.1 and later c2.1-2"
    );
    let summary = explained.summary();
    let (witnesses, _) = summary.split_once("other operations").unwrap();
    for operation in ["c1.1", "c2.1", "c2.2", "c3.1", "c3.2"] {
        assert!(witnesses.contains(operation), "{summary}");
    }
    assert!(!witnesses.contains("c4.1"), "{summary}");
}

/// If this fails, a log with one partition is not held to read atomicity, or a log with several partitions is.
#[test]
fn only_a_single_log_promises_read_atomicity() {
    for partitions in [1, 8] {
        let mut plan = plan("");
        let log = json!({ "kind": "raft", "n": 3, "partitions": partitions });
        plan.replication = serde_json::from_value(log).unwrap();
        let fractured = claim(&plan, READ_ATOMIC, "c1 put A xy, c2 get x=A y=");
        assert_eq!(
            matches!(fractured, Some(Status::Broken { .. })),
            partitions == 1
        );
        assert!(claim(&plan, READ_ATOMIC, "c1 put A x, c2 get x=A").is_none());
    }
}

/// Checks `cases`, which has a line of the form `status: steps` for each history.
fn expect(promises: &str, guarantee: Promise, cases: &str) {
    for case in cases.lines() {
        let (expected, steps) = case.trim().split_once(": ").unwrap();
        let status = status(promises, guarantee, steps);
        let found = match status {
            Status::Held { .. } => "held",
            Status::Broken { .. } => "broken",
            Status::NotJudged(_) => "not judged",
        };
        assert_eq!(found, expected, "{promises}: {steps}: {status:?}");
    }
}

fn status(promises: &str, guarantee: Promise, steps: &str) -> Status {
    claim(&plan(promises), guarantee, steps)
        .unwrap_or_else(|| panic!("{steps}: no claim that {guarantee:?}"))
}

/// The status of a guarantee after these steps; `None` if it does not apply.
fn claim(plan: &Plan, guarantee: Promise, steps: &str) -> Option<Status> {
    let events = History::parse(steps);
    let coverage = tidemark_metrics::coverage::of_events(&events);
    let history = events.into_iter().map(Ok::<_, Infallible>);
    let Ok(claims) = tidemark_fuzz::claims_of_history(plan, &coverage, history);
    let checked = claims.into_iter().find(|checked| checked.name == guarantee);
    Some(checked?.claim.status)
}

/// The stored plan of a protocol that this program does not have.
fn plan(promises: &str) -> Plan {
    let mut plan = Plan::simulated(json!({
        "question": "Is the promise kept?",
        "seed": 1,
        "duration": "2s",
        "warmup": "0s",
        "events": "all",
        "cluster": { "nodes": 4 },
        "replication": { "kind": "strict", "n": 4, "r": 1, "w": 1 },
        "workload": { "kind": "uniform", "keys": 3, "reads": 0.5, "value_bytes": 1 },
        "client": { "count": 4, "rate": 10.0 },
    }))
    .unwrap();
    let promises = Vec::from_iter(promises.split_whitespace());
    let declared = json!({ "promises": promises, "placement": "all-nodes", "n": 4 });
    plan.replication =
        serde_json::from_value(json!({ "kind": "idea", "declared": declared })).unwrap();
    plan
}

/// Turns steps into events.
#[derive(Default)]
struct History {
    events: Vec<Event>,
    now: Duration,
    /// The last operation of each client.
    latest: BTreeMap<NodeId, OperationId>,
    /// The part of a write for each key, by the write's name and the key.
    versions: BTreeMap<(char, char), OperationId>,
}

impl History {
    fn parse(steps: &str) -> Vec<Event> {
        let mut history = Self::default();
        for step in steps.split(", ") {
            let words = Vec::from_iter(step.split(' '));
            let actor = words[0].parse().unwrap();
            match words[1] {
                "get" => history.read(actor, &words[2..]),
                "put" => history.write(actor, OperationKind::Put, &words[2..]),
                "delete" => history.write(actor, OperationKind::Delete, &words[2..]),
                "holds" => history.store(actor, first_letter(words[2]), words[3]),
                "wiped" => {
                    let at = history.tick();
                    let change = MachineChange::Wiped;
                    history.events.push(Event::Machine {
                        at,
                        node: actor,
                        change,
                    });
                }
                verb => panic!("{verb} is not a step"),
            }
        }
        let at = history.tick();
        let milestone = Milestone::Ended;
        history.events.push(Event::Milestone { at, milestone });
        history.events.sort_by_key(Event::at);
        history.events
    }

    fn read(&mut self, client: NodeId, results: &[&str]) {
        let keys: String = results.iter().copied().map(first_letter).collect();
        let parts = self.parts(client, OperationKind::Get, &keys);
        for (mut part, result) in parts.into_iter().zip(results) {
            let version = |name| self.versions[&(name, first_letter(result))];
            part.versions = result.chars().skip(2).map(version).collect();
            self.events.push(Event::Returned(Box::new(part)));
        }
    }

    fn write(&mut self, client: NodeId, kind: OperationKind, words: &[&str]) {
        let keys = words[1];
        let previous = self.latest.get(&client).copied();
        for (mut part, key) in self.parts(client, kind, keys).into_iter().zip(keys.chars()) {
            match words.get(2).copied() {
                Some("retried") => part.attempts = 2,
                Some("unanswered") => part.outcome = Outcome::Unknown,
                Some("half-refused") if keys.ends_with(key) => part.outcome = Outcome::Failed,
                Some("informed") => part.context_from = previous,
                _ => {}
            }
            self.versions.insert((first_letter(words[0]), key), part.id);
            self.events.push(Event::Invoked(Box::new(Invocation {
                id: part.id,
                purpose: part.purpose,
                kind,
                key: part.key.clone(),
                intended: part.intended,
                invoked: part.invoked,
                context_from: part.context_from,
                part_of: part.part_of,
            })));
            self.events.push(Event::Returned(Box::new(part)));
        }
    }

    fn store(&mut self, node: NodeId, key: char, names: &str) {
        for name in names.chars() {
            let version = self.versions[&(name, key)];
            let at = self.tick();
            self.events.push(Event::Stored(Box::new(StoreEvent {
                at,
                node,
                operation: version,
                method: Method::Store,
                key: key.to_string().into(),
                digest: version.bits(),
                versions: vec![version],
            })));
        }
    }

    /// The parts of a client's next operation, all of which succeed.
    fn parts(&mut self, client: NodeId, kind: OperationKind, keys: &str) -> Vec<Operation> {
        let invoked = self.tick();
        let returned = self.tick();
        let first = self.latest.get(&client).map_or(1, |id| id.sequence() + 1);
        let whole = MultiKeyId {
            first: OperationId::new(client, first),
            keys: keys.len().try_into().unwrap(),
        };
        self.latest.insert(client, whole.parts().last().unwrap());
        let node = NodeId::node(client.number());
        let parts = whole.parts().zip(keys.chars()).map(|(id, key)| Operation {
            id,
            purpose: Purpose::Load,
            kind,
            key: key.to_string().into(),
            intended: invoked,
            invoked,
            returned,
            outcome: Outcome::Ok,
            status: "OK".into(),
            asked: node,
            coordinator: Some(node),
            answered: vec![node],
            versions: Vec::new(),
            context_from: None,
            clock: Vec::new(),
            clock_gaps: Vec::new(),
            context_bytes: 0,
            value_bytes: 1,
            attempts: 1,
            count: None,
            manual: None,
            part_of: (whole.keys > 1).then_some(whole),
        });
        parts.collect()
    }

    fn tick(&mut self) -> Duration {
        self.now += Duration::from_millis(10);
        self.now
    }
}

fn first_letter(word: &str) -> char {
    word.chars().next().unwrap()
}

const READ_ATOMIC: Promise = Promise::ReadAtomic;
