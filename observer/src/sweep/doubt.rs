//! The doubt that travels with a figure whose runs lack observations.

use crate::estimate::Estimate;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;
use tidemark_stats::words::{SPACE, milliseconds};

/// Why the true value of a figure may be far from the measured one.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Doubt {
    #[serde(rename = "doubt")]
    pub bias: Bias,
    /// The value with the losses that reads have proved, and that the figure does not count. `None` without such losses.
    pub at_least: Option<f64>,
    /// How far the true value may be from the measured one, in the figure's unit. It may be infinite.
    #[serde(skip)]
    pub reach: f64,
    /// Why observations are missing, as a clause in lower case.
    pub cause: String,
    /// The value with the operations that timed out. `None` unless the figure is a percentile of a latency, and they settle its value.
    #[serde(skip)]
    pub with_timeouts: Option<LatencyWithTimeouts>,
}

/// A percentile of a latency among all operations, of which those that timed out count as the slowest. Goals are judged by it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LatencyWithTimeouts {
    Milliseconds(f64),
    /// So many operations timed out that the percentile is one of them.
    Timeout,
}

impl fmt::Display for LatencyWithTimeouts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Milliseconds(ms) => f.write_str(&milliseconds(*ms)),
            Self::Timeout => f.write_str("timeout"),
        }
    }
}

/// How a measured value may be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Bias {
    TooLow,
    TooHigh,
    EitherWay,
}

/// The doubts of a run or a cell, by the name of the figure.
pub type Doubts = BTreeMap<String, Doubt>;

/// Figures and their doubts, for one JSON object.
#[derive(Serialize)]
pub struct WithDoubts<'a, F, D> {
    #[serde(flatten)]
    figures: &'a F,
    doubts: &'a D,
}

impl<'a, F, D> WithDoubts<'a, F, D> {
    /// The object has the fields of `figures`, and then `doubts`.
    pub const fn new(figures: &'a F, doubts: &'a D) -> Self {
        Self { figures, doubts }
    }
}

impl Doubt {
    /// The number to compare in place of the `measured` one. It is infinite for a latency that is a timeout.
    #[must_use]
    pub fn judged(&self, measured: f64) -> f64 {
        match self.with_timeouts {
            Some(LatencyWithTimeouts::Timeout) => f64::INFINITY,
            Some(LatencyWithTimeouts::Milliseconds(ms)) => ms,
            None => self.at_least.unwrap_or(measured),
        }
    }

    /// The estimate to show in place of the `measured` one.
    #[must_use]
    pub fn shown(&self, measured: &Estimate) -> Estimate {
        let mut shown = measured.clone();
        if self.at_least.is_some() {
            (shown.value, shown.low, shown.high) = (self.at_least, None, None);
        }
        shown
    }
}

impl Bias {
    pub const ALL: [Self; 3] = [Self::TooLow, Self::TooHigh, Self::EitherWay];

    /// What a value with this sign is.
    #[must_use]
    pub const fn meaning(self) -> &'static str {
        match self {
            Self::TooLow => "a lower bound",
            Self::TooHigh => "an upper bound",
            Self::EitherWay => "a value that may be too low or too high",
        }
    }

    /// The name in a CSV file.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::TooLow => "too-low",
            Self::TooHigh => "too-high",
            Self::EitherWay => "either-way",
        }
    }

    /// The sign that stands before the value.
    #[must_use]
    pub const fn sign(self) -> &'static str {
        match self {
            Self::TooLow => "≥",
            Self::TooHigh => "≤",
            Self::EitherWay => "≈",
        }
    }
}

/// Puts the sign of a doubt, if there is one, before a formatted `value`.
#[must_use]
pub fn with_sign(doubt: Option<&Doubt>, value: String) -> String {
    match doubt {
        Some(doubt) => format!("{}{SPACE}{value}", doubt.bias.sign()),
        None => value,
    }
}

/// Like [`with_sign`], but a latency whose value with the timeouts is known gets that value, and needs no sign.
#[must_use]
pub fn as_judged(doubt: Option<&Doubt>, value: String) -> String {
    match doubt.and_then(|doubt| doubt.with_timeouts) {
        Some(latency) => latency.to_string(),
        None => with_sign(doubt, value),
    }
}
