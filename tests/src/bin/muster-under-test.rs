//! The `muster` program for tests. Cargo builds only the programs of the tested package, so this package has its own.
//!
//! If `BENCH_PROGRAM` has the absolute path of another build, the process becomes that program. So benchmarks and tests
//! measure a release build, and need no such build themselves.
//!
//! `FAILPOINTS` turns on fail points. The `muster` program does not read this variable, and its release build has none.

use std::env;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

/// Environment variable with the program that runs in place of this one.
const OTHER: &str = "BENCH_PROGRAM";

/// Same allocator as in the `muster` program.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    if muster_tests::is_port_forwarder() {
        return muster_tests::run_port_forwarder();
    }
    let _fail_points = fail::FailScenario::setup();
    let Some(other) = env::var_os(OTHER).filter(|path| !path.is_empty()) else { return muster_node::main() };
    let error = Command::new(&other).args(env::args_os().skip(1)).env_remove(OTHER).exec();
    eprintln!("cannot run {OTHER}={}: {error}", other.display());
    ExitCode::FAILURE
}
