//! A Python process that runs the nodes of one thread in lockstep: it gets a line of JSON, and answers with one.

use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// A running Python process.
pub(super) struct Interpreter {
    process: Mutex<Process>,
    /// True if the process has died, or is in the middle of handling an input.
    is_busy: AtomicBool,
}

/// The child process, with a buffered reader for its standard output.
struct Process {
    child: Child,
    answers: BufReader<ChildStdout>,
}

impl Interpreter {
    /// Returns this thread's interpreter, and starts one if there is none that is usable. It is kept because starting Python takes longer
    /// than a short run.
    pub(super) fn of_this_thread() -> Result<Arc<Self>, String> {
        CURRENT.with_borrow_mut(|current| {
            current.take_if(|interpreter| interpreter.is_busy.load(Ordering::Relaxed));
            match current {
                Some(running) => Ok(Arc::clone(running)),
                None => Ok(Arc::clone(current.insert(Arc::new(Self::start()?)))),
            }
        })
    }

    /// Sends `question` as a line of JSON, and returns the list that Python answers with.
    pub(super) fn ask(&self, question: &Value) -> Result<Vec<Value>, String> {
        let Process { child, answers } =
            &mut *self.process.lock().unwrap_or_else(PoisonError::into_inner);
        let mut line = serde_json::to_vec(question).expect("a value can be written");
        line.push(b'\n');
        let is_sent = child
            .stdin
            .as_mut()
            .is_some_and(|stdin| stdin.write_all(&line).is_ok());
        line.clear();
        if !is_sent
            || !answers
                .read_until(b'\n', &mut line)
                .is_ok_and(|bytes| bytes > 0)
        {
            self.set_busy(true);
            let status = child
                .wait()
                .map_or_else(|error| error.to_string(), |status| status.to_string());
            return Err(format!("{PROGRAM} has ended ({status})"));
        }
        serde_json::from_slice(&line).map_err(|error| {
            self.set_busy(true);
            format!("the answer of {PROGRAM} cannot be read: {error}")
        })
    }

    /// Tells the interpreter to forget the node with this number.
    pub(super) fn stop(&self, node: u64) {
        if !self.is_busy.load(Ordering::Relaxed) {
            let _ = self.ask(&json!(["stop", node]));
        }
    }

    /// Marks the start or the end of an input. If an input is abandoned halfway, the interpreter stays busy and is not reused, because it
    /// may still wait for the result of a query.
    pub(super) fn set_busy(&self, is_busy: bool) {
        self.is_busy.store(is_busy, Ordering::Relaxed);
    }

    fn start() -> Result<Self, String> {
        let mut command = Command::new(PROGRAM);
        // The order of a set of strings must not differ between runs.
        command.args(["-c", BOOTSTRAP]).env("PYTHONHASHSEED", "0");
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = child.map_err(|error| {
            format!("{PROGRAM} cannot be started: {error}; install Python 3.10 or later")
        })?;
        let answers = BufReader::new(child.stdout.take().expect("it is piped"));
        let interpreter = Self {
            process: Mutex::new(Process { child, answers }),
            is_busy: AtomicBool::new(false),
        };
        interpreter.ask(&json!(MODULES))?;
        Ok(interpreter)
    }
}

impl Drop for Interpreter {
    fn drop(&mut self) {
        // Waiting closes the child's standard input, which makes it exit.
        let Process { child, .. } = self
            .process
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner);
        let _ = child.wait();
    }
}

/// The modules that the user wrote, each as `[name, file, source]`. The protocol's own module comes first.
pub(super) type Sources = Vec<[String; 3]>;

/// Reads the protocol in `file` and the user's modules that it imports. The result is cached, so that editing a file does not change a
/// sweep halfway.
pub(super) fn sources_of(file: &str) -> Result<Sources, String> {
    static SOURCES: Mutex<BTreeMap<PathBuf, Sources>> = Mutex::new(BTreeMap::new());
    let unreadable = |error| format!("it cannot be read: {error}");
    let path = std::fs::canonicalize(file).map_err(unreadable)?;
    let mut known = SOURCES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(sources) = known.get(&path) {
        return Ok(sources.clone());
    }
    let mut bytes = Vec::new();
    let read = File::open(&path).and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes));
    if read.map_err(unreadable)? as u64 > MAX_BYTES {
        return Err(format!(
            "it has more than {MAX_BYTES} bytes, which is the limit"
        ));
    }
    // Python detects the encoding itself. A new interpreter is used, so that the imports of other protocols hide no module.
    let question = json!([
        "collect",
        path.to_string_lossy(),
        super::value::latin1(&bytes)
    ]);
    let sources: Sources = match Interpreter::start()?.ask(&question)?.pop() {
        Some(Value::String(reason)) => return Err(format!("it cannot be used:\n{reason}")),
        answer => {
            serde_json::from_value(answer.unwrap_or_default()).map_err(|error| error.to_string())?
        }
    };
    let total_bytes: usize = sources.iter().map(|[_, _, source]| source.len()).sum();
    if total_bytes > MAX_TOTAL_BYTES {
        return Err(format!(
            "its modules have more than {MAX_TOTAL_BYTES} bytes, which is the limit; install the large ones with pip"
        ));
    }
    Ok(known.entry(path).or_insert(sources).clone())
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<Interpreter>>> = const { RefCell::new(None) };
}

const MAX_BYTES: u64 = 1_000_000;
const MAX_TOTAL_BYTES: usize = 8_000_000;
const PROGRAM: &str = "python3";
/// Tidemark's own Python modules, each with its source. They are embedded, so nothing needs to be installed and their version always
/// matches.
const MODULES: [(&str, &str); 4] = [
    ("tidemark", ""),
    ("tidemark.protocol", include_str!("protocol.py")),
    ("tidemark._modules", include_str!("modules.py")),
    ("tidemark._lockstep", include_str!("lockstep.py")),
];
const BOOTSTRAP: &str = r#"
import sys
path, sys.path = sys.path, [it for it in sys.path if it]
import json, types
sys.version_info >= (3, 10) or sys.exit("protocols need Python 3.10 or later")
for name, text in json.loads(sys.stdin.buffer.readline()):
    sys.modules[name] = module = types.ModuleType(name)
    module.__package__ = "tidemark"
    setattr(sys.modules["tidemark"], name.rpartition(".")[2], module)
    exec(compile(text, name, "exec"), vars(module))
sys.modules["tidemark._modules"].PATH = path
module.serve()
"#;
