//! The program `tidemark`; its commands are in `command/`.

use mimalloc::MiMalloc;
use std::process::ExitCode;

/// The global allocator. Nodes and proxies free memory on a different thread from the one that allocated it, and mimalloc is fast
/// at that.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    tidemark::command::main()
}
