//! Follows heartbeats to one replica: when each was first shown, and when to stop waiting for the rest. Time is an argument.
//!
//! All heartbeats overwrite one key, one after the other, so a read that returns one shows all earlier ones too.
//!
//! Reference: the method of `pt-heartbeat`, but with the clock of one client, so that those of the servers do not matter.

use std::time::Duration;
use tidemark_report::replicas::{Lag, LagTime, ProblemKind, ReplicaProblem};
use tidemark_store::ServerStatus;

/// A heartbeat that was acknowledged.
#[derive(Clone, Copy, Debug)]
pub(super) struct Heartbeat {
    pub(super) number: u64,
    /// When it was sent, or when the application's write was seen.
    pub(super) made: Duration,
    pub(super) acknowledged: Duration,
}

#[derive(Clone, Default)]
pub(super) struct ReplicaLagTracker {
    /// What the server said last.
    pub(super) facts: ServerStatus,
    /// Whether it gets its writes from none of the listed servers.
    pub(super) is_stranger: bool,
    /// Whether the primary has changed. Writes that it had acknowledged may be lost then.
    pub(super) has_failed_over: bool,
    /// The place of the first heartbeat that it has not shown.
    next: usize,
    /// The greatest number that it has shown.
    shown: Option<u64>,
    /// Whether it has shown an older heartbeat after a newer one.
    has_gone_back: bool,
    /// When the last read began that it answered.
    read: Duration,
    /// The shortest time that it has taken to tell its position.
    fastest_answer: Option<Duration>,
    /// Whether a read has failed since.
    has_failed: bool,
    /// When it last showed a new heartbeat.
    advanced: Duration,
    /// When it last said that it had applied any write.
    moved: Duration,
    /// The lag of each heartbeat up to `next`; `None` if it is not known.
    times: Vec<Option<LagTime>>,
    /// Samples of the store's own figure.
    pub(super) own: Vec<f64>,
}

/// How long to wait for a replica after the last heartbeat.
#[derive(Clone, Copy, Debug)]
pub(super) struct WaitLimit {
    pub(super) at_most: Duration,
    /// Whether the user has asked for this time. Then it also applies to a replica that seems to stand still.
    pub(super) is_asked_for: bool,
}

impl ReplicaLagTracker {
    /// Begins with the heartbeat after these.
    pub(super) fn new(facts: ServerStatus, beats: &[Heartbeat]) -> Self {
        Self {
            facts,
            next: beats.len(),
            ..Self::default()
        }
    }

    /// The oldest heartbeat that it has not shown.
    pub(super) fn awaited(&self, beats: &[Heartbeat]) -> Option<Heartbeat> {
        beats.get(self.next).copied()
    }

    pub(super) fn has_answered_since(&self, time: Duration) -> bool {
        self.read >= time
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Notes that a read that began at this time has found this heartbeat. `answered` is as in [`tidemark_store::HeartbeatRead`].
    pub(super) fn on_read(
        &mut self,
        beats: &[Heartbeat],
        number: Option<u64>,
        began: Duration,
        answered: Option<Duration>,
    ) {
        let shown_at = answered.map_or(began, |answered| self.time_of_answer(began, answered));
        while let Some(beat) = self
            .awaited(beats)
            .filter(|beat| Some(beat.number) <= number)
        {
            let [at_least, at_most] =
                [self.read, shown_at].map(|at| at.saturating_sub(beat.acknowledged));
            if self.has_failed
                && at_most.saturating_sub(at_least) > (at_most / 10).max(CLOSE_ENOUGH)
            {
                self.give_up(beat);
                continue;
            }
            let is_at_once = at_least.is_zero() && at_most < CLOSE_ENOUGH;
            self.times.push(Some(time(
                if is_at_once { Duration::ZERO } else { at_most },
                false,
            )));
            self.next += 1;
        }
        self.has_gone_back |= number < self.shown;
        if number > self.shown {
            (self.shown, self.advanced) = (number, began);
        }
        (self.read, self.has_failed) = (began, false);
    }

    /// About when the server made an answer. The usual round trip is no lag, but a longer one may be spent waiting for a frozen server.
    fn time_of_answer(&mut self, began: Duration, answered: Duration) -> Duration {
        let round_trip = answered.saturating_sub(began);
        let usual = self.fastest_answer.unwrap_or_default();
        self.fastest_answer = Some(self.fastest_answer.unwrap_or(round_trip).min(round_trip));
        began + round_trip.saturating_sub(usual + CLOSE_ENOUGH)
    }

    pub(super) fn failed(&mut self) {
        self.has_failed = true;
    }

    /// Notes what the server has said of itself, and the store's own figure for its lag.
    pub(super) fn on_status(&mut self, facts: ServerStatus, own: Option<f64>, now: Duration) {
        if facts.position != self.facts.position {
            self.moved = now;
        }
        // Before the first heartbeat, a figure may count from the last write of an idle primary.
        self.own
            .extend(own.filter(|_| self.shown.is_some() || facts.lag.is_none()));
        self.facts = facts;
    }

    /// Why it is no use to wait any longer for the heartbeats that it has not shown.
    pub(super) fn trouble(
        &self,
        beats: &[Heartbeat],
        now: Duration,
        patience: WaitLimit,
    ) -> Option<ReplicaProblem> {
        let trouble = |kind, words: String| Some(ReplicaProblem { kind, words });
        if self.has_gone_back && self.facts.is_anonymous() {
            let words = "showed an older write after a newer one, so several servers seem to answer there, which this user cannot tell apart";
            return trouble(ProblemKind::Ambiguous, words.to_owned());
        }
        let age = now.saturating_sub(self.awaited(beats)?.acknowledged);
        let waited = now.saturating_sub(beats.last()?.acknowledged);
        let overdue = age.saturating_sub(self.facts.delay);
        let silent = now.saturating_sub(self.read);
        if silent > SILENT_FOR {
            let words = format!("has answered no read in the last {} s", silent.as_secs());
            return trouble(ProblemKind::Unreachable, words);
        }
        if let Some(why) = self
            .facts
            .stopped
            .as_ref()
            .filter(|_| age > SAID_TO_BE_STOPPED_FOR)
        {
            return trouble(ProblemKind::StandsStill, format!("stands still: {why}"));
        }
        if self.has_failed_over && overdue.min(now.saturating_sub(self.advanced)) > SILENT_FOR {
            let words = "has not shown the last writes before a failover, which may have lost them";
            return trouble(ProblemKind::FailedOver, words.to_owned());
        }
        let is_over = waited >= patience.at_most;
        let is_long = |time, limit| is_over || time > limit && !patience.is_asked_for;
        if self.is_stranger && self.shown.is_none() && is_long(overdue, STRANGER_FOR) {
            return trouble(
                ProblemKind::Foreign,
                format!("showed no write, and {}", self.facts.foreign()),
            );
        }
        // A replica that says that it is up to date is not on its way to the heartbeat, whatever it applies.
        let is_on_its_way = self.facts.lag.is_none_or(|lag| lag > age / 2);
        let active = if is_on_its_way {
            self.advanced.max(self.moved)
        } else {
            self.advanced
        };
        let still = overdue.min(now.saturating_sub(active));
        if self.facts.position.is_some()
            && still > SAID_TO_BE_STOPPED_FOR
            && is_long(still, STILL_FOR)
        {
            // Its status is asked for only once a second, so its last move may be that of the last heartbeat.
            let unmoved = still.min(now.saturating_sub(self.moved));
            let words = match unmoved < still / 2 {
                true => "applies other writes, but not those that were followed; it may filter them, or follow another primary".to_owned(),
                false => format!("stands still: it has applied nothing in the last {} s", unmoved.as_secs()),
            };
            return trouble(ProblemKind::StandsStill, words);
        }
        let words = format!(
            "has not shown a write of {} s ago; --wait sets how long to wait for that",
            age.as_secs()
        );
        trouble(ProblemKind::Behind, words).filter(|_| is_over)
    }

    /// What keeps it from applying the next write. The application may have stopped writing for that very reason.
    pub(super) fn outage(&self) -> Option<ReplicaProblem> {
        let (kind, words) = match &self.facts.stopped {
            Some(why) => (ProblemKind::StandsStill, format!("stands still: {why}")),
            None if self.has_failed => (
                ProblemKind::Unreachable,
                "did not answer the last read".to_owned(),
            ),
            None => return None,
        };
        Some(ReplicaProblem { kind, words })
    }

    /// Returns the lag of these heartbeats, and of how many it is not known. Those that were not shown give lower bounds.
    pub(super) fn end(mut self, beats: &[Heartbeat]) -> (Option<Lag>, u64) {
        if self.has_failed_over {
            self.read = Duration::ZERO;
        }
        while let Some(beat) = self.awaited(beats) {
            self.give_up(beat);
        }
        let later = self.next - beats.len();
        self.times.truncate(self.times.len().saturating_sub(later));
        let latest = self.times.iter().rev().take(beats.len());
        let mut times: Vec<LagTime> = latest.flatten().copied().collect();
        times.sort_by(|one, other| one.ms.total_cmp(&other.ms));
        let quantile = |share: f64| {
            let rank = (share * times.len() as f64).ceil() as usize;
            let index = rank.clamp(1, times.len()) - 1;
            LagTime {
                ms: times[index].ms,
                // Any of those may belong further up.
                is_lower_bound: times[..=index].iter().any(|time| time.is_lower_bound),
            }
        };
        let lag = (!times.is_empty()).then(|| Lag {
            writes: times.len() as u64,
            p50: quantile(0.5),
            p99: quantile(0.99),
            max: quantile(1.0),
        });
        (lag, (self.times.len() - times.len()) as u64)
    }

    fn give_up(&mut self, beat: Heartbeat) {
        let at_least = self.read.checked_sub(beat.acknowledged);
        self.times.push(at_least.map(|it| time(it, true)));
        self.next += 1;
    }
}

/// How long to wait between two reads for a heartbeat of this age. It bounds the error of the lag, and the load.
pub(super) fn pause(age: Duration) -> Duration {
    match age < AT_ONCE {
        true => Duration::ZERO,
        false => (age / 25).min(LONGEST_PAUSE),
    }
}

fn time(time: Duration, is_lower_bound: bool) -> LagTime {
    let ms = time.as_micros() as f64 / 1e3;
    LagTime { ms, is_lower_bound }
}

/// Timers are too coarse for a shorter pause.
const AT_ONCE: Duration = Duration::from_millis(1);
/// A write that the first read returns within this time has no lag.
const CLOSE_ENOUGH: Duration = Duration::from_millis(5);
const LONGEST_PAUSE: Duration = Duration::from_millis(100);
pub(super) const SILENT_FOR: Duration = Duration::from_secs(5);
const SAID_TO_BE_STOPPED_FOR: Duration = Duration::from_secs(2);
const STRANGER_FOR: Duration = Duration::from_secs(10);
const STILL_FOR: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Ten a second, from 1 s to 21 s.
    fn beats() -> Vec<Heartbeat> {
        let beat = |number| Heartbeat {
            number,
            made: ms(900 + 100 * number),
            acknowledged: ms(900 + 100 * number),
        };
        (1..=200).map(beat).collect()
    }

    /// Reads as the measurement does, until all is shown or there is trouble. `replica` answers a read, or fails.
    fn follow(
        facts: ServerStatus,
        replica: impl Fn(Duration) -> Result<Option<u64>, ()>,
    ) -> (Option<Lag>, u64, Option<ReplicaProblem>) {
        let (beats, mut now) = (beats(), Duration::ZERO);
        let mut trail = ReplicaLagTracker::new(facts, &[]);
        let patience = WaitLimit {
            at_most: ms(600_000),
            is_asked_for: false,
        };
        let mut trouble = None;
        while let (Some(beat), None) = (trail.awaited(&beats), &trouble) {
            now = now.max(beat.acknowledged);
            match replica(now) {
                Ok(number) => trail.on_read(&beats, number, now, None),
                Err(()) => trail.failed(),
            }
            now += Duration::from_micros(100);
            now += (trail.awaited(&beats))
                .map_or(ms(0), |it| pause(now.saturating_sub(it.acknowledged)));
            trouble = trail
                .trouble(&beats, now, patience)
                .filter(|_| now > ms(21_000));
        }
        let trouble = trouble.or_else(|| trail.trouble(&beats, now, patience));
        let (lag, unjudged) = trail.end(&beats);
        (lag, unjudged, trouble)
    }

    /// What the primary had at a time.
    fn newest(at: Duration) -> Option<u64> {
        (at.as_millis() as u64)
            .checked_sub(900)
            .map(|since| since / 100)
    }

    #[test]
    fn a_lag_of_microseconds_or_minutes_is_found_within_5_percent() {
        for lag_us in [0, 400, 20_000, 300_000, 8_000_000, 180_000_000] {
            let truth = Duration::from_micros(lag_us);
            let (lag, unjudged, trouble) = follow(ServerStatus::default(), |now| {
                Ok(now.checked_sub(truth).and_then(newest))
            });
            let lag = lag.unwrap();
            assert_eq!((lag.writes, unjudged, trouble), (200, 0, None));
            for LagTime { ms, is_lower_bound } in [lag.p50, lag.p99, lag.max] {
                let truth = lag_us as f64 / 1e3;
                assert!(
                    (truth..=truth * 1.05 + 0.1).contains(&ms) && !is_lower_bound,
                    "{lag:?}"
                );
            }
        }
    }

    /// If this fails, a frozen replica has no lag, or the round trip to a distant one counts as lag.
    #[test]
    fn a_slow_answer_counts_from_when_it_was_made() {
        let beats = &beats()[..16];
        let mut trail = ReplicaLagTracker::default();
        let round_trip = ms(80);
        trail.on_read(beats, None, ms(500), Some(ms(500) + round_trip));
        trail.on_read(beats, Some(1), ms(1_000), Some(ms(1_000) + round_trip));
        assert_eq!(trail.clone().end(&beats[..1]).0.unwrap().max.ms, 0.0);

        // The replica freezes with a question open, and answers it 1.5 s later with all writes of that time.
        trail.on_read(beats, Some(16), ms(1_100), Some(ms(2_600) + round_trip));
        let lag = trail.end(beats).0.unwrap();
        assert_eq!([lag.p50.ms, lag.max.ms], [695.0, 1_495.0]);
    }

    /// If this fails, a replica whose link is silent is said to filter writes, or the reverse.
    #[test]
    fn only_a_position_that_keeps_moving_shows_a_filter() {
        for (moved, words) in [(2_900, "stands still"), (29_500, "applies other writes")] {
            let (beats, mut trail) = (beats(), ReplicaLagTracker::default());
            let facts = ServerStatus {
                position: Some("7".to_owned()),
                lag: Some(ms(0)),
                ..ServerStatus::default()
            };
            trail.on_read(&beats, Some(11), ms(2_000), None);
            trail.on_status(facts, None, ms(moved));
            trail.on_read(&beats, Some(11), ms(30_000), None);
            let patience = WaitLimit {
                at_most: ms(4_000),
                is_asked_for: true,
            };
            let trouble = trail.trouble(&beats, ms(30_000), patience).unwrap();
            assert!(trouble.words.starts_with(words), "{trouble:?}");
        }
    }

    /// If this fails, an outage of the reads is taken for lag.
    #[test]
    fn writes_that_no_read_could_follow_are_not_judged() {
        let is_down = |now| (ms(5_050)..ms(9_050)).contains(&now);
        let (lag, unjudged, trouble) = follow(ServerStatus::default(), |now| {
            if is_down(now) {
                Err(())
            } else {
                Ok(newest(now))
            }
        });
        // Those of the outage, and the one during the pause after it.
        assert_eq!((lag.unwrap().max.ms, unjudged, trouble), (0.0, 41, None));
    }

    /// If this fails, a replica that gets no writes hides beside a sound one, behind a balancer.
    #[test]
    fn a_heartbeat_that_goes_back_shows_a_balancer() {
        let is_other = |now: Duration| now.as_secs() == 5;
        let (_, _, trouble) = follow(ServerStatus::default(), |now| {
            Ok(newest(now).filter(|_| !is_other(now)))
        });
        assert_eq!(trouble.unwrap().kind, ProblemKind::Ambiguous);
    }

    /// If this fails, the writes that a replica has not shown are left out, and it looks fine.
    #[test]
    fn a_replica_that_stops_has_only_lower_bounds() {
        let facts = |delay| ServerStatus {
            position: Some("7".to_owned()),
            delay,
            ..ServerStatus::default()
        };
        let (lag, _, trouble) = follow(facts(ms(0)), |now| Ok(newest(now.min(ms(15_000)))));
        let (lag, trouble) = (lag.unwrap(), trouble.unwrap());
        assert!(
            !lag.p50.is_lower_bound && lag.p99.is_lower_bound && lag.p99.ms > 59_000.0,
            "{lag:?}"
        );
        assert_eq!(trouble.kind, ProblemKind::StandsStill);
        let delayed = |now: Duration| Ok(now.checked_sub(ms(180_000)).and_then(newest));
        assert_eq!(follow(facts(ms(180_000)), delayed).2, None);
    }
}
