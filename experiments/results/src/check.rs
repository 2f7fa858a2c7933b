//! Checks a recorded history, from Tidemark or elsewhere: is it linearizable, and if not, how far is it from that?

#![expect(clippy::disallowed_methods, reason = "a shell: it keeps to a time")]

mod json;
mod text;

#[doc(hidden)]
pub use text::told;

use crate::record::Folder;
use anyhow::{Context as _, bail};
use std::fmt::Display;
use std::fs::File;
use std::io::BufReader;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tidemark_checker::checker::causal::CausalReport;
use tidemark_checker::checker::{Budget, Finding, Model, Report, Verdict, causal, check_and_tell};
use tidemark_checker::recording::format::{FORMATS, Format};
use tidemark_checker::recording::{Recording, format};
use tidemark_harness::run_dir::RunRecord;
use tidemark_metrics::figures::{SummaryRow, WHOLE};
use tidemark_metrics::observe::{RunFacts, observe};
use tidemark_metrics::rows::rows;

/// What to check, and how.
#[derive(Clone, Debug)]
pub struct Question {
    /// A history file, or the folder of a run.
    pub path: PathBuf,
    /// The model's name; `None` for the format's default.
    pub model: Option<String>,
    /// The initial value of each object, in EDN; `None` for the model's default.
    pub initial: Option<String>,
    /// The format's name; `None` to detect it from the file.
    pub format: Option<String>,
    /// The time limit of the check.
    pub timeout: Duration,
    /// The memory limit of all searches in bytes.
    pub memory: usize,
    /// What to compute besides the verdict.
    pub figures: Figures,
}

/// What a check computes besides the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Figures {
    /// The scores of each key.
    Scores,
    /// The scores, and every metric that the history allows.
    Metrics,
}

/// The result of a check.
pub struct Checked {
    path: PathBuf,
    format: &'static Format,
    model: Model,
    recording: Recording,
    report: Report,
    /// `None` unless the model is a register.
    causal: Option<CausalReport>,
    metrics: Vec<SummaryRow>,
    /// Whether it was the first broken key that ended the check, and not its time limit.
    stopped_early: bool,
}

/// Reads a history and checks it.
pub fn carry_out(question: &Question) -> anyhow::Result<Checked> {
    carry_out_and_tell(question, &mut |_| ControlFlow::Continue(()))
}

/// Does the same, and tells `first_broken` of the first broken key as soon as it is found. If that breaks, the rest is not checked.
#[doc(hidden)]
pub fn carry_out_and_tell(
    question: &Question,
    first_broken: &mut dyn FnMut(&str) -> ControlFlow<()>,
) -> anyhow::Result<Checked> {
    let format = question.format.as_deref().map(named).transpose()?;
    let path = &question.path;
    let Source {
        recording,
        format,
        run,
    } = read(path, format)?;
    let name = question.model.as_deref().unwrap_or(format.model);
    let initial = question.initial.as_deref().map(format::value).transpose();
    let initial = initial.map_err(|error| anyhow::anyhow!("--initial: {}", error.what))?;
    let model = Model::new(name, initial)?;
    let began = Instant::now();
    let mut timed_out = false;
    let mut is_over = || {
        timed_out = began.elapsed() >= question.timeout;
        timed_out
    };
    let mut budget = Budget::new(question.memory, &mut is_over);
    let mut answer = None;
    let mut broken = |key: &str, finding: &Finding| {
        *answer.get_or_insert_with(|| first_broken(&text::broken(&recording, key, finding)))
    };
    let report = check_and_tell(&recording, &model, &mut budget, &mut broken);
    let report = report.map_err(|error| match error.line() {
        Some(line) => at(path, line, error),
        None => error.into(),
    })?;
    let causal =
        (model.is_register()).then(|| causal::check(&recording, model.initial(), &mut budget));
    let metrics = match question.figures {
        Figures::Scores => Vec::new(),
        Figures::Metrics => {
            let metrics = metrics(run, &recording, &model);
            metrics.with_context(|| format!("{}: --metrics", path.display()))?
        }
    };
    Ok(Checked {
        path: path.clone(),
        format,
        model,
        recording,
        report,
        causal,
        metrics,
        stopped_early: !timed_out && answer.is_some_and(|answer| answer.is_break()),
    })
}

struct Source {
    recording: Recording,
    format: &'static Format,
    run: Option<(Folder, RunRecord)>,
}

/// Reads a file or a run's folder. A folder also shows which operations were in flight when the run ended.
fn read(path: &Path, format: Option<&'static Format>) -> anyhow::Result<Source> {
    if path.is_dir() {
        let of_runs = named("ops-csv")?;
        if let Some(format) = format.filter(|format| format.name != of_runs.name) {
            bail!(
                "--format is {}, but {} is the folder of a run; leave --format out, or choose {}",
                format.name,
                path.display(),
                of_runs.name
            );
        }
        let (folder, record) = Folder::open(path)?;
        return Ok(Source {
            recording: folder.recording(&record)?,
            format: of_runs,
            run: Some((folder, record)),
        });
    }
    let file = File::open(path).with_context(|| path.display().to_string())?;
    let read = format::read(BufReader::new(file), format);
    let (recording, format) = read.map_err(|error| at(path, error.line, error.what))?;
    Ok(Source {
        recording,
        format,
        run: None,
    })
}

fn named(name: &str) -> anyhow::Result<&'static Format> {
    let Some(format) = FORMATS.iter().find(|format| format.name == name) else {
        let names = format::names().collect::<Vec<_>>().join(", ");
        bail!("there is no format {name:?}; choose one of: {names}");
    };
    Ok(format)
}

fn at(path: &Path, line: u64, what: impl Display) -> anyhow::Error {
    anyhow::anyhow!("{}:{line}: {what}", path.display())
}

/// Every metric with observations. Unlike a run's folder, other histories only give metrics of operations.
fn metrics(
    run: Option<(Folder, RunRecord)>,
    recording: &Recording,
    model: &Model,
) -> anyhow::Result<Vec<SummaryRow>> {
    let figures = match run {
        Some((folder, record)) => folder.observe(&record)?.figures,
        None => {
            let events = recording.events(model.initial());
            observe(&RunFacts::default(), events.map_err(anyhow::Error::msg)?).figures
        }
    };
    let mut rows = rows(&figures);
    rows.retain(|row| row.phase == WHOLE && row.count > 0 && row.value.is_some());
    Ok(rows)
}

impl Checked {
    /// Whether the history is valid.
    #[must_use]
    pub fn valid(&self) -> Verdict {
        self.report.valid
    }
}
