//! Runs the examples of the manual against `muster dev`. `tests/manual/page.py` describes their format.

use std::process::Command;

use crate::program::Ports;

/// Number of pages that run at the same time, each with its own cluster. Four use about two thirds of two cores.
const CLUSTERS: usize = 4;

#[test]
#[ignore = "slow, needs curl and jq and python3"]
fn examples_print_what_the_manual_shows() {
    let blocks: [Ports; CLUSTERS] = std::array::from_fn(|_| Ports::take());
    let status = Command::new("python3")
        .args(["-B", concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/manual/examples.py")])
        .arg(env!("CARGO_BIN_EXE_muster"))
        .args(blocks.iter().map(|ports| format!("--base-port={}", ports.port(0))))
        .status()
        .expect("python3 is installed");
    assert!(status.success(), "an example differs from its page: see the output above");
}
