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

pub(super) struct Interpreter {
    pipes: Mutex<(Child, BufReader<ChildStdout>)>,
    /// Whether it has died, or is in the middle of an input.
    is_busy: AtomicBool,
}

impl Interpreter {
    /// Starting one takes longer than a short run, so a thread keeps it.
    pub(super) fn of_this_thread() -> Result<Arc<Self>, String> {
        CURRENT.with_borrow_mut(|current| {
            current.take_if(|it| it.is_busy.load(Ordering::Relaxed));
            match current {
                Some(running) => Ok(Arc::clone(running)),
                None => Ok(Arc::clone(current.insert(Arc::new(Self::start()?)))),
            }
        })
    }

    /// Sends a line, and returns the list that comes back.
    pub(super) fn ask(&self, question: &Value) -> Result<Vec<Value>, String> {
        let (child, answers) = &mut *self.pipes.lock().unwrap_or_else(PoisonError::into_inner);
        let mut line = serde_json::to_vec(question).expect("a value can be written");
        line.push(b'\n');
        let is_sent = child
            .stdin
            .as_mut()
            .is_some_and(|it| it.write_all(&line).is_ok());
        line.clear();
        if !is_sent
            || !answers
                .read_until(b'\n', &mut line)
                .is_ok_and(|bytes| bytes > 0)
        {
            self.set_busy(true);
            let status = child
                .wait()
                .map_or_else(|error| error.to_string(), |it| it.to_string());
            return Err(format!("{PROGRAM} has ended ({status})"));
        }
        serde_json::from_slice(&line).map_err(|error| {
            self.set_busy(true);
            format!("the answer of {PROGRAM} cannot be read: {error}")
        })
    }

    /// Lets it forget a node.
    pub(super) fn stop(&self, node: u64) {
        if !self.is_busy.load(Ordering::Relaxed) {
            let _ = self.ask(&json!(["stop", node]));
        }
    }

    /// With `true`, nobody else may use it. That lasts if an input is given up halfway, because it may then wait for a query's result.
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
            pipes: Mutex::new((child, answers)),
            is_busy: AtomicBool::new(false),
        };
        interpreter.ask(&json!(MODULES))?;
        Ok(interpreter)
    }
}

impl Drop for Interpreter {
    fn drop(&mut self) {
        // Waiting closes its input, and it ends then.
        let (child, _) = self.pipes.get_mut().unwrap_or_else(PoisonError::into_inner);
        let _ = child.wait();
    }
}

/// The name, the file and the bytes of each module that the user wrote. The protocol's own comes first.
pub(super) type Sources = Vec<[String; 3]>;

/// The sources of a protocol when this process first read them, so that an edit changes no sweep halfway.
pub(super) fn sources_of(file: &str) -> Result<Sources, String> {
    static SOURCES: Mutex<BTreeMap<PathBuf, Sources>> = Mutex::new(BTreeMap::new());
    let unreadable = |error| format!("it cannot be read: {error}");
    let path = std::fs::canonicalize(file).map_err(unreadable)?;
    let mut known = SOURCES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(sources) = known.get(&path) {
        return Ok(sources.clone());
    }
    let mut bytes = Vec::new();
    let read = File::open(&path).and_then(|it| it.take(MOST_BYTES + 1).read_to_end(&mut bytes));
    if read.map_err(unreadable)? as u64 > MOST_BYTES {
        return Err(format!(
            "it has more than {MOST_BYTES} bytes, which is the limit"
        ));
    }
    // Python finds the encoding itself. In a new interpreter, the imports of other protocols hide no module.
    let question = json!([
        "collect",
        path.to_string_lossy(),
        super::value::latin1(&bytes)
    ]);
    let sources: Sources = match Interpreter::start()?.ask(&question)?.pop() {
        Some(Value::String(reason)) => return Err(format!("it cannot be used:\n{reason}")),
        answer => {
            serde_json::from_value(answer.unwrap_or_default()).map_err(|it| it.to_string())?
        }
    };
    if sources.iter().map(|it| it[2].len()).sum::<usize>() > MOST_BYTES_IN_ALL {
        return Err(format!(
            "its modules have more than {MOST_BYTES_IN_ALL} bytes, which is the limit; install the large ones with pip"
        ));
    }
    Ok(known.entry(path).or_insert(sources).clone())
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<Interpreter>>> = const { RefCell::new(None) };
}

const MOST_BYTES: u64 = 1_000_000;
const MOST_BYTES_IN_ALL: usize = 8_000_000;
const PROGRAM: &str = "python3";
/// They come with the program, so nothing needs to be installed, and their version is the right one.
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
