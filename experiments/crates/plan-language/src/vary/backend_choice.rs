//! The plan's key `backend`: the back-ends that carry the plan out, and whether it is also predicted.

use crate::backends::{backends, names};
use crate::draft::UnresolvedPlan;
use crate::errors::suggested;
use crate::keys::{BACKEND, CELLS, KIND, slug};
use crate::source::layers::Layers;
use tidemark_console::diagnostic::error::{PlanError, PlanErrors};
use tidemark_console::diagnostic::path::Path;
use tidemark_metrics::sweep::overlay::PREDICT;
use toml::{Table, Value as Toml};

/// One entry of the plan's setting `backend`: a back-end that runs the plan or the model that predicts it, and the cells that it is used
/// for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackendChoice {
    /// The back-end's name, or `predict`.
    pub name: &'static str,
    /// The slugs (names in file paths) of the cells that this back-end runs; `None` for all cells.
    cells: Option<Vec<String>>,
}

impl BackendChoice {
    /// The back-end with this name, set to run every cell; `None` if the name is unknown.
    #[must_use]
    pub fn whole(name: &str) -> Option<Self> {
        let name = names().find(|known| *known == name)?;
        Some(Self { name, cells: None })
    }

    /// True if this is the prediction, which computes figures from a model and runs nothing.
    #[must_use]
    pub fn predicts(&self) -> bool {
        self.name == PREDICT
    }

    /// True if this back-end runs the cell with this slug. `cell` is `None` for a plan that varies nothing.
    #[must_use]
    pub fn is_for(&self, cell: Option<&str>) -> bool {
        let lists_cell = |cells: &Vec<String>| cells.iter().any(|slug| Some(slug.as_str()) == cell);
        self.cells.as_ref().is_none_or(lists_cell)
    }

    /// This entry as a plan writes it: a name, or a table with `kind` and `cells`.
    pub(crate) fn to_toml(&self) -> Toml {
        let Some(cells) = &self.cells else {
            return self.name.into();
        };
        let cells = cells.iter().map(|cell| cell.as_str().into());
        let keys = [
            (KIND.to_owned(), self.name.into()),
            (CELLS.to_owned(), Toml::Array(cells.collect())),
        ];
        Toml::Table(keys.into_iter().collect())
    }

    /// Parses one entry of the key `backend`: a name, or a table with `kind` and `cells`.
    fn read(path: &Path, value: &Toml) -> Result<Self, PlanError> {
        let (name_path, name, cells) = match value {
            Toml::Table(table) => {
                if let Some(key) = table.keys().find(|key| !KEYS.contains(&key.as_str())) {
                    let reason = format!(
                        "unknown key {}; {path} takes: {}",
                        path.key(key),
                        KEYS.join(", ")
                    );
                    return Err(PlanError::new(path.key(key), reason).of_key());
                }
                let Some(kind) = table.get(KIND) else {
                    let reason = format!(
                        "{path} has no kind; choose one of: {}",
                        choices().join(", ")
                    );
                    return Err(PlanError::new(path.clone(), reason));
                };
                (path.key(KIND), kind, read_cells(path, table)?)
            }
            name => (path.clone(), name, None),
        };
        let known = name.as_str().and_then(Self::whole);
        let Some(known) = known else {
            let reason = format!(
                "{name_path} is {name}, but must be one of: {}",
                choices().join(", ")
            );
            return Err(PlanError::new(name_path, reason));
        };
        Ok(Self { cells, ..known })
    }
}

impl UnresolvedPlan {
    /// The back-ends in the plan's key `backend`; empty if the key is absent.
    pub fn backends(&self) -> Result<Vec<BackendChoice>, PlanErrors> {
        read(&self.whole).map_err(|error| self.whole.locate(vec![error]))
    }
}

/// Checks that every cell named in `backend` exists. `cells` has the slugs of the plan's cells, and is empty if the plan varies nothing.
pub(crate) fn check(draft: &Layers, cells: &[&str]) -> Result<(), PlanError> {
    for (backend_index, backend) in read(draft)?.iter().enumerate() {
        for (cell_index, cell) in backend.cells.iter().flatten().enumerate() {
            if !cells.contains(&cell.as_str()) {
                let list = Path::default().key(BACKEND).index(backend_index).key(CELLS);
                return Err(unknown_cell_error(list.index(cell_index), cell, cells));
            }
        }
    }
    Ok(())
}

/// The error for a `cell` at `path` that is not among the plan's `cells`.
fn unknown_cell_error(path: Path, cell: &str, cells: &[&str]) -> PlanError {
    let reason = match cells {
        [] => format!("{path} is {cell:?}, but the plan has only one cell"),
        _ => format!(
            "{path} is {cell:?}, but no cell has that name; choose from: {}",
            cells.join(", ")
        ),
    };
    suggested(PlanError::new(path, reason), cell, cells.iter().copied())
}

/// Parses the key `backend`, which is one entry or a list. Fails if a back-end is repeated, or if some cells would have none.
fn read(draft: &Layers) -> Result<Vec<BackendChoice>, PlanError> {
    let path = Path::default().key(BACKEND);
    let chosen = match draft.table.get(BACKEND) {
        None => return Ok(Vec::new()),
        Some(Toml::Array(list)) if list.is_empty() => {
            let reason = format!(
                "{path} is [], so nothing would run the plan; choose from: {}",
                choices().join(", ")
            );
            return Err(PlanError::new(path, reason));
        }
        Some(Toml::Array(list)) => {
            let entries = list.iter().enumerate();
            let entries =
                entries.map(|(index, value)| BackendChoice::read(&path.index(index), value));
            entries.collect::<Result<Vec<_>, _>>()?
        }
        Some(single) => vec![BackendChoice::read(&path, single)?],
    };
    for (index, backend) in chosen.iter().enumerate() {
        if chosen[..index]
            .iter()
            .any(|other| other.name == backend.name)
        {
            let here = path.index(index);
            let reason = format!("{here} is {:?}, which is already in the list", backend.name);
            return Err(PlanError::new(here, reason));
        }
    }
    let runs_all_cells = |backend: &BackendChoice| backend.cells.is_none() && !backend.predicts();
    if chosen.iter().all(BackendChoice::predicts) || chosen.iter().any(runs_all_cells) {
        return Ok(chosen);
    }
    let reason = format!(
        "{path} leaves some cells without a back-end; add one of these back-ends with no {CELLS} filter: {}",
        backends().collect::<Vec<_>>().join(", ")
    );
    Err(PlanError::new(path, reason))
}

/// Reads the list `cells` of one entry of `backend`, and converts the names to the form used in file paths. `None` if there is no such
/// list.
fn read_cells(path: &Path, table: &Table) -> Result<Option<Vec<String>>, PlanError> {
    let Some(cells) = table.get(CELLS) else {
        return Ok(None);
    };
    let names = cells.as_array().filter(|cells| !cells.is_empty());
    let names: Option<Vec<_>> = names.and_then(|cells| {
        let names = cells.iter().map(|cell| Some(slug(cell.as_str()?)));
        names.collect()
    });
    if names.is_none() {
        let path = path.key(CELLS);
        let reason = format!("{path} is {cells}; write a list of cell names");
        return Err(PlanError::new(path, reason));
    }
    Ok(names)
}

/// Every name that the key `backend` accepts.
fn choices() -> Vec<&'static str> {
    names().collect()
}

/// The keys of an entry of `backend` that is written as a table.
const KEYS: [&str; 2] = [KIND, CELLS];
