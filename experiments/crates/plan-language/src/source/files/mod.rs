//! The files that a plan names: traces, protocols in Python, YCSB's property files, latency samples, and `{plan_folder}` in commands.
//!
//! Plans and results must work after their project has moved, so this module keeps two things apart:
//!
//! - A *name* is relative to the plan's folder, unless the user wrote an absolute one. Unresolved plans, the labels of cells and
//!   everything that is saved have names.
//! - A *path* is what this process opens. Only a resolved [`Plan`](crate::Plan) has paths.
//!
//! Each layer of a plan is rebased to the folder of the top layer (`names.rs`). When the plan is resolved, its names become paths
//! (`finder.rs`). Before it is saved, they become names again (`resolved.rs`). A manifest says where the plan's folder is, as seen from the
//! result, and which contents each file had (`record.rs`).

mod contents;
mod finder;
mod names;
mod paths;
mod record;
mod resolved;
mod text;

pub(crate) use finder::FileFinder;
pub(crate) use names::{Rebase, named_in};
pub use paths::{folder_of_output, working_folder};
pub(crate) use paths::{folder_of_plan, path_of};
pub use record::{DataFile, FileRecord};
pub use resolved::PlanFiles;
pub use text::{
    command_with_plan_folder, rebased, with_names_of, with_relative_names, without_names,
};
