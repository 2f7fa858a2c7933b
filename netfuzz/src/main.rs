//! The program `netfuzz`; its commands are in `proxy/src/tool/`.

use mimalloc::MiMalloc;
use std::process::ExitCode;

/// The global allocator. Every call through the proxy makes a dozen small allocations, and mimalloc handles those fast.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    tidemark_proxy::tool::main()
}
