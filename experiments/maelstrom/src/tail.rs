//! Prints the logs of nodes to standard error while they grow.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use tidemark_support::terminal::harmless;

pub(crate) struct Tail<'a>(Vec<Log<'a>>);

struct Log<'a> {
    node: &'a str,
    file: BufReader<File>,
    /// The beginning of a line that has not ended yet.
    line: Vec<u8>,
}

impl<'a> Tail<'a> {
    pub(crate) fn new(folder: &Path, nodes: &'a [String]) -> Self {
        let open = |node: &'a String| {
            let file = BufReader::new(File::open(folder.join(format!("{node}.log"))).ok()?);
            Some(Log {
                node,
                file,
                line: Vec::new(),
            })
        };
        Self(nodes.iter().filter_map(open).collect())
    }

    /// Prints the lines that are new.
    pub(crate) fn follow(&mut self) {
        for Log { node, file, line } in &mut self.0 {
            while file.read_until(b'\n', line).is_ok() && line.ends_with(b"\n") {
                eprintln!(
                    "{node}: {}",
                    harmless(String::from_utf8_lossy(line).trim_end())
                );
                line.clear();
            }
        }
    }
}
