//! The folder of `tidemark fuzz`: what it remembers between two calls, and the plans that it found.

use super::Folder;
use crate::fuzz::Corpus;
use anyhow::Context as _;
use std::fs;
use std::path::{Path, PathBuf};

impl Folder {
    /// Opens or creates the folder `results/fuzz/<name>`.
    pub(crate) fn of_fuzz(out: &Path, name: &str) -> anyhow::Result<Self> {
        let path = out.join("fuzz").join(name);
        fs::create_dir_all(&path).with_context(|| path.display().to_string())?;
        Ok(Self::at(path))
    }

    /// Reads what earlier calls have tried; empty if there were none.
    pub(crate) fn corpus(&self) -> anyhow::Result<Corpus> {
        match self.path.join(CORPUS).exists() {
            true => self.read_json(CORPUS),
            false => Ok(Corpus::default()),
        }
    }

    pub(crate) fn write_corpus(&self, corpus: &Corpus) -> anyhow::Result<()> {
        // Renamed when it is complete, so that a call that is killed does not leave half of it.
        self.write_json(NEW, corpus)?;
        let path = self.path.join(CORPUS);
        fs::rename(self.path.join(NEW), &path).with_context(|| path.display().to_string())
    }

    /// Writes the plan that a seed found, and returns its path.
    pub(crate) fn write_found(&self, seed: u64, text: &str) -> anyhow::Result<PathBuf> {
        let name = format!("{seed}.toml");
        self.write(&name, text)?;
        Ok(self.path.join(name))
    }
}

const CORPUS: &str = "corpus.json";
const NEW: &str = "corpus.json.new";
