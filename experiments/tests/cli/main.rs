//! Tests of the command line, of plans as text, of the manual, of the source tree and of its builds.

mod addresses;
mod as_typed;
mod builds;
mod check;
mod docs;
mod evidence;
mod exit_codes;
mod figure_names;
mod odd_input;
mod plans;
mod remedies;
mod strategies;
mod tidy;
mod verdicts;
mod wrong_plans;
