//! The `muster` program.

use std::process::ExitCode;

/// Allocator of the process. The state consists of millions of small objects. Compared with the system allocator,
/// mimalloc halves the time and the memory that they need. It uses no huge pages, which would double the memory of an
/// idle node.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    muster_node::main()
}
