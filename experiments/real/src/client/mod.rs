//! Client programs: they do the reads and writes of a run or a measurement with the store's own driver, over lines of JSON.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: a thread reads the answers"
)]

mod clients;
mod measured;
mod requests;

pub(super) use clients::ClientPrograms;
pub use measured::MeasurementClient;

use super::namespaces::Namespace;
use super::process::{MOST_UNREAD, ProcessEnvironment};
use super::program::{Command, Program, ProgramOutput, last_words};
use crate::patience::patiently;
use anyhow::{Context as _, anyhow, bail, ensure};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};
use std::{env, fs};
use tidemark_core::id::NodeId;
use tidemark_replica::request::{Refusal, StatusCode};
use tidemark_stats::words::{counted, milliseconds};
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// A running client program. Its requests overlap.
struct ClientProgram {
    program: Mutex<Program>,
    nodes: Vec<ServerAddress>,
    state: Arc<Mutex<ProgramState>>,
}

/// A server, as the program reaches it.
#[derive(Clone, Serialize)]
struct ServerAddress {
    name: NodeId,
    host: String,
    port: u16,
    /// Its folder; empty if it was running before.
    data: PathBuf,
}

#[derive(Default)]
struct ProgramState {
    last_id: u64,
    has_answered: bool,
    /// Whether each request reads, and who waits for its answer.
    waiting: BTreeMap<u64, (bool, oneshot::Sender<ProgramReply>)>,
    /// Why it cannot go on, as the end of a sentence about it.
    failure: Option<String>,
    /// What it can do besides `get` and `put`.
    can: Vec<String>,
    /// How long it took to answer each ping.
    pings: Vec<Duration>,
    /// How often it has answered with each error.
    errors: BTreeMap<String, u64>,
}

#[derive(Deserialize)]
struct ProgramReply {
    id: u64,
    outcome: Outcome,
    #[serde(default)]
    error: Option<String>,
    #[serde(default)]
    versions: Option<Vec<String>>,
    #[serde(default)]
    context: Option<String>,
    /// The server that answered a read, if the driver chose it.
    #[serde(default)]
    node: Option<NodeId>,
    #[serde(default)]
    can: Vec<String>,
    /// Whether a compare-and-set has written, or whether a node leads.
    #[serde(default)]
    result: Option<bool>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Outcome {
    Ok,
    Failed,
    Unknown,
}

impl ClientProgram {
    /// Starts the process. Its log, and the library for Python, go into `folder`.
    fn spawn(
        command: &[String],
        (id, namespace): (NodeId, Option<Arc<Namespace>>),
        nodes: Vec<ServerAddress>,
        folder: &Path,
    ) -> anyhow::Result<Arc<Self>> {
        let library = install_python_library(folder)?;
        let before = env::var_os("PYTHONPATH").filter(|it| !it.is_empty());
        let path = env::join_paths(before.iter().flat_map(env::split_paths).chain([library]))?;
        let surroundings = ProcessEnvironment {
            namespace,
            variables: vec![("PYTHONPATH", path)],
        };
        let ((hear, heard), log) = (sync_channel(MOST_UNREAD), folder.join(format!("{id}.log")));
        let program = Program::start_in(
            &surroundings,
            &Command::find(command)?,
            (id, 1),
            log.clone(),
            hear,
        )?;
        let state = Arc::<Mutex<ProgramState>>::default();
        let own = Arc::clone(&state);
        std::thread::spawn(move || {
            let failure = listen(&heard, &own).err();
            let hint = match lock(&own).has_answered {
                true => "",
                false => " before its first answer (in Python, its last line must call serve)",
            };
            let failure = failure.map_or_else(
                || format!("has ended{hint}; {}", last_words(&log)),
                |error| format!("{error:#}"),
            );
            lock(&own).fail(failure);
        });
        Ok(Arc::new(Self {
            program: Mutex::new(program),
            nodes,
            state,
        }))
    }

    /// Tells it of the servers, and from then on makes sure that it does not hang.
    async fn begin(self: &Arc<Self>, id: NodeId) -> anyhow::Result<()> {
        let start = json!({ "do": "start", "client": id, "nodes": self.nodes });
        match self.ask(start, STARTED_WITHIN).await {
            Ok(answer) => self.state().can = answer.can,
            Err(refusal) if refusal.code == StatusCode::DeadlineExceeded => {
                self.fail(silence("start", STARTED_WITHIN))
            }
            Err(refusal) => self.fail(format!("could not start: {}", refusal.message)),
        }
        tokio::spawn(ping(Arc::downgrade(self)));
        self.check()
    }

    /// Asks for something to be done with a key at a node.
    async fn on_key(
        &self,
        what: &str,
        (node, key): (NodeId, &[u8]),
        mut request: Value,
        within: Duration,
    ) -> Result<ProgramReply, Refusal> {
        let server = self.nodes.iter().find(|it| it.name == node);
        let server = server
            .ok_or_else(|| Refusal::new(StatusCode::FailedPrecondition, "there is no such node"))?;
        let head = json!({
            "do": what, "node": node, "host": server.host, "port": server.port,
            "key": String::from_utf8_lossy(key), "timeout": within.as_secs_f64(),
        });
        for (name, value) in head.as_object().into_iter().flatten() {
            request[name] = value.clone();
        }
        self.ask(request, within).await
    }

    async fn ask(&self, mut request: Value, within: Duration) -> Result<ProgramReply, Refusal> {
        let (answered, answer) = oneshot::channel();
        let id = {
            let mut state = self.state();
            state.last_id += 1;
            let (id, reads) = (state.last_id, READS.iter().any(|it| request["do"] == *it));
            if state.failure.is_none() {
                state.waiting.insert(id, (reads, answered));
                request["id"] = id.into();
                lock(&self.program).send(request.to_string());
            } else {
                drop(answered);
            }
            id
        };
        // Only requests to a server have a deadline in real time.
        let answer = match request.get("node") {
            Some(_) => timeout(within, answer).await.ok(),
            None => patiently(within, answer).await,
        };
        self.state().waiting.remove(&id);
        let answer = answer
            .ok_or_else(|| Refusal::new(StatusCode::DeadlineExceeded, "no answer in time"))?;
        let broken = |_| {
            Refusal::new(
                StatusCode::Unavailable,
                self.check()
                    .err()
                    .map(|it| it.to_string())
                    .unwrap_or_default(),
            )
        };
        let answer = answer.map_err(broken)?;
        let code = match answer.outcome {
            Outcome::Ok => return Ok(answer),
            Outcome::Failed => StatusCode::FailedPrecondition,
            Outcome::Unknown => StatusCode::Unavailable,
        };
        let error = answer
            .error
            .unwrap_or_else(|| "it named no error".to_owned());
        let (errors, quoted) = (
            &mut self.state().errors,
            error.chars().take(LONGEST_QUOTE).collect(),
        );
        if !NOT_OF_LOAD.iter().any(|it| request["do"] == *it)
            && (errors.len() < MOST_ERRORS || errors.contains_key(&quoted))
        {
            *errors.entry(quoted).or_default() += 1;
        }
        Err(Refusal::new(code, error))
    }

    fn can(&self, what: &str) -> bool {
        self.state().can.iter().any(|it| it == what)
    }

    /// Fails if the program has died, hangs, or has answered nonsense.
    fn check(&self) -> anyhow::Result<()> {
        match &self.state().failure {
            Some(failure) => {
                Err(anyhow!("the client program {failure}")).class(ErrorClass::Process)
            }
            None => Ok(()),
        }
    }

    fn fail(&self, failure: String) {
        self.state().fail(failure);
    }

    fn state(&self) -> MutexGuard<'_, ProgramState> {
        lock(&self.state)
    }
}

impl ProgramState {
    fn fail(&mut self, failure: String) {
        self.failure.get_or_insert(failure);
        self.waiting.clear();
    }
}

/// Writes the module `tidemark.client` below `folder`, unless it is there, and returns its entry for `PYTHONPATH`.
fn install_python_library(folder: &Path) -> anyhow::Result<PathBuf> {
    // Python uses a folder without `__init__.py` only if no package of that name is installed.
    let library = folder.join("python");
    fs::create_dir_all(library.join("tidemark"))?;

    // The programs of a run share the file, and start one after the other. Writing it again would empty it for a moment, while an
    // earlier program may be importing it.
    let module = library.join("tidemark/client.py");
    if !module.exists() {
        fs::write(&module, LIBRARY).with_context(|| module.display().to_string())?;
    }
    Ok(library)
}

/// Says what programs have added to latency; `None` if they were not pinged.
fn overhead<'a>(programs: impl IntoIterator<Item = &'a Arc<ClientProgram>>) -> Option<String> {
    let pings = programs.into_iter().flat_map(|it| it.state().pings.clone());
    let mut pings: Vec<_> = pings.collect();
    pings.sort();
    let at = |share: f64| {
        Some(milliseconds(
            pings
                .get((pings.len() as f64 * share) as usize)?
                .as_secs_f64()
                * 1e3,
        ))
    };
    Some(format!(
        "The client program adds {} to each operation (median; p99 {}), besides the time of its driver. That is how long it took to answer {} pings.",
        at(0.5)?,
        at(0.99)?,
        pings.len()
    ))
}

/// Quotes the error that programs have answered most often; `None` if there was none.
fn commonest_error<'a>(
    programs: impl IntoIterator<Item = &'a Arc<ClientProgram>>,
) -> Option<String> {
    let mut all = BTreeMap::<String, u64>::new();
    for (error, count) in programs
        .into_iter()
        .flat_map(|it| it.state().errors.clone())
    {
        *all.entry(error).or_default() += count;
    }
    let (error, count) = all.into_iter().max_by_key(|(_, count)| *count)?;
    Some(format!(
        "Its most frequent error, {}: {error:?}.",
        counted(count, "times")
    ))
}

/// Hands out answers until the program ends. Fails if it prints anything else.
fn listen(heard: &Receiver<ProgramOutput>, state: &Mutex<ProgramState>) -> anyhow::Result<()> {
    for line in heard
        .iter()
        .map_while(|heard| heard.line)
        .filter(|line| !line.trim().is_empty())
    {
        let shown = || line.chars().take(LONGEST_QUOTE).collect::<String>();
        if !line.trim_start().starts_with('{') {
            bail!(
                "printed a line that is no answer: {}; print anything else to standard error",
                shown()
            );
        }
        let answer: ProgramReply = serde_json::from_str(&line)
            .with_context(|| format!("printed a wrong answer: {}", shown()))?;
        let mut state = lock(state);
        ensure!(
            (1..=state.last_id).contains(&answer.id),
            "answered with an id that no request had: {}",
            shown()
        );
        let is_empty = matches!(answer.outcome, Outcome::Ok) && answer.versions.is_none();
        let reads = state
            .waiting
            .get(&answer.id)
            .is_some_and(|(reads, _)| *reads);
        ensure!(
            !(reads && is_empty),
            "answered a read without \"versions\": {}; write [] if the key has no value",
            shown()
        );
        state.has_answered = true;
        // Its client may have given up.
        if let Some((_, waiting)) = state.waiting.remove(&answer.id) {
            let _ = waiting.send(answer);
        }
    }
    Ok(())
}

/// Measures how long the program takes for nothing, as long as it runs.
async fn ping(program: Weak<ClientProgram>) {
    while let Some(program) = program.upgrade().filter(|it| it.check().is_ok()) {
        let begun = Instant::now();
        match program.ask(json!({ "do": "ping" }), HANGS_AFTER).await {
            Err(refusal) if refusal.code == StatusCode::DeadlineExceeded => {
                let hint = "answer each request while others still wait for the store, and give the driver a timeout";
                program.fail(format!(
                    "hangs: it has not answered \"ping\" for {} s; {hint}",
                    HANGS_AFTER.as_secs()
                ));
            }
            // A program that does not know this request has answered it all the same.
            Ok(_) | Err(_) => program.state().pings.push(begun.elapsed()),
        }
        drop(program);
        sleep(PING_EVERY).await;
    }
}

fn silence(what: &str, within: Duration) -> String {
    format!(
        "has not answered {what:?} for {} s; end each answer with a line break, and flush it",
        within.as_secs()
    )
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

const LIBRARY: &str = include_str!("library.py");
const READS: [&str; 4] = ["get", "peek", "members", "peek_members"];
const NOT_OF_LOAD: [&str; 3] = ["peek", "peek_members", "leads"];
const STARTED_WITHIN: Duration = Duration::from_secs(20);
const HANGS_AFTER: Duration = Duration::from_secs(10);
const PING_EVERY: Duration = Duration::from_millis(200);
const LONGEST_QUOTE: usize = 200;
/// How many different errors are counted.
const MOST_ERRORS: usize = 1_000;

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::UNIX_EPOCH;
    use tidemark_support::scratch::ScratchFolder;

    /// If this fails, a client program may import an empty library while the next one starts.
    #[test]
    fn the_python_library_is_written_only_once() {
        let folder = ScratchFolder::new().unwrap();
        let library = install_python_library(folder.path()).unwrap();
        let module = library.join("tidemark/client.py");
        assert_eq!(fs::read_to_string(&module).unwrap(), LIBRARY);

        let file = fs::File::options().write(true).open(&module).unwrap();
        file.set_modified(UNIX_EPOCH).unwrap();
        install_python_library(folder.path()).unwrap();
        assert_eq!(file.metadata().unwrap().modified().unwrap(), UNIX_EPOCH);
    }
}
