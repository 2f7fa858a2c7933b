//! The table of a run's operations, `ops.csv`, as [`tidemark_history::history`] describes it.
//!
//! It lacks writes that were in flight at the end. A value that no row wrote is therefore taken to come from such a write.

use super::{Format, RecordingError};
use crate::recording::{Recording, Run};
use std::io::BufRead;
use tidemark_history::history::Operations;

pub(super) const FORMAT: Format = Format {
    name: "ops-csv",
    about: "the table of a run's operations: operation,purpose,kind,key,…",
    model: "register",
    looks_like: |head| head.starts_with("operation,purpose,kind,key,"),
    read,
};

fn read(input: &mut dyn BufRead) -> Result<Recording, RecordingError> {
    let mut run = Run::default();
    let mut rows = Operations::new(input)?;
    run.add_all(&mut rows)?;
    rows.whole()?;
    Ok(run.recording())
}
