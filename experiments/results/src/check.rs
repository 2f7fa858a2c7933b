//! Checks a recorded history, from Tidemark or elsewhere: is it linearizable, and if not, how far is it from that?

#![expect(clippy::disallowed_methods, reason = "a shell: it keeps to a time")]

mod evidence;
mod json;
mod notes;
mod source;
mod text;

pub use text::describe;

use crate::record::RunFolder;
use anyhow::Context as _;
use source::{HistorySource, at};
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tidemark_checker::causal::CausalReport;
use tidemark_checker::recording::format::{Format, NilMeaning, Options, ParsedHistory};
use tidemark_checker::recording::{Recording, Value, format};
use tidemark_checker::{
    Budget, Model, Report, SearchResult, UnknownReason, Verdict, causal, check_and_tell,
};
use tidemark_harness::run_dir::RunManifest;
use tidemark_metrics::figures::{SummaryRow, WHOLE};
use tidemark_metrics::observe::{RunFacts, observe};
use tidemark_metrics::rows::rows;
use tidemark_plan::workload::ObjectKind;
use tidemark_stats::words::counted;

/// What to check, and how.
#[derive(Clone, Debug)]
pub struct CheckOptions {
    /// A history file, `-` for standard input, or the folder of a run or of a Jepsen test.
    pub path: PathBuf,
    /// The model's name; `None` to choose it from the operations.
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
    pub figures: ExtraMetrics,
}

/// What a check computes besides the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExtraMetrics {
    /// The scores of each key.
    Scores,
    /// The scores, and every metric that the history allows.
    Metrics,
}

/// The result of a check.
pub struct CheckResult {
    path: PathBuf,
    format: &'static Format,
    model: Model,
    reading: ParsedHistory,
    report: Report,
    /// Why the history is not called valid, although every key is linearizable.
    withheld: Option<String>,
    /// `None` unless the model is a register.
    causal: Option<CausalReport>,
    metrics: Vec<SummaryRow>,
    /// Whether it was the first broken key that ended the check, and not its time limit.
    stopped_early: bool,
}

/// Reads a history and checks it.
pub fn execute(question: &CheckOptions) -> anyhow::Result<CheckResult> {
    carry_out_and_tell(question, Options::default(), &mut |_| {
        ControlFlow::Continue(())
    })
}

/// Does the same, and tells `first_broken` of the first broken key as soon as it is found. If that breaks, the rest is not checked.
pub fn carry_out_and_tell(
    question: &CheckOptions,
    options: Options,
    first_broken: &mut dyn FnMut(&str) -> ControlFlow<()>,
) -> anyhow::Result<CheckResult> {
    let HistorySource {
        path,
        mut reading,
        format,
        run,
    } = source::read(&question.path, question.format.as_deref(), options)?;
    let name = question
        .model
        .as_deref()
        .unwrap_or_else(|| reading.model(format.model));
    let initial = question.initial.as_deref().map(format::value).transpose();
    let initial = initial.map_err(|error| anyhow::anyhow!("--initial: {}", error.what))?;
    let model = Model::new(name, initial)?;
    // A counter, a set or a text that is not found is empty.
    if options.nil == Some(NilMeaning::NotFound) && !(model.entry().begins.admits)(&Value::Nil) {
        reading.replace_not_found(&(model.entry().initial)());
    }
    let recording = &reading.recording;
    let began = Instant::now();
    let mut timed_out = false;
    let mut is_over = || {
        timed_out = began.elapsed() >= question.timeout;
        timed_out
    };
    let mut budget = Budget::new(question.memory, &mut is_over);
    let mut answer = None;
    let mut broken = |key: &str, finding: &SearchResult| {
        *answer.get_or_insert_with(|| first_broken(&text::broken(recording, key, finding)))
    };
    let report = check_and_tell(
        recording,
        reading.ordered.as_ref(),
        &model,
        &mut budget,
        &mut broken,
    );
    let report = report.map_err(|error| match error.line() {
        Some(line) => at(&path, line, error),
        None => error.into(),
    })?;
    let is_linearizable = report.valid == Verdict::True;
    let emptiness = reading
        .emptiness()
        .or_else(|| {
            evidence::missing_evidence(&reading, format, &(model.entry().initial)())
                .map(str::to_owned)
        })
        .filter(|_| is_linearizable);
    let causal = (model.is_register() && emptiness.is_none())
        .then(|| causal::check(recording, model.initial(), &mut budget));
    let is_contradicted = is_linearizable
        && reading.open_ties > 0
        && causal
            .as_ref()
            .is_some_and(|causal| causal.cc.verdict == Verdict::False);
    let withheld = emptiness
        .or_else(|| {
            is_contradicted.then(|| "the times are too coarse to order the operations".to_owned())
        })
        .or_else(|| unseen_losses(run.as_ref().filter(|_| is_linearizable)?));
    let metrics = match question.figures {
        ExtraMetrics::Scores => Vec::new(),
        ExtraMetrics::Metrics => {
            let metrics = metrics(run, recording, &model);
            metrics.with_context(|| format!("{}: --metrics", path.display()))?
        }
    };
    Ok(CheckResult {
        path,
        format,
        model,
        reading,
        report,
        withheld,
        causal,
        metrics,
        stopped_early: !timed_out && answer.is_some_and(|answer| answer.is_break()),
    })
}

/// Says so if a set or a compare-and-set register has lost writes after its last read in the history.
fn unseen_losses((folder, record): &(RunFolder, RunManifest)) -> Option<String> {
    (record.plan.object() != ObjectKind::Register).then_some(())?;
    let lost = folder.figures().ok()?.lost_writes.known()?.lost.count;
    (lost > 0).then(|| {
        let writes = counted(lost, "acknowledged writes");
        format!("the reads after the run, which are not in the history, lack {writes}")
    })
}

/// Every metric with observations. Unlike a run's folder, other histories only give metrics of operations.
fn metrics(
    run: Option<(RunFolder, RunManifest)>,
    recording: &Recording,
    model: &Model,
) -> anyhow::Result<Vec<SummaryRow>> {
    let figures = match run {
        Some((folder, record)) => folder.observe(&record)?.figures,
        None => {
            let events = recording.to_events(model.initial());
            observe(&RunFacts::default(), events.map_err(anyhow::Error::msg)?).figures
        }
    };
    let mut rows = rows(&figures);
    rows.retain(|row| row.phase == WHOLE && row.count > 0 && row.value.is_some());
    Ok(rows)
}

impl CheckResult {
    /// Whether the history is valid. If it gives too little to judge, the verdict is unknown with [`UnknownReason::Time`], and
    /// [`CheckResult::withheld`] has the true reason.
    #[must_use]
    pub fn valid(&self) -> Verdict {
        match self.withheld {
            Some(_) => Verdict::Unknown(UnknownReason::Time),
            None => self.report.valid,
        }
    }

    /// Why the history is not called valid although no key is broken: `no operation succeeded`.
    #[must_use]
    pub fn withheld(&self) -> Option<&str> {
        self.withheld.as_deref()
    }
}
