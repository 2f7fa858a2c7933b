//! What a user requires of the lag of every replica: `lag p99 <= 500ms`.

use super::{Lag, LagTime, MeasuredServers, Replica, bounded, time};
use serde::{Deserialize, Serialize};
use std::str::FromStr;
use tidemark_stats::inequality::{Inequality, milliseconds};
use tidemark_stats::words::counted;
use tidemark_verdict::{Chances, Claim, ClaimKind, ReasonKind, Status};

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct LagGoal {
    statistic: Statistic,
    at_most_ms: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Statistic {
    P50,
    P99,
    Max,
}

impl LagGoal {
    /// Whether a goal is about the lag, and not about a figure of the probes.
    pub fn is_meant(goal: &str) -> bool {
        goal.trim_start()
            .split(|it: char| !it.is_alphabetic())
            .next()
            == Some("lag")
    }

    /// A lower bound is enough to miss the goal, but never to meet it.
    pub(crate) fn claim(self, servers: &MeasuredServers) -> Claim {
        let statement = format!("lag {} ≤ {}", self.statistic.name(), time(self.at_most_ms));
        Claim::new(statement, ClaimKind::Bound, self.judge(servers))
    }

    fn judge(self, servers: &MeasuredServers) -> Status {
        let all = || {
            servers
                .replicas
                .iter()
                .filter_map(|it| Some((it, it.lag.as_ref()?)))
        };
        let slowest = |lags: &mut dyn Iterator<Item = (&Replica, &Lag)>| {
            let times = lags.map(|(replica, lag)| (self.statistic.of(lag), &replica.server.name));
            let (time, name) = times.max_by(|one, other| one.0.ms.total_cmp(&other.0.ms))?;
            Some((time.ms, format!("{} at {name}", bounded(time))))
        };
        let is_enough = |lag: &Lag| lag.writes >= self.statistic.fewest_writes();
        // If half of the writes are late, their number hardly matters.
        let mut sure = all().filter(|(_, lag)| {
            is_enough(lag) || lag.p50.ms > self.at_most_ms && lag.writes >= FEWEST_WRITES
        });
        if let Some((_, found)) = slowest(&mut sure).filter(|(ms, _)| *ms > self.at_most_ms) {
            return Status::broken(found);
        }
        let is_known = servers.wait_ms().is_some()
            && (self.statistic != Statistic::Max
                || servers.replicas.iter().all(Replica::is_following));
        let Some((ms, found)) = slowest(&mut all()).filter(|_| is_known) else {
            let cause = servers.troubles().next().map(|(_, words)| words);
            let cause = cause.unwrap_or_else(|| "some writes could not be followed".to_owned());
            return Status::not_judged(ReasonKind::NotSettled, cause, "measure again");
        };
        if let Some((_, lag)) = all().find(|(_, lag)| !is_enough(lag)) {
            let cause = format!(
                "only {} could be followed, and it takes {}",
                counted(lag.writes, "writes"),
                self.statistic.fewest_writes()
            );
            return Status::not_judged(ReasonKind::TooUncertain, cause, "measure for longer");
        }
        match servers
            .poll_ms
            .filter(|poll_ms| ms + poll_ms > self.at_most_ms)
        {
            Some(poll_ms) => Status::not_judged(
                ReasonKind::TooUncertain,
                format!("it is {found}, but may be {} more", time(poll_ms)),
                "leave more room in the goal",
            ),
            None => Status::held(found, servers.chances()),
        }
    }
}

impl MeasuredServers {
    /// The writes whose lag was measured, by replica.
    pub(crate) fn chances(&self) -> Chances {
        let mut chances = Chances::new(0, "lag samples");
        for (replica, lag) in self
            .replicas
            .iter()
            .filter_map(|it| Some((it, it.lag.as_ref()?)))
        {
            chances.count += lag.writes;
            chances
                .nodes
                .insert(replica.server.name.clone(), lag.writes);
        }
        chances
    }
}

impl FromStr for LagGoal {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || {
            format!(
                "{text:?} is no goal for the lag; write lag p50, lag p99 or lag max, and a time, like 'lag p99 <= 500ms'"
            )
        };
        let goal = Inequality::parse(text)
            .filter(|it| it.sign.is_upper)
            .ok_or_else(wrong)?;
        let name = goal.figure.replace(|it: char| !it.is_alphanumeric(), "");
        let is_named = |it: &Statistic| name.strip_prefix("lag") == Some(it.name());
        let statistic = [Statistic::P50, Statistic::P99, Statistic::Max]
            .into_iter()
            .find(is_named);
        Ok(Self {
            statistic: statistic.ok_or_else(wrong)?,
            at_most_ms: milliseconds(goal.bound).ok_or_else(wrong)?,
        })
    }
}

impl Statistic {
    const fn name(self) -> &'static str {
        match self {
            Self::P50 => "p50",
            Self::P99 => "p99",
            Self::Max => "max",
        }
    }

    const fn of(self, lag: &Lag) -> LagTime {
        match self {
            Self::P50 => lag.p50,
            Self::P99 => lag.p99,
            Self::Max => lag.max,
        }
    }

    const fn fewest_writes(self) -> u64 {
        match self {
            Self::P99 => 100,
            Self::P50 | Self::Max => FEWEST_WRITES,
        }
    }
}

/// With fewer of the application's writes, a read-only measurement tells no lag.
pub const FEWEST_WRITES: u64 = 10;

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_verdict::{ClaimSource, Verdict};

    /// If this fails, a goal is met by a lower bound, by a few writes, or by what the pauses between polls hide.
    #[test]
    fn a_goal_is_met_only_by_a_lag_that_is_known() {
        for (goal, writes, is_lower_bound, code) in [
            ("lag p99 <= 400ms", 200, false, 0),
            ("lag_max < 200ms", 200, false, 9),
            ("lag p99 <= 200ms", 20, true, 9),
            ("lag p99 <= 400ms", 200, true, 10),
            ("lag p99 <= 400ms", 20, false, 10),
            ("lag p50 <= 400ms", 20, false, 0),
            ("lag p50 ≤ 302ms", 200, false, 10),
        ] {
            let time = LagTime {
                ms: 300.0,
                is_lower_bound,
            };
            let lag = Some(Lag {
                writes,
                p50: time,
                p99: time,
                max: time,
            });
            let replicas = vec![Replica {
                lag,
                ..Replica::default()
            }];
            let servers = MeasuredServers {
                replicas,
                poll_ms: Some(5.0),
                ..MeasuredServers::default()
            };
            let mut verdict = Verdict::default();
            verdict.judge(
                ClaimSource::Goal,
                goal.parse::<LagGoal>().unwrap().claim(&servers),
            );
            assert_eq!(verdict.outcome().exit_code(), code, "{goal}, {writes}");
        }
        for goal in [
            "lag <= 1s",
            "lag p99 >= 1s",
            "lag p99 <= 5",
            "lag p90 <= 1s",
        ] {
            assert!(
                LagGoal::is_meant(goal) && goal.parse::<LagGoal>().is_err(),
                "{goal}"
            );
        }
    }
}
