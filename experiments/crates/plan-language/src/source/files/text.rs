//! Rewrites the names of files in the text of a plan, and keeps its layout and comments.

use super::names::{FileRole, NameVisitor, NamedFile, PLAN_FOLDER, Rebase, named_in};
use super::paths::{canonical, name_of, path_of};
use std::path::Path;
use toml_edit::visit_mut::VisitMut;
use toml_edit::{DocumentMut, Formatted, Item, KeyMut};

/// Rewrites a `plan` of the folder `from`, so that it can be saved in the folder `to`.
#[must_use]
pub fn rebased(plan: &str, from: &Path, to: &Path) -> String {
    let rebase = Rebase {
        from: &canonical(from),
        to: &canonical(to),
    };
    rewrite(plan, &mut |_, _, name| *name = rebase.name(name))
}

/// Makes the absolute paths in a `plan` relative to its `folder`.
#[must_use]
pub fn with_relative_names(plan: &str, folder: &Path) -> String {
    let folder = canonical(folder);
    rewrite(plan, &mut |_, _, name| {
        if !name.contains(PLAN_FOLDER) {
            *name = name_of(&folder, &path_of(&folder, &*name));
        }
    })
}

/// Returns `plan` with each of its file names replaced by the name that the plan `original` has under the same TOML key.
#[must_use]
pub fn with_names_of(plan: &str, original: &str) -> String {
    let originals = named_in_text(original);
    rewrite(plan, &mut |key, role, name| {
        if role != FileRole::Command
            && let Some(original) = originals.iter().find(|file| file.key == key)
        {
            name.clone_from(&original.name);
        }
    })
}

/// Returns the resolved `plan` with all file names made empty. The files' hashes remain, so the result does not depend on where the files
/// are.
#[must_use]
pub fn without_names(plan: &str) -> String {
    rewrite(plan, &mut |_, role, name| {
        if role != FileRole::Command {
            name.clear();
        }
    })
}

/// Finds the first string in `plan` that is part of a command and contains the placeholder `{plan_folder}`.
#[must_use]
pub fn command_with_plan_folder(plan: &str) -> Option<String> {
    let mut files = named_in_text(plan).into_iter();
    Some(files.find(|file| file.role == FileRole::Command)?.name)
}

/// All values in the text of a plan that name files; empty if the text is not TOML.
pub(super) fn named_in_text(plan: &str) -> Vec<NamedFile> {
    if !may_name_files(plan) {
        return Vec::new();
    }
    named_in(&plan.parse().unwrap_or_default())
}

/// Lets `visitor` change each value in `plan` that names a file. Text that is not TOML stays as it is, and is refused when it is run.
fn rewrite(plan: &str, visitor: NameVisitor<'_>) -> String {
    if !may_name_files(plan) {
        return plan.to_owned();
    }
    let Ok(mut document) = plan.parse::<DocumentMut>() else {
        return plan.to_owned();
    };
    let mut rewriter = NameRewriter {
        keys: Vec::new(),
        visitor,
    };
    rewriter.visit_document_mut(&mut document);
    document.to_string()
}

/// False for most plans, which then need not be parsed. The plan of every run of a sweep comes here.
fn may_name_files(plan: &str) -> bool {
    plan.contains("file") || plan.contains(PLAN_FOLDER)
}

struct NameRewriter<'a> {
    /// The keys that lead to the value that is being visited.
    keys: Vec<String>,
    visitor: NameVisitor<'a>,
}

impl VisitMut for NameRewriter<'_> {
    fn visit_table_like_kv_mut(&mut self, key: KeyMut<'_>, item: &mut Item) {
        self.keys.push(key.get().to_owned());
        self.visit_item_mut(item);
        self.keys.pop();
    }

    fn visit_string_mut(&mut self, text: &mut Formatted<String>) {
        let key = self.keys.join(".");
        let Some(role) = FileRole::of(&key, text.value()) else {
            return;
        };
        let mut name = text.value().clone();
        (self.visitor)(&key, role, &mut name);
        let spaces_and_comment = text.decor().clone();
        *text = Formatted::new(name);
        *text.decor_mut() = spaces_and_comment;
    }
}
