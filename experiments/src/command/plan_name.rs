//! A plan on the command line: shells complete the names of built-in plans, but any file is accepted.

use clap::builder::{PossibleValue, StringValueParser, TypedValueParser};
use std::ffi::OsStr;
use tidemark_plan::builtin;

/// A parser for clap that accepts any text, but offers the built-in plans for completion.
#[derive(Clone)]
pub(super) struct PlanName;

impl TypedValueParser for PlanName {
    type Value = String;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<String, clap::Error> {
        StringValueParser::new().parse_ref(command, argument, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        let known = |(name, question)| PossibleValue::new(name).help(question);
        Some(Box::new(builtin().map(known)))
    }
}
