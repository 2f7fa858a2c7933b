//! A Python process that runs the nodes of one thread in lockstep: it gets a value, and answers with a list of values.

#[cfg(target_os = "linux")]
use super::shared_core::SharedCore;
use super::value::PythonValue;
use super::{marshal, pickle};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, Read as _, Write as _};
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tidemark_console::consent;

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
    #[cfg(target_os = "linux")]
    core: SharedCore,
}

impl Process {
    /// Writes `bytes` to the process, and returns its answer, without the length that precedes it.
    fn write_and_read(&mut self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        let stdin = self.child.stdin.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        stdin.write_all(bytes)?;
        let mut length = [0; 8];
        self.answers.read_exact(&mut length)?;

        // Whatever Python prints before it runs Tidemark's code arrives here too. The length is big-endian, so any text gives a huge one.
        let length = u64::from_be_bytes(length);
        if length > MAX_ANSWER_BYTES {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut answer = vec![0; length as usize];
        self.answers.read_exact(&mut answer)?;
        Ok(answer)
    }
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

    /// Sends Python an input for a node, or the result of a query that Python has made. Returns the commands with which Python answers.
    pub(super) fn exchange(&self, value: &PythonValue) -> Result<Vec<PythonValue>, String> {
        self.round_trip(&pickle::frame(value))
    }

    /// Like [`Self::exchange`], for a node's input. The interpreter is busy from then on.
    pub(super) fn send_input(
        self: &Arc<Self>,
        input: &PythonValue,
    ) -> Result<Vec<PythonValue>, String> {
        // Besides its thread, each of its nodes holds the interpreter. Only a simulation has several. A real node must stay free to take
        // any idle core, or its latency would suffer.
        #[cfg(target_os = "linux")]
        if Arc::strong_count(self) > 2 {
            let process = &mut *self.process();
            process.core.count_input(&process.child);
        }
        self.set_busy(true);
        self.exchange(input)
    }

    /// Asks a question that is not a node's input, and returns the list that Python answers with. Such questions are rare and hold parts
    /// of plans, so they and their answers are JSON.
    pub(super) fn ask(&self, question: &Value) -> Result<Vec<Value>, String> {
        let answer = self.exchange(&PythonValue::Text(question.to_string()))?;
        let text = answer.first().and_then(PythonValue::as_text);
        serde_json::from_str(text.unwrap_or_default()).map_err(|error| {
            self.set_busy(true);
            format!("the answer of {PROGRAM} cannot be read: {error}")
        })
    }

    /// Tells the interpreter to forget the node with this number.
    pub(super) fn stop(&self, node: u64) {
        #[cfg(target_os = "linux")]
        self.process().core.release();
        if !self.is_busy.load(Ordering::Relaxed) {
            let _ = self.ask(&json!(["stop", node]));
        }
    }

    /// Marks that Python begins or has finished handling a node's input. If the handling is abandoned halfway, the interpreter stays marked
    /// as busy and is not reused, because it may still be waiting for the result of a query.
    pub(super) fn set_busy(&self, is_busy: bool) {
        self.is_busy.store(is_busy, Ordering::Relaxed);
    }

    /// Writes `bytes` to Python, and decodes its answer. After an error, the interpreter stays busy, so that it is not reused.
    fn round_trip(&self, bytes: &[u8]) -> Result<Vec<PythonValue>, String> {
        let mut process = self.process();
        let answer = match process.write_and_read(bytes) {
            Ok(answer) => marshal::read_list(&answer),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => None,
            Err(_) => {
                self.set_busy(true);
                // After the wait, the child's id may belong to another process.
                #[cfg(target_os = "linux")]
                process.core.release();
                let status = process
                    .child
                    .wait()
                    .map_or_else(|error| error.to_string(), |status| status.to_string());
                return Err(format!("{PROGRAM} has ended ({status})"));
            }
        };
        answer.ok_or_else(|| {
            self.set_busy(true);
            format!(
                "the answer of {PROGRAM} cannot be read; is a value nested too deeply, or is a text not valid Unicode?"
            )
        })
    }

    fn process(&self) -> MutexGuard<'_, Process> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn start() -> Result<Self, String> {
        consent::check().map_err(|error| error.to_string())?;
        let mut command = Command::new(PROGRAM);
        // The order of a set of strings must not differ between runs.
        command.args(["-c", BOOTSTRAP]).env("PYTHONHASHSEED", "0");
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = child.map_err(|error| {
            format!("{PROGRAM} cannot be started: {error}; install Python 3.10 or later")
        })?;
        let answers = BufReader::new(child.stdout.take().expect("it is piped"));
        let interpreter = Self {
            process: Mutex::new(Process {
                child,
                answers,
                #[cfg(target_os = "linux")]
                core: SharedCore::default(),
            }),
            is_busy: AtomicBool::new(false),
        };
        interpreter.round_trip(format!("{}\n", json!(MODULES)).as_bytes())?;
        Ok(interpreter)
    }
}

impl Drop for Interpreter {
    fn drop(&mut self) {
        // Waiting closes the child's standard input, which makes it exit.
        let _ = self.process().child.wait();
    }
}

/// The modules that the user wrote, each as `[name, file, source]`. The protocol's own module comes first.
pub(super) type Sources = Vec<[String; 3]>;

/// Reads the protocol in `file` and the user's modules that it imports. The result is cached, so that editing a file does not change a
/// sweep halfway. An error in the Python code is cached too. Otherwise the fuzzer would start Python again for each plan that it generates.
pub(super) fn sources_of(file: &str) -> Result<Sources, String> {
    static SOURCES: Mutex<BTreeMap<PathBuf, Result<Sources, String>>> = Mutex::new(BTreeMap::new());
    let unreadable = |error| format!("it cannot be read: {error}");
    let path = std::fs::canonicalize(file).map_err(unreadable)?;
    let mut known = SOURCES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(sources) = known.get(&path) {
        return sources.clone();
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
    let collector = Interpreter::start()?;
    let sources: Sources = match collector.ask(&question)?.pop() {
        Some(Value::String(reason)) => {
            let error = Err(format!("it cannot be used:\n{reason}"));
            return known.entry(path).or_insert(error).clone();
        }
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

    // The caller is about to need an interpreter, and starting another one takes longer than a short run.
    CURRENT.with_borrow_mut(|current| {
        current.get_or_insert_with(|| Arc::new(collector));
    });
    known.entry(path).or_insert(Ok(sources)).clone()
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<Interpreter>>> = const { RefCell::new(None) };
}

/// The size limit in bytes for Python's answer to one input.
const MAX_ANSWER_BYTES: u64 = 1 << 32;
const MAX_BYTES: u64 = 1_000_000;
const MAX_TOTAL_BYTES: usize = 8_000_000;
const PROGRAM: &str = "python3";
/// Tidemark's own Python modules, each with its source. They are embedded, so nothing needs to be installed and their version always
/// matches.
const MODULES: [(&str, &str); 5] = [
    ("tidemark", ""),
    ("tidemark.protocol", include_str!("protocol.py")),
    ("tidemark._modules", include_str!("modules.py")),
    ("tidemark._packing", include_str!("packing.py")),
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
