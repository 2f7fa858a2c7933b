//! What the programs of a run printed besides messages.

use super::RunDir;
use anyhow::Context as _;
use std::fs;
use std::path::Path;

#[doc(hidden)]
impl RunDir {
    /// Copies a log into the folder, unless it is empty.
    pub fn keep_log(&self, log: &Path) -> anyhow::Result<()> {
        let name = log.file_name().context("a log has a name")?;
        if fs::metadata(log).is_ok_and(|log| log.len() > 0) {
            fs::copy(log, self.path.join(name)).with_context(|| log.display().to_string())?;
        }
        Ok(())
    }
}
