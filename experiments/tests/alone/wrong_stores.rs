//! Tests the judges with the table in `tests/wrong_stores/`.
//!
//! The defective store is connected to Tidemark as a protocol in Python, as a program that acts as a node in the simulator, as a node for
//! Maelstrom's workloads, and as real servers with a client program. `--test plugins` connects it as a strategy in Rust, and also breaks
//! each law of a CRDT with a wrong merge function.
//!
//! The test tries each defect with each way of connecting the store, and prints every combination that Tidemark judged wrongly. With real
//! servers, an overloaded machine can cause a wrong judgement. The test then repeats that combination alone, and skips it if the machine is
//! still overloaded.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use serde_json::{Value, json};
use std::convert::Infallible;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;
use tidemark_core::event::{Event, Invocation, Milestone, OperationKind, Purpose};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::registry::Promise;
use tidemark_fuzz::row;
use tidemark_plan_language::Plan;
use tidemark_replica::declaration::{DeclaredPromise, checked_promise};
use tidemark_replica::planted::{BUGS, LEVEL_BUGS};
use tidemark_runner::node_test::CHECKS;
use tidemark_test_support::missing::is_installed;
use tidemark_test_support::output::tidemark;
use tidemark_verdict::Status;

/// If this fails, a wrong store passes, a right one does not, or nothing shows that a claim can fail. `nodes/workloads.rs` requires a wrong
/// node for each workload of Maelstrom.
#[test]
fn no_claim_holds_for_a_store_that_breaks_it() {
    let _turn = crate::alone();
    if !is_installed("python3") {
        return;
    }
    let folder = TempDir::new().unwrap();
    let planted = BUGS
        .iter()
        .map(|it| it.breaks)
        .chain(LEVEL_BUGS.iter().map(|it| it.breaks))
        // The planted `LAST_COPY_BUG` breaks it.
        .chain([Promise::KeepsLastCopy])
        // `weak_promises.rs` requires that two wrong protocols break it.
        .chain([Promise::ReadAtomic]);
    let of_random_plans = promises_of_random_plans(folder.path());
    let sentence = |promise: Promise| row(promise).sentence;
    let declarable = DeclaredPromise::ALL.into_iter().filter_map(checked_promise);
    let searched = declarable.chain(OF_PLUGINS).chain(of_random_plans.clone());
    let known = json!({
        "promises": Vec::from_iter(CHECKS.iter().map(|check| check.promise)),
        "sentences": Value::from_iter(searched.map(|promise| (promise.name(), sentence(promise)))),
        "claims": Vec::from_iter(of_random_plans.into_iter().map(sentence)),
        "broken": Vec::from_iter(planted.chain(broken_by_a_wrong_harness()).map(sentence)),
    });
    let output = Command::new("python3")
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/wrong_stores/table.py"))
        .args([tidemark_test_support::program(), &known.to_string()])
        .current_dir(&folder)
        .output()
        .unwrap();
    let text = [output.stderr, output.stdout].concat();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&text)
    );
}

fn promises_of_random_plans(folder: &Path) -> Vec<Promise> {
    tidemark(folder, &["fuzz", "--seeds", "150"]);
    let corpus = fs::read(folder.join("results/fuzz/random/corpus.json")).unwrap();
    let corpus: Value = serde_json::from_slice(&corpus).unwrap();
    corpus["shares"]
        .as_object()
        .unwrap()
        .keys()
        .map(|name| Promise::named(name).unwrap())
        .collect()
}

/// The promises that no plugged-in store can break: a run ends, a join completes, and an operation returns.
fn broken_by_a_wrong_harness() -> Vec<Promise> {
    let right = joining(&json!([]));
    let endless = tidemark_fuzz::broken(&right, &|plan| plan.sim.happenings = 10);
    let stuck = tidemark_fuzz::broken(&right, &|plan| {
        plan.network = joining(&json!([{ "links": "peers", "loss": 1 }])).network
    });
    let at = Duration::ZERO;
    let write = Invocation {
        id: OperationId::new(NodeId::client(1), 1),
        purpose: Purpose::Load,
        kind: OperationKind::Put,
        key: "k".into(),
        intended: at,
        invoked: at,
        context_from: None,
        part_of: None,
    };
    let history = [
        Event::Invoked(Box::new(write)),
        Event::Milestone {
            at,
            milestone: Milestone::Ended,
        },
    ];
    let Ok(open) = tidemark_fuzz::claims_of_history(
        &right,
        &Default::default(),
        history.into_iter().map(Ok::<_, Infallible>),
    );
    let open = open
        .into_iter()
        .filter(|it| matches!(it.claim.status, Status::Broken { .. }));
    let simulated = endless.into_keys().chain(stuck.into_keys());
    simulated.chain(open.map(|it| it.name)).collect()
}

fn joining(network: &Value) -> Plan {
    let plan = Plan::simulated(json!({
        "question": "Does a join complete?",
        "seed": 1,
        "duration": "3s",
        "cluster": { "nodes": 2, "spares": 1 },
        "replication": { "kind": "strict", "n": 2, "r": 1, "w": 1 },
        "workload": { "kind": "uniform", "keys": 3, "reads": 0.5, "value_bytes": 1 },
        "client": { "count": 1, "rate": 10.0 },
        "network": network,
        "fault": [{ "at": "2s", "join": "n3" }],
    }));
    plan.unwrap()
}

const OF_PLUGINS: [Promise; 4] = [
    Promise::PluginConverges,
    Promise::PluginLinearizable,
    Promise::PluginSession,
    Promise::PluginNoFailedValue,
];
