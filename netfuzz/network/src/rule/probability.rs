//! The options of rules that affect single messages at random.

use crate::selector::check_probability;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidemark_core::registry::{OptionError, Options, parse};

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ProbabilityOption {
    /// The probability that the rule affects a message, 0 to 1. Short form: the number alone, like `loss = 0.05`.
    probability: f64,
}

/// Parses the options of a rule that has only a probability, and checks that it is from 0 to 1.
pub(super) fn parse_probability(options: &Options) -> Result<f64, OptionError> {
    let ProbabilityOption { probability } = parse(options)?;
    check_probability("probability", probability)?;
    Ok(probability)
}
