//! `tidemark list`.

use crate::list::text;
use std::process::ExitCode;
use tidemark_support::terminal::print;

pub(super) fn execute() -> anyhow::Result<ExitCode> {
    print(&text())?;
    Ok(ExitCode::SUCCESS)
}
