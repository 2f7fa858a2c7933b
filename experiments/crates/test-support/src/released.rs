//! A folder in which the program runs, and the files of earlier releases.

use crate::ports::ReservedAddress;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Lines};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Output, Stdio};
use tempfile::{NamedTempFile, TempDir};

/// A temporary folder in which commands run.
pub struct TestFolder {
    directory: TempDir,
    /// The program that commands start; `None` for `tidemark`.
    program: Option<&'static str>,
}

impl TestFolder {
    pub fn empty() -> Self {
        Self {
            directory: TempDir::new().unwrap(),
            program: None,
        }
    }

    /// Runs commands with this program instead of `tidemark`.
    pub fn using(self, program: &'static str) -> Self {
        Self {
            program: Some(program),
            ..self
        }
    }

    /// A new folder with the unpacked contents of a fixture, such as `56c0e26/sim`.
    pub fn with(name: &str) -> Self {
        let folder = Self::empty();
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(fixture(&format!("{name}.tar.gz")));
        let status = tar.current_dir(folder.path("")).status().unwrap();
        assert!(status.success(), "{name} cannot be unpacked");
        folder
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// The path of the only entry in the subfolder `folder`, relative to the test folder.
    pub fn only(&self, folder: &str) -> String {
        let mut entries = fs::read_dir(self.path(folder)).unwrap();
        let name = entries.next().unwrap().unwrap().file_name();
        format!("{folder}/{}", name.display())
    }

    /// A command that runs the program in this folder. `words` are its arguments, separated by spaces.
    pub fn command(&self, words: &str) -> Command {
        let mut command = self.program.map_or_else(crate::tidemark, Command::new);
        command.current_dir(self.path(""));
        command.args(words.split_whitespace());
        command
    }

    /// Runs a command that must succeed, and returns what it prints.
    pub fn said(&self, words: &str) -> String {
        let output = self.command(words).output().unwrap();
        assert!(output.status.success(), "{words}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// The rows of a CSV file, each as a map from column name to value.
    pub fn rows(&self, file: &str) -> Vec<BTreeMap<String, String>> {
        let table = csv::Reader::from_path(self.path(file)).unwrap();
        table.into_deserialize().map(Result::unwrap).collect()
    }
}

/// A running node whose data folder comes from a test fixture.
pub struct Node<'a> {
    process: Child,
    /// The lines that the node prints after the one with its address.
    output: Lines<BufReader<ChildStdout>>,
    address: String,
    folder: &'a TestFolder,
    errors: NamedTempFile,
}

impl<'a> Node<'a> {
    /// Starts the only node of the fixture `store`, with the same command that once wrote its data folder.
    pub fn alone(folder: &'a TestFolder, store: &str) -> Self {
        Self::start(
            folder,
            &format!("--id n1 --plan {store}.toml --data {store}-data"),
        )
    }

    /// Starts n1 and n2 of the fixture `store`, each on its own data folder. `words` are further arguments for both.
    pub fn pair(folder: &'a TestFolder, store: &str, words: &str) -> [Self; 2] {
        let [first, second] = ReservedAddress::pair();
        [
            format!("--id n1 --data n1-data --listen {first} --peer n2={second}"),
            format!("--id n2 --data n2-data --listen {second} --peer n1={first}"),
        ]
        .map(|node_arguments| {
            Self::start(
                folder,
                &format!("--plan {store}.toml {node_arguments} {words}"),
            )
        })
    }

    /// Runs `tidemark node` with the arguments in `words`, and waits until the node listens.
    pub fn start(folder: &'a TestFolder, words: &str) -> Self {
        Self::try_start(folder, words).unwrap()
    }

    /// Like [`Self::start`]. The error is what the node has printed if it exits instead.
    pub fn try_start(folder: &'a TestFolder, words: &str) -> Result<Self, String> {
        let errors = NamedTempFile::new_in(folder.path("")).unwrap();
        let mut command = folder.command(&format!("node {words}"));
        command
            .stdout(Stdio::piped())
            .stderr(errors.reopen().unwrap());
        let mut process = command.spawn().unwrap();
        let mut output = BufReader::new(process.stdout.take().unwrap()).lines();
        let Some(line) = output.next() else {
            process.wait().unwrap();
            return Err(fs::read_to_string(errors.path()).unwrap());
        };
        let line = line.unwrap();
        let (_, address) = line.split_once(" listens on ").unwrap();
        Ok(Self {
            process,
            output,
            address: address.to_owned(),
            folder,
            errors,
        })
    }

    /// What the node has printed to standard error so far.
    pub fn warnings(&self) -> String {
        fs::read_to_string(self.errors.path()).unwrap()
    }

    pub fn address(&self) -> &str {
        &self.address
    }

    /// Waits for the next line that the node prints.
    pub fn next_line(&mut self) -> String {
        self.output.next().unwrap().unwrap()
    }

    fn call(&self, verb: &str, words: &str) -> Output {
        let words = format!("{verb} --json --address {} {words}", self.address);
        self.folder.command(&words).output().unwrap()
    }

    /// Runs a client command such as `get` against this node, and returns its JSON output. The command must succeed, or report that the key
    /// was not found (exit code 8).
    pub fn ask(&self, verb: &str, words: &str) -> Value {
        let output = self.call(verb, words);
        assert!(
            matches!(output.status.code(), Some(0 | 8)),
            "{verb} {words}: {output:?}"
        );
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Writes a key with the context that an earlier release has printed into the file `answer`. Nothing ties such a context to its key, so
    /// the node must refuse it. Then follows the node's advice: reads the key again, and writes with that context.
    pub fn put_after_upgrade(&self, key: &str, value: &str, answer: &str) {
        let words = format!("put {key} {value} --context - --address {}", self.address);
        let answer = File::open(self.folder.path(answer)).unwrap();
        let refused = self.folder.command(&words).stdin(answer).output().unwrap();
        let said = String::from_utf8_lossy(&refused.stderr);
        assert!(said.contains("read the key again"), "{refused:?}");
        let read = self.ask("get", key);
        let context = read["context"].as_str().unwrap();
        self.ask("put", &format!("{key} {value} --context {context}"));
    }

    /// True if the node refuses to read a key. If the test folder has a file `session.token`, the read is sent with that session token.
    pub fn is_behind(&self, key: &str) -> bool {
        let has_session = self.folder.path("session.token").exists();
        let session = if has_session {
            "--session session.token"
        } else {
            ""
        };
        let output = self.call("get", &format!("{key} --timeout 200ms {session}"));
        output.status.code() == Some(6)
    }

    /// The values of a key, sorted.
    pub fn values(&self, key: &str) -> Vec<String> {
        let answer = self.ask("get", key);
        let versions = answer["versions"].as_array().unwrap().iter();
        let mut values: Vec<_> = versions
            .map(|version| version["text"].as_str().unwrap().to_owned())
            .collect();
        values.sort();
        values
    }
}

impl Drop for Node<'_> {
    fn drop(&mut self) {
        // An error means that the process has already exited.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Checks that today's program can use the data that an earlier release wrote with the test protocol `journal`. That protocol refuses
/// requests if its records, clocks or tokens read back differently from how they were written.
pub fn check_journal(folder: &TestFolder) {
    let empty = Node::start(folder, "--id n1 --plan journal.toml --data empty");
    let refused = empty.call("get", "mine --session session.token");
    assert!(
        format!("{refused:?}").contains("a record is missing"),
        "{refused:?}"
    );
    let node = Node::alone(folder, "journal");
    assert_eq!(node.values("mine --session session.token"), ["kept"]);
    assert_eq!(node.ask("get", "gone")["found"], false);
    node.put_after_upgrade("mine", "changed", "mine.txt");
    assert_eq!(node.values("mine"), ["changed"]);
}

/// Runs the test protocol `hasty`, and checks the results. That protocol breaks the guarantee that it declares, and assumes that no node
/// crashes. It also reports a log note, a counter and a measured duration.
pub fn check_hasty(folder: &TestFolder) {
    let exit_code = |words| folder.command(words).output().unwrap().status.code();
    assert_eq!(exit_code("run hasty.toml"), Some(9));
    let story = folder.said("why results/latest");
    assert!(story.contains("waits for nobody"), "{story}");

    let summary = folder.rows("results/latest/summary.csv");
    let figure = |name: &str| -> f64 {
        let row = summary
            .iter()
            .find(|row| row["metric"] == name && row["phase"] == "whole");
        row.expect(name)["value"].parse().unwrap()
    };
    assert!(figure("counter.writes") > 5.0);
    assert!((figure("timing.wait_mean_ms") - 3.0).abs() < 0.05);
    folder.said("plot results/latest --distribution timing.wait --out wait.svg --data wait.csv");
    let waited_ms: f64 = folder.rows("wait.csv")[0]["time_ms"].parse().unwrap();
    assert!((waited_ms - 3.0).abs() < 0.05, "{waited_ms}");

    // Outside the assumption, the promise is not judged.
    let with_crash = "run hasty.toml --set fault=[{at='300ms',crash='n2'},{at='600ms',for='600ms',partition={isolate='n3'}}]";
    assert_eq!(exit_code(with_crash), Some(10));
}

/// The path of a file among the fixtures of earlier releases.
pub fn fixture(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released/fixtures");
    folder.join(name)
}

/// The commits of the releases that have data folders among the fixtures, oldest first. Release 4c88252 is left out,
/// because its fixtures have only results.
pub const RELEASES: [&str; 8] = [
    "56c0e26", "c332a785", "86f5875d", "d5fcf137", "81925dc1", "4a77daf1", "20e958d2", "b82ddc4b",
];

/// The release `first` and all later ones, oldest first.
pub fn releases_since(first: &str) -> &'static [&'static str] {
    let position = RELEASES.iter().position(|release| *release == first);
    &RELEASES[position.expect("a release in `RELEASES`")..]
}

/// The releases that have the strategy API, oldest first.
pub const WITH_STRATEGIES: [&str; 6] = [
    "86f5875d", "d5fcf137", "81925dc1", "4a77daf1", "20e958d2", "b82ddc4b",
];
