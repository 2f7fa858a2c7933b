//! A rule with its selector, and the period in which it is in force.

use crate::rule::{ActivePeriod, DrawScope, ENTRIES, Rule, RuleContext};
use crate::schedule::names::interned;
use crate::selector::{LinkSelector, Selector};
use crate::site::described;
use crate::spec::{NetworkSpec, PlanSection, RuleSpec};
use std::borrow::Cow;
use tidemark_core::event::Direction;
use tidemark_core::registry::{OptionError, find};
use tidemark_core::span::Span;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(crate) struct ScheduledRule {
    pub(super) name: Cow<'static, str>,
    pub(super) part: PlanSection,
    pub(super) kind: &'static str,
    pub(super) selector: Selector,
    /// The selector's links in words.
    pub(super) links: String,
    pub(super) period: ActivePeriod,
    pub(super) rule: Box<dyn Rule>,
}

impl ScheduledRule {
    pub(super) fn new(
        name: String,
        part: PlanSection,
        spec: &RuleSpec,
        all: &NetworkSpec,
        seed: u64,
    ) -> Result<Self, OptionError> {
        let scale = |time| Span(time).scaled(all.time_scale).0;
        let period = match (part, spec.period) {
            (PlanSection::Network, None) => ActivePeriod::ALWAYS,
            (PlanSection::Fault, Some(period)) => ActivePeriod {
                from: scale(period.from),
                until: scale(period.until),
            },
            (PlanSection::Network, Some(_)) => {
                let reason = "the base network is always in force; what comes and goes is a fault";
                return Err(OptionError::of("at", reason));
            }
            (PlanSection::Fault, None) => {
                return Err(OptionError::new("at is missing; say when the fault begins"));
            }
        };
        spec.selector.check(&all.participants)?;
        if spec.selector.first.is_some() && !period.from.is_zero() {
            let reason = "first counts from the start of the run, but the fault begins later; use every or probability";
            return Err(OptionError::of("first", reason));
        }
        let entry = find("rule", ENTRIES, &spec.kind)
            .map_err(|error| OptionError::new(error.to_string()))?;
        let setting = RuleContext {
            spec: all,
            seed: xxh3_64_with_seed(name.as_bytes(), seed),
        };
        let within = |error: OptionError| OptionError {
            option: Some(match error.option {
                Some(option) => format!("{}.{option}", spec.kind),
                None => spec.kind.clone(),
            }),
            reason: error.reason,
        };
        let rule = (entry.build.rule)(&spec.options, setting).map_err(within)?;
        if let (Some(Direction::Response), Some(why)) =
            (spec.selector.direction, rule.spares_responses())
        {
            let reason = format!(
                "direction is \"response\", but {} affects only requests, because {why}; leave it out",
                spec.kind
            );
            return Err(OptionError::of("direction", reason));
        }
        if part == PlanSection::Fault && rule.tcp().is_some() {
            let reason = "tcp says how links behave in the whole run, and is no fault; move it to [[network]]";
            return Err(OptionError::of(&spec.kind, reason));
        }
        if rule.covers() == DrawScope::RoundTrips {
            spec.selector.check_replies()?;
        }
        if part == PlanSection::Fault
            && !spec.selector.concerns_any(rule.as_ref(), &all.participants)
        {
            let reason = format!("{} matches no link, so nothing would happen", spec.kind);
            return Err(OptionError::of(&spec.kind, reason));
        }
        Ok(Self {
            name: interned(name),
            part,
            kind: entry.name,
            selector: spec.selector.clone(),
            links: match &spec.selector.links {
                LinkSelector::Listed(links) if part == PlanSection::Fault => described(links, all),
                links => links.to_string(),
            },
            period,
            rule,
        })
    }

    /// Like `about`, with everything that narrows the rule.
    pub(super) fn summary(&self) -> String {
        let Selector {
            links,
            methods,
            direction,
            probability,
            every,
            first,
        } = &self.selector;
        let scope = [
            methods.as_ref().map(|methods| methods.join(", ")),
            direction.map(|it| format!("{it:?}s").to_lowercase()),
            probability.map(|share| format!("with probability {share}")),
            every.map(|n| format!("1 in {n}")),
            first.map(|n| format!("the first {n}")),
        ];
        let place = match links {
            LinkSelector::All => String::new(),
            LinkSelector::Peers => " between nodes".to_owned(),
            LinkSelector::Clients => " on client links".to_owned(),
            LinkSelector::Listed(_) => format!(" on {}", self.links),
        };
        let subject = if matches!(self.kind, "latency" | "loss") {
            "messages "
        } else {
            ""
        };
        let effect = format!("{subject}{}{place}", self.rule.about());
        match &scope.into_iter().flatten().collect::<Vec<_>>()[..] {
            [] => effect,
            scope => format!("{effect} ({})", scope.join(", ")),
        }
    }

    pub(super) fn about(&self) -> String {
        match &self.selector.links {
            LinkSelector::All => self.rule.about(),
            LinkSelector::Peers | LinkSelector::Clients | LinkSelector::Listed(_) => {
                format!("{} ({})", self.rule.about(), self.links)
            }
        }
    }
}
