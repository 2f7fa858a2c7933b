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
use tidemark_fuzz::Guarantee;
use tidemark_plan_language::Plan;
use tidemark_replica::planted::{BUGS, LEVEL_BUGS};
use tidemark_replica::promises::LevelPromise;
use tidemark_runner::node_test::PROMISES;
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
        .map(|it| it.breaks.text())
        .chain(LEVEL_BUGS.iter().map(|it| it.breaks.text()))
        // The planted `LAST_COPY_BUG` breaks it.
        .chain([Guarantee::KeepsLastCopy.text()])
        // `weak_promises.rs` requires that two wrong protocols break it.
        .chain([LevelPromise::ReadAtomic.text()]);
    let known = json!({
        "promises": Vec::from_iter(PROMISES.iter().map(|it| it.name)),
        "claims": promises_of_random_plans(folder.path()),
        "broken": Vec::from_iter(planted.map(str::to_owned).chain(broken_by_a_wrong_harness())),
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

fn promises_of_random_plans(folder: &Path) -> Vec<String> {
    tidemark(folder, &["fuzz", "--seeds", "150"]);
    let corpus = fs::read(folder.join("results/fuzz/random/corpus.json")).unwrap();
    let corpus: Value = serde_json::from_slice(&corpus).unwrap();
    corpus["shares"]
        .as_object()
        .unwrap()
        .keys()
        .cloned()
        .collect()
}

/// The promises that no plugged-in store can break: a run ends, a join completes, and an operation returns.
fn broken_by_a_wrong_harness() -> Vec<String> {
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
    let Ok(open) = tidemark_fuzz::claims(
        &right,
        "real",
        &Default::default(),
        history.into_iter().map(Ok::<_, Infallible>),
    );
    let open = open
        .into_iter()
        .filter(|it| matches!(it.0.status, Status::Broken { .. }));
    let simulated = endless
        .into_keys()
        .chain(stuck.into_keys())
        .map(str::to_owned);
    simulated.chain(open.map(|it| it.0.statement)).collect()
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
