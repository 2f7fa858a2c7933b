//! A plan that was run in the simulator, with what happened.

use super::Plant;
use std::sync::Arc;
use std::time::Duration;
use tidemark_harness::backend::{Progress, Run};
use tidemark_plan::plan::Plan;
use tidemark_plan::plan::cost::estimated;
use tidemark_proto::event::{Event, Milestone, Verdict};
use tidemark_proto::message::Method;
use tidemark_sim::sim::{Messages, Pace, Simulation};

pub(super) struct Trial<'a> {
    pub(super) plan: &'a Plan,
    /// All events if the trial is [thorough](Self::is_thorough), otherwise only those that checks look at.
    pub(super) events: Vec<Event>,
}

impl<'a> Trial<'a> {
    /// Runs a plan. Returns why if the run does not reach its end.
    pub(super) fn run(plan: &'a Plan, plant: Plant) -> Result<Self, String> {
        let mut changed = plan.clone();
        plant(&mut changed);
        let most = &mut changed.sim.happenings;
        let enough = (10.0 * estimated(plan)) as u64;
        *most = MOST_HAPPENINGS.max(enough).min(*most);
        let run = Run {
            plan: changed.scaled(),
            progress: Arc::new(Progress::default()),
        };
        let events = Vec::new();
        let mut trial = Self { plan, events };
        let ended = trial.simulate(&run);
        match ended {
            Ok(Milestone::Ended) => Ok(trial),
            Ok(other) => Err(format!("it ended as {other:?}")),
            Err(error) => Err(format!("{error:#}")),
        }
    }

    fn simulate(&mut self, run: &Run) -> anyhow::Result<Milestone> {
        let messages = match self.is_thorough() {
            true => Messages::All,
            false => Messages::Few {
                is_reported: is_followed,
                late: LONG,
            },
        };
        let mut simulation = Simulation::new(run, messages)?;
        let (mut pace, mut events) = (Pace::default(), Vec::new());
        loop {
            let ended = simulation.advance(&mut pace, &mut events)?;
            self.events.append(&mut events);
            if let Some(ended) = ended {
                return Ok(ended);
            }
        }
    }

    /// Whether checks that take long are made. The seed decides.
    pub(super) fn is_thorough(&self) -> bool {
        self.plan.seed.is_multiple_of(THOROUGH)
    }
}

/// Whether a check looks at an event. Most messages arrive, and most are only gossip or comparisons of hashes.
pub(super) fn is_checked(event: &Event) -> bool {
    match event {
        Event::Fate(passage) => passage.verdict == Verdict::Lost || passage.intended > LONG,
        Event::Sent { method, .. } | Event::Received { method, .. } => is_followed(*method),
        _ => true,
    }
}

fn is_followed(method: Method) -> bool {
    let is_of_log = matches!(
        method,
        Method::Append | Method::AppendReply | Method::Leader
    );
    !is_of_log && !matches!(method, Method::Gossip | Method::Sweep)
}

/// A shorter delay ends long before the middle of a quiet phase of a minute.
const LONG: Duration = Duration::from_secs(1);

/// One plan in this many is checked thoroughly.
const THOROUGH: u64 = 16;

/// Far more simulator events than a drawn plan needs. A user's plan may need more.
const MOST_HAPPENINGS: u64 = 2_000_000;
