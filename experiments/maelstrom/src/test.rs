//! `tidemark test -w`: runs a workload on each program with each seed, judges the runs, and prints the results.

use crate::goal::Goal;
use crate::report::{PAGE, Tested, comparison, facts};
use crate::settings::Settings;
use crate::tail::Tail;
pub use crate::verdict::Grade;
use crate::verdict::Verdict;
use crate::workload::Entry;
use crate::world::World;
use anyhow::{Context as _, anyhow};
use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use tidemark_harness::backend::Progress;
use tidemark_real::programs::{Command, Time};
use tidemark_results::record::fresh_folder;
use tidemark_stats::words::counted;
use tidemark_support::exit::{Class, Classed as _};
use tidemark_support::terminal::{escaped, print};

pub struct Test<'a> {
    pub workload: &'static Entry,
    /// The command of each program to test.
    pub commands: Vec<Vec<String>>,
    pub settings: Settings,
    /// They replace the seed of the settings in turn, until a program does not pass.
    pub seeds: RangeInclusive<u64>,
    /// `None` for virtual time if a program speaks lockstep.
    pub time: Option<Time>,
    pub goals: Vec<Goal>,
    pub out: PathBuf,
    /// Whether to print the results as JSON.
    pub json: bool,
    /// Whether to print what the nodes log.
    pub shows_logs: bool,
    /// The command line that runs one program with one seed.
    pub replay: &'a dyn Fn(&str, u64) -> String,
}

impl Test<'_> {
    /// Returns the worst grade.
    pub fn run(&self, progress: &Progress) -> anyhow::Result<Grade> {
        let say = |text: &str| {
            if self.json {
                Ok(())
            } else {
                print(&escaped(text))
            }
        };
        let commands = self.commands.iter().map(|words| Command::find(words));
        let commands = commands.collect::<anyhow::Result<Vec<_>>>()?;
        let is_single = commands.len() == 1 && self.seeds.start() == self.seeds.end();
        say(&format!(
            "{}\n\n",
            facts(self.workload.name, &self.settings)
        ))?;
        let (mut all, mut errors) = (Vec::new(), Vec::new());
        for (words, command) in self.commands.iter().zip(&commands) {
            let mut time = self.time;
            for seed in self.seeds.clone() {
                let tested = match self.once((words, command), seed, &mut time, progress) {
                    Err(error) if Class::of(&error) == Class::Process && !is_single => {
                        errors.push(format!("{} · seed {seed}: {error:#}", words.join(" ")));
                        break;
                    }
                    tested => tested?,
                };
                let grade = tested.verdict.grade;
                say(&match grade {
                    _ if is_single => tested.text(),
                    Grade::Pass => tested.outcome(),
                    Grade::Unknown | Grade::Fail => tested.text() + "\n",
                })?;
                all.push(tested);
                if grade != Grade::Pass {
                    break;
                }
            }
        }
        if self.json {
            print(&(serde_json::to_string_pretty(&all)? + "\n"))?;
        } else if all.len() + errors.len() > 1 && !all.is_empty() {
            say(&format!(
                "\n{}\nreports  {}\n",
                comparison(&all),
                self.parent().display()
            ))?;
        }
        if !errors.is_empty() {
            return Err(anyhow!(errors.join("\n\n"))).class(Class::Process);
        }
        Ok(all
            .iter()
            .map(|it| it.verdict.grade)
            .fold(Grade::Pass, Grade::max))
    }

    /// Runs one program with one seed. If `time` is open, it begins in real time, and again in virtual time if the program can.
    fn once(
        &self,
        (words, command): (&[String], &Command),
        seed: u64,
        time: &mut Option<Time>,
        progress: &Progress,
    ) -> anyhow::Result<Tested> {
        let settings = Settings {
            seed,
            ..self.settings.clone()
        };
        let folder = fresh_folder(&self.parent(), seed).class(Class::File)?;
        let mut world = World::start(
            (self.workload, &settings),
            command,
            time.unwrap_or(Time::Real),
            &folder,
        )
        .class(Class::Process)?;
        let mut tail = Tail::new(
            &folder,
            if self.shows_logs {
                &settings.nodes
            } else {
                &[]
            },
        );
        let ran = loop {
            tail.follow();
            match world.step(progress) {
                Ok(true) if time.is_none() && world.has_lockstep => {
                    drop(world);
                    fs::remove_dir_all(&folder).class(Class::File)?;
                    *time = Some(Time::Virtual);
                    return self.once((words, command), seed, time, progress);
                }
                Ok(true) => {}
                ended => break ended,
            }
        };
        let ended = world.end();
        tail.follow();
        ran.class(Class::Process)
            .map_err(|error| with_logs(error, &folder))?;
        let mut tested = Tested {
            format: FORMAT,
            program: words.join(" "),
            workload: self.workload.name,
            about: self.workload.about,
            seed,
            backend: if *time == Some(Time::Virtual) {
                "sim"
            } else {
                "real"
            },
            verdict: Verdict::of(&ended.class(Class::File)?, &settings, &self.goals, &folder)?,
            replay: (self.replay)(&words[0], seed),
            folder,
        };
        let may_be_late = tested.verdict.may_be_slow && *time != Some(Time::Virtual);
        tested
            .verdict
            .notes
            .extend(overload().filter(|_| may_be_late));
        for (name, text) in [
            (PAGE, tested.page(&settings)),
            (
                "results.json",
                serde_json::to_string_pretty(&tested)? + "\n",
            ),
        ] {
            let path = tested.folder.join(name);
            fs::write(&path, text)
                .with_context(|| path.display().to_string())
                .class(Class::File)?;
        }
        Ok(tested)
    }

    fn parent(&self) -> PathBuf {
        self.out.join(format!("test-{}", self.workload.name))
    }
}

/// Says so if processes have lately had to wait for a core.
fn overload() -> Option<String> {
    let load: f64 = fs::read_to_string("/proc/loadavg")
        .ok()?
        .split(' ')
        .next()?
        .parse()
        .ok()?;
    let cores = std::thread::available_parallelism().ok()?.get();
    (load > 2.0 * cores as f64).then(|| {
        format!("This machine was busy, with a load of {load:.0} on {}. Nodes that are only slow miss values and answers; try a lower --rate or a longer --recovery.", counted(cores as u64, "cores"))
    })
}

/// Adds to an error where the messages and the logs of the nodes are.
#[must_use]
pub fn with_logs(error: anyhow::Error, folder: &Path) -> anyhow::Error {
    match Class::of(&error) {
        Class::Interrupted => error,
        class => {
            let error = anyhow!(
                "{error:#}\nThe messages and the logs of the nodes are in {}",
                folder.display()
            );
            Err::<(), _>(error)
                .class(class)
                .expect_err("it is an error")
        }
    }
}

/// Of `results.json`.
const FORMAT: u32 = 1;
