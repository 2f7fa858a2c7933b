//! Tries seed after seed on all cores, and keeps the plans that break a promise.

use super::candidate::CandidatePlan;
use super::corpus::Corpus;
use super::counterexample::explain;
use super::draw::{BasePlan, draw};
use super::findings::{DeterminismCheck, Findings, by_sentence, find, violation};
use super::folder::SearchDir;
use super::guarantee::Guarantee;
use super::scope::SearchScope;
use super::shrink::shrink;
use super::trial_run::caught;
use super::{PlanMutation, plugins};
use anyhow::anyhow;
use indicatif::{ProgressBar, ProgressStyle};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;
use tidemark_harness::backend::{Progress, jobs};
use tidemark_plan::{load, to_toml};
use tidemark_stats::words::counted;
use tidemark_store::system::OWN;
use tidemark_support::bundle;
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tidemark_support::program::{program, quoted};
use tidemark_support::terminal::escaped;
use xxhash_rust::xxh3::xxh3_64;

/// What to try, and for how long.
#[derive(Clone)]
pub struct FuzzOptions {
    /// A plan that stays as it is, except for its seed and its faults; `None` to draw whole plans.
    pub plan: Option<String>,
    /// Whether to draw only plans with a log strategy.
    pub logs: bool,
    /// How many seeds to try.
    pub seeds: u64,
    /// The first seed; `None` to continue after the last one that was tried.
    pub from: Option<u64>,
    /// How many plans run at a time; `None` for one per core.
    pub jobs: Option<NonZeroUsize>,
    /// When to stop, even if seeds are left.
    pub time: Option<Duration>,
    /// The folder for results.
    pub out: PathBuf,
    /// Changes every plan right before it runs.
    pub plant: PlanMutation,
    pub scope: SearchScope,
    /// Whether no seed begins after the first finding.
    pub stops_at_first: bool,
}

/// A seed whose plan breaks a promise.
#[derive(Clone, Debug)]
pub struct FailingSeed {
    /// The seed.
    pub seed: u64,
    /// The promises that the plan in `path` breaks, each with an example.
    pub broken: BTreeMap<&'static str, String>,
    /// The smallest plan that was found to fail as the drawn one does.
    pub path: PathBuf,
}

impl FailingSeed {
    /// Says what is broken, and how to see it again.
    #[must_use]
    pub fn text(&self) -> String {
        let broken = self.broken.iter();
        let broken = broken.map(|(promise, example)| format!("broken: {promise}: {example}\n"));
        format!(
            "\nseed {}\n{}replay  {} run {}\n",
            self.seed,
            broken.collect::<String>(),
            program(),
            quoted(&self.path.display().to_string())
        )
    }
}

/// A plan that breaks promises. When the search ends, it becomes a [`FailingSeed`], which has the promises as sentences.
struct BrokenPlan {
    seed: u64,
    /// The promises that the plan in `path` breaks, each with an example.
    broken: BTreeMap<Guarantee, String>,
    path: PathBuf,
}

impl BrokenPlan {
    fn into_failing_seed(self) -> FailingSeed {
        FailingSeed {
            seed: self.seed,
            broken: by_sentence(self.broken),
            path: self.path,
        }
    }
}

/// Tries seeds until none is left, the time is over, or it is asked to stop. Returns everything that was tried so far, and what was
/// found this time.
pub fn fuzz(
    request: &FuzzOptions,
    progress: &Progress,
) -> anyhow::Result<(Corpus, Vec<FailingSeed>)> {
    hunt_among(SearchSubject::of(request)?, request, progress)
}

/// The same with only plans that have a consistency level.
pub fn fuzz_levels(
    request: &FuzzOptions,
    progress: &Progress,
) -> anyhow::Result<(Corpus, Vec<FailingSeed>)> {
    let subject = SearchSubject {
        name: "levels".to_owned(),
        base: Some(BasePlan::Level),
        ..SearchSubject::of(request)?
    };
    hunt_among(subject, request, progress)
}

/// Keeps the threads of a search, which alone have no name, from printing panics. A panic in a run is reported with its plan.
pub fn hide_panics() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if std::thread::current().name().is_some() {
            report(panic);
        }
    }));
}

fn hunt_among(
    subject: SearchSubject,
    request: &FuzzOptions,
    progress: &Progress,
) -> anyhow::Result<(Corpus, Vec<FailingSeed>)> {
    let folder = SearchDir::open(&request.out, &subject.name).class(ErrorClass::File)?;
    let corpus = folder.corpus().class(ErrorClass::File)?;
    search(request, progress, subject, (folder, corpus))
}

/// What a search draws its plans from.
pub struct SearchSubject {
    /// The name of its folder.
    pub name: String,
    /// The plan that gets random faults. Empty if the whole plan is random.
    pub plan_toml: String,
    /// Changes with that plan, and with the version of the program.
    pub identity: String,
    base: Option<BasePlan>,
}

impl SearchSubject {
    pub fn of(request: &FuzzOptions) -> anyhow::Result<Self> {
        let (scope, mut commit) = (
            &request.scope,
            format!("{}{}", bundle::commit(), plugins::build_identity()),
        );
        if *scope != SearchScope::default() {
            commit += &format!(" {:x}", xxh3_64(format!("{scope:?}").as_bytes()));
        }
        let Some(plan) = &request.plan else {
            let base = scope
                .base()
                .class(ErrorClass::Usage)?
                .or(request.logs.then_some(BasePlan::Log));
            scope.check(base.as_ref()).class(ErrorClass::Plan)?;
            if let Some(BasePlan::Python(_)) = base {
                let mut plans = (1..30).filter_map(|seed| draw(seed, base.as_ref()).ok());
                commit.extend(plans.find_map(|it| it.1.replication.declaration()?.source_hash));
            }
            let name = scope
                .strategy
                .as_ref()
                .and_then(|it| Path::new(it).file_stem()?.to_str());
            return Ok(Self {
                name: name
                    .unwrap_or(if request.logs { "logs" } else { "random" })
                    .to_owned(),
                plan_toml: String::new(),
                identity: commit,
                base,
            });
        };
        SearchScope {
            sets: Vec::new(),
            ..scope.clone()
        }
        .check(None)
        .class(ErrorClass::Plan)?;
        let (name, plan) = load(plan, "sim", &scope.sets)?;
        let system = &plan.system.kind;
        if system != OWN {
            let error = anyhow!("system.kind is {system:?}, but only {OWN:?} can be tested");
            return Err(error).class(ErrorClass::Plan);
        }
        let plan_toml = to_toml(&plan)?;
        Ok(Self {
            name,
            identity: format!("{commit} {:x}", xxh3_64(plan_toml.as_bytes())),
            plan_toml,
            base: Some(BasePlan::new(&plan)?),
        })
    }
}

/// Continues the search that a folder holds.
pub fn search(
    request: &FuzzOptions,
    progress: &Progress,
    SearchSubject { identity, base, .. }: SearchSubject,
    (folder, corpus): (SearchDir, Corpus),
) -> anyhow::Result<(Corpus, Vec<FailingSeed>)> {
    let mut corpus = corpus.continued(identity);
    corpus.requested_faults = request
        .scope
        .faults
        .iter()
        .map(|it| (it.clone(), 0))
        .collect();
    corpus.is_narrow =
        plugins::exist() || request.scope.strategy.is_some() || request.plan.is_some();
    let state = SearchState {
        next: request.from.unwrap_or(corpus.next),
        corpus,
        begun: 0,
        running: BTreeSet::new(),
        turns: VecDeque::new(),
        tried: Vec::new(),
        found: Vec::new(),
        failing: 0,
        news: Vec::new(),
        is_over: false,
        failed: None,
    };
    let hunt = Search {
        request,
        progress,
        base,
        folder,
        state: Mutex::new(state),
    };
    hunt.execute();
    let state = hunt.state.into_inner();
    let state = state.unwrap_or_else(PoisonError::into_inner);
    hunt.folder
        .write_corpus(&state.corpus)
        .class(ErrorClass::File)?;
    match state.failed {
        Some(error) => Err(error),
        None => Ok((
            state.corpus,
            state
                .found
                .into_iter()
                .map(BrokenPlan::into_failing_seed)
                .collect(),
        )),
    }
}

struct Search<'a> {
    request: &'a FuzzOptions,
    progress: &'a Progress,
    base: Option<BasePlan>,
    folder: SearchDir,
    state: Mutex<SearchState>,
}

struct SearchState {
    next: u64,
    corpus: Corpus,
    /// How many seeds were begun this time.
    begun: u64,
    running: BTreeSet<u64>,
    /// The seeds that are not in the corpus yet. Each has the seed to continue with after it. They enter the corpus in the order
    /// in which they began, so a killed search leaves no gaps.
    turns: VecDeque<(u64, u64)>,
    /// The results that wait for their turn; `None` for a seed without a valid plan.
    tried: Vec<(u64, Option<(CandidatePlan, Findings)>)>,
    found: Vec<BrokenPlan>,
    /// How many plans broke a promise, with those that are still being shrunk.
    failing: u64,
    /// Lines that the user has not seen yet.
    news: Vec<String>,
    /// Whether no further seed begins.
    is_over: bool,
    /// The first error, which ends the search.
    failed: Option<anyhow::Error>,
}

impl SearchState {
    fn file(&mut self, seed: u64, tried: Option<(CandidatePlan, Findings)>) {
        self.tried.push((seed, tried));
        while let Some((seed, next)) = self.turns.front().copied()
            && let Some(index) = self.tried.iter().position(|(tried, _)| *tried == seed)
        {
            self.turns.pop_front();
            self.corpus.next = self.corpus.next.max(next);
            match self.tried.swap_remove(index).1 {
                Some((plan, findings)) => self.corpus.add(seed, &plan, &findings),
                None => self.corpus.refused += 1,
            }
        }
    }
}

impl Search<'_> {
    /// Has one thread per job try seeds, and shows how far they are.
    fn execute(&self) {
        let shown = self.bar();
        let mut next_line = LINE_EVERY;
        thread::scope(|scope| {
            let mut threads = Vec::new();
            for _ in 0..jobs("sim", self.request.jobs) {
                threads.push(scope.spawn(|| self.work()));
            }
            while threads.iter().any(|thread| !thread.is_finished()) {
                let elapsed = shown.elapsed();
                if self.request.time.is_some_and(|time| elapsed >= time) {
                    // However short the time is, one seed is tried.
                    let mut state = self.state();
                    state.is_over |= state.begun > 0;
                }
                let news = std::mem::take(&mut self.state().news);
                for line in news {
                    shown.suspend(|| eprintln!("fuzz: {line}"));
                }
                let progress = self.show(&shown);
                if elapsed >= next_line {
                    next_line += LINE_EVERY;
                    self.save();
                    // Without a terminal, such as in CI, lines take the bar's place.
                    if shown.is_hidden() {
                        eprintln!("fuzz: {progress}");
                    }
                }
                thread::park_timeout(SHOWN_EVERY);
            }
        });
        shown.finish_and_clear();
    }

    fn work(&self) {
        while let Some(seed) = self.next_seed() {
            // Without this, a panic while a plan is drawn or made smaller would end the program.
            let tried = caught(|| self.try_seed(seed));
            let tried = tried.unwrap_or_else(|panic| Err(anyhow!("seed {seed}: {panic}")));
            let mut state = self.state();
            state.running.remove(&seed);
            match tried {
                Ok(Some((plan, findings, found))) => {
                    state.found.extend(found);
                    state.file(seed, Some((plan, findings)));
                }
                Ok(None) => state.file(seed, None),
                Err(error) => {
                    state.is_over = true;
                    state.failed.get_or_insert(error);
                }
            }
        }
    }

    /// The next seed, unless it is time to stop.
    fn next_seed(&self) -> Option<u64> {
        let mut state = self.state();
        let is_over = state.is_over || state.begun == self.request.seeds;
        if is_over || self.progress.is_stopped() {
            return None;
        }
        state.begun += 1;
        let again = match self.request.from {
            Some(_) => None,
            None => state.corpus.again.pop(),
        };
        let seed = again.unwrap_or(state.next);
        state.next += u64::from(again.is_none());
        state.running.insert(seed);
        let turn = (seed, state.next);
        state.turns.push_back(turn);
        Some(seed)
    }

    /// Runs the plan of a seed; `None` if there is no valid one.
    fn try_seed(
        &self,
        seed: u64,
    ) -> anyhow::Result<Option<(CandidatePlan, Findings, Option<BrokenPlan>)>> {
        let Ok((candidate, plan)) = self.request.scope.draw(seed, self.base.as_ref()) else {
            return Ok(None);
        };
        let findings = find(&plan, self.request.plant, DeterminismCheck::Sample);
        let mut broken = findings.broken();
        let Some(first) = Guarantee::clearest(broken.keys().copied()) else {
            return Ok(Some((candidate, findings, None)));
        };
        let keep = |plan: &CandidatePlan, broken: &BTreeMap<Guarantee, String>| {
            let promise = Guarantee::clearest(broken.keys().copied()).unwrap_or(first);
            let head = format!("Breaks a promise: {promise}\n{}", broken[&promise]);
            let head = escaped(&head).replace('\n', "\n# ");
            let text = format!("# {head}\n\n{}", plan.text());
            self.folder.write_found(seed, &text).class(ErrorClass::File)
        };
        // Shrinking can take minutes, and the search may be killed in that time.
        let path = keep(&candidate, &broken)?;
        let mut state = self.state();
        state.failing += 1;
        state.is_over |= self.request.stops_at_first;
        let is_new = state
            .found
            .iter()
            .filter(|found| found.broken.contains_key(&first))
            .count()
            < MOST_ALIKE;
        if is_new {
            let path = path.display();
            state
                .news
                .push(format!("seed {seed} breaks a promise; shrinking {path}"));
        }
        drop(state);
        if is_new {
            let smallest = self.smallest(&candidate, first);
            broken = self.explained(&smallest, first).unwrap_or(broken);
            keep(&smallest, &broken)?;
        }
        let found = BrokenPlan { seed, broken, path };
        Ok(Some((candidate, findings, Some(found))))
    }

    fn smallest(&self, candidate: &CandidatePlan, promise: Guarantee) -> CandidatePlan {
        shrink(candidate, |candidate| {
            let plan = candidate
                .plan()
                .ok()
                .filter(|_| !self.progress.is_stopped());
            plan.is_some_and(|plan| violation(&plan, self.request.plant, promise).is_some())
        })
    }

    /// All promises that a plan breaks, which include `promise`. The one that `run` explains has that explanation.
    fn explained(
        &self,
        candidate: &CandidatePlan,
        promise: Guarantee,
    ) -> Option<BTreeMap<Guarantee, String>> {
        let plan = candidate
            .plan()
            .ok()
            .filter(|_| !self.progress.is_stopped())?;
        let mut broken = find(&plan, self.request.plant, DeterminismCheck::Sample).broken();
        let first = Guarantee::clearest(broken.keys().copied())
            .filter(|_| broken.contains_key(&promise))?;
        let found = explain(&plan, self.request.plant, first);
        broken.insert(
            first,
            format!("{}\n{}", found.violation, found.summary().trim_end()),
        );
        Some(broken)
    }

    fn bar(&self) -> ProgressBar {
        let (bar, template) = match self.request.time {
            Some(_) => (ProgressBar::no_length(), "fuzz · {msg}"),
            None => (
                ProgressBar::new(self.request.seeds),
                "fuzz {bar:40} {pos} of {len} seeds · {eta} left · {msg}",
            ),
        };
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }
        bar
    }

    /// Shows the progress, and returns it as text.
    fn show(&self, shown: &ProgressBar) -> String {
        let state = self.state();
        let tried = state.begun - state.running.len() as u64;
        let found = counted(state.failing, "findings");
        // A run that does not end is soon the one with the lowest seed.
        let lowest = state.running.first().copied().unwrap_or(state.next);
        let text = format!("{}, {found}, at seed {lowest}", counted(tried, "seeds"));
        shown.set_position(tried);
        shown.set_message(text.clone());
        text
    }

    /// Saves what was tried, in case the process is killed.
    fn save(&self) {
        let corpus = self.state().corpus.clone();
        // If this fails, so will the last attempt, which reports it.
        let _ = self.folder.write_corpus(&corpus);
    }

    fn state(&self) -> MutexGuard<'_, SearchState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// After this many plans that break the same promise, further ones are not made smaller.
const MOST_ALIKE: usize = 3;
const SHOWN_EVERY: Duration = Duration::from_millis(100);
const LINE_EVERY: Duration = Duration::from_secs(30);
