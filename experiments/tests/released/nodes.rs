//! Data folders, a context and the example node of an earlier release.

use crate::Place;
use serde_json::Value;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Stdio};

/// If this fails, a node loses old data, or drops new writes because it repeats the life that wrote the folder.
#[test]
fn a_data_folder_keeps_its_keys_and_takes_new_writes() {
    for (store, pair, cart) in [
        ("quorum", &["left", "right"][..], &["apples", "pears"][..]),
        ("raft", &["right"], &["pears"]),
    ] {
        let node = Node::start(store);
        // These come first, so that they would get the ids of the first two writes in the folder.
        node.ask("put", "cart pears");
        assert_eq!(node.ask("update", "incr visits")["number"], 2, "{store}");
        assert_eq!(node.values("pair"), pair, "{store}");
        assert_eq!(node.values("cart"), cart, "{store}");
        assert_eq!(node.ask("get", "gone")["found"], false, "{store}");
    }
}

/// If this fails, a client that read before an upgrade cannot write after it.
#[test]
fn a_context_supersedes_the_siblings_that_it_had_read() {
    let node = Node::start("quorum");
    let mut put = node.place.command(&format!(
        "put pair both --context - --address {}",
        node.address
    ));
    let answer = File::open(node.place.path("context.txt")).unwrap();
    let output = put.stdin(answer).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(node.values("pair"), ["both"]);
}

/// If this fails, programs that were written from the old example no longer run.
#[test]
fn the_example_node_still_serves_reads_and_writes() {
    let place = Place::with("56c0e26/node");
    let plan = "extends = 'maelstrom'\nduration = '2s'\nwarmup = '500ms'\nsettle = '200ms'\nfault = []\n\
        client = { rate = 50, timeout = '30s' }\nsystem = { command = ['python3', 'node.py'] }\n";
    fs::write(place.path("plan.toml"), plan).unwrap();
    place.said("run plan.toml --backend real");
    let operations = place.rows("results/latest/ops.csv");
    let succeeded = |kind| {
        operations
            .iter()
            .filter(move |it| it["kind"] == kind && it["outcome"] == "ok")
    };
    assert!(succeeded("put").count() > 0, "{operations:?}");
    assert!(
        succeeded("get").any(|it| !it["versions"].is_empty()),
        "{operations:?}"
    );
}

/// The only node of a store, started on a fixture's data folder with the command that wrote it.
struct Node {
    process: Child,
    address: String,
    place: Place,
}

impl Node {
    fn start(store: &str) -> Self {
        let place = Place::with(&format!("56c0e26/{store}"));
        let mut command = place.command(&format!(
            "node --id n1 --plan {store}.toml --data {store}-data"
        ));
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let address = lines.next().unwrap().unwrap().replace("n1 listens on ", "");
        Self {
            process,
            address,
            place,
        }
    }

    fn ask(&self, verb: &str, words: &str) -> Value {
        let words = format!("{verb} --json --address {} {words}", self.address);
        let output = self.place.command(&words).output().unwrap();
        assert!(
            matches!(output.status.code(), Some(0 | 8)),
            "{words}: {output:?}"
        );
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// The values of a key, sorted.
    fn values(&self, key: &str) -> Vec<String> {
        let answer = self.ask("get", key);
        let versions = answer["versions"].as_array().unwrap().iter();
        let mut values: Vec<_> = versions
            .map(|it| it["text"].as_str().unwrap().to_owned())
            .collect();
        values.sort();
        values
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // An error means that it is gone already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
