//! Finds the mistakes of a plan that are independent of those already found, so that the user can mend them all in one round.

use super::{cell_names, read_vary};
use crate::draft::UnresolvedPlan;
use crate::figures::oracle;
use crate::keys::{FAULT, KIND, VARY};
use tidemark_console::diagnostic::error::{LocatedError, PlanErrors};
use tidemark_console::diagnostic::path::{Path, PathSegment};
use toml::{Table, Value as Toml};

impl UnresolvedPlan {
    /// Adds to `errors` the mistakes in `report`, `vary`, `goal` and `oracle` that can be found without a valid plan.
    pub(super) fn with_mistakes_aside(&self, errors: PlanErrors) -> PlanErrors {
        let whole = &self.whole;
        let mut found = oracle::report(whole).err().unwrap_or_default();
        let axes = (whole.table.get(VARY)).map(|vary| read_vary(vary, 0, None));
        match axes.transpose() {
            Ok(axes) => {
                let names = axes
                    .map(|(axes, _seeds)| cell_names(&axes))
                    .unwrap_or_default();
                let labels = Vec::from_iter(names.iter().map(|name| name.label.as_str()));
                found.extend(oracle::read(whole, &labels, None).err().unwrap_or_default());
            }
            Err(error) => found.push(error),
        }
        merged(errors, whole.locate(found).0)
    }

    /// Adds to the `errors` of the plan's settings those that they hide. The checks stop at a wrong setting, so this takes each one out of
    /// the plan, and checks what is left.
    pub(super) fn with_hidden_mistakes(&self, backend: &str, errors: PlanErrors) -> PlanErrors {
        let mut all = errors.clone();
        let mut latest = errors.0;
        let mut removed: Vec<Path> = Vec::new();
        for _ in 0..MAX_ROUNDS {
            let paths = latest.iter().map(|located| removable(&located.error.path));
            let Some(paths) = paths
                .collect::<Option<Vec<_>>>()
                .filter(|paths| !paths.is_empty())
            else {
                break;
            };
            removed.extend(paths);
            let base = self.whole.base.as_ref().map(|base| &base.table);
            let rest = self.edited(|table| {
                for path in &removed {
                    remove(table, path, base);
                }
            });
            latest = rest
                .plan(backend)
                .err()
                .map(|errors| errors.0)
                .unwrap_or_default();

            // An error that involves a removed setting, or the table around it, may only come from the removal.
            let is_related = |path: &Path| {
                removed
                    .iter()
                    .any(|gone| path.behind(gone).or(gone.behind(path)).is_some())
            };
            let may_follow = |located: &LocatedError| {
                is_related(&located.error.path)
                    || located.error.also.as_deref().is_some_and(is_related)
            };
            if latest.iter().any(may_follow) {
                break;
            }
            all = merged(all, latest.clone());
        }
        all
    }
}

/// The part of the plan to take out for an error at `path`: a rule or a fault, or else a key of a table. `None` if so much depends on the
/// setting that the rest cannot be checked without it.
fn removable(path: &Path) -> Option<Path> {
    match path.steps() {
        [PathSegment::Key(list), PathSegment::Index(_), ..]
            if [FAULT, NETWORK].contains(&list.as_str()) =>
        {
            Some(path.first(2))
        }
        [PathSegment::Key(table), PathSegment::Key(key), ..]
            if key != KIND && !FOUNDATIONS.contains(&table.as_str()) =>
        {
            Some(path.first(2))
        }
        _ => None,
    }
}

/// Takes a [`removable`] part out of the plan. A key gets its value in the `base` plan back. A rule or a fault makes way for one without
/// effect, so that the others keep their numbers.
fn remove(plan: &mut Table, path: &Path, base: Option<&Table>) {
    let [PathSegment::Key(name), step] = path.steps() else {
        return;
    };
    match (plan.get_mut(name), step) {
        (Some(Toml::Array(list)), PathSegment::Index(index)) if *index < list.len() => {
            let mut idle = Table::from_iter([
                ("links".to_owned(), "peers".into()),
                ("loss".to_owned(), 0.0.into()),
            ]);
            if name == FAULT {
                idle.extend([
                    ("at".to_owned(), "0s".into()),
                    ("for".to_owned(), "1ms".into()),
                ]);
            }
            list[*index] = idle.into();
        }
        (Some(Toml::Table(table)), PathSegment::Key(key)) => {
            table.remove(key);
            let inherited = base.and_then(|base| base.get(name));
            let is_same_kind = |inherited: &&Toml| inherited.get(KIND) == table.get(KIND);
            let value = inherited
                .filter(is_same_kind)
                .and_then(|inherited| inherited.get(key));
            table.extend(value.map(|value| (key.clone(), value.clone())));
        }
        _ => {}
    }
}

/// The `errors`, followed by those of `others` that they lack.
fn merged(mut errors: PlanErrors, others: Vec<LocatedError>) -> PlanErrors {
    for other in others {
        if errors
            .0
            .iter()
            .all(|known| known.error.path != other.error.path)
        {
            errors.0.push(other);
        }
    }
    errors
}

const NETWORK: &str = "network";
/// The tables that say which nodes exist.
const FOUNDATIONS: [&str; 2] = ["cluster", "system"];
const MAX_ROUNDS: usize = 8;
