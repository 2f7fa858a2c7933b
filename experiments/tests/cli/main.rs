//! Tests of the command line, of plans as text, of the manual and of the source tree.

mod addresses;
mod as_typed;
mod check;
mod docs;
mod evidence;
mod exit_codes;
mod odd_input;
mod plans;
mod strategies;
mod tidy;
mod verdicts;
mod wrong_plans;
