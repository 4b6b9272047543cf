//! Runs a fixed range of seeds. `make seeds` runs for `MUSTER_SEED_SECONDS` instead, starting with `MUSTER_SEEDS`.

use std::time::{Duration, Instant};

use super::checker::Summary;
use super::simulate;

/// Number of seeds of a run without a time limit. They cover every fault and operation, and an upgrade.
const SEEDS: u64 = 4;

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|value| value.parse().expect("a number"))
}

#[test]
#[ignore = "slow"]
fn random_faults_violate_no_invariant() {
    let end = number("MUSTER_SEED_SECONDS").map(|seconds| Instant::now() + Duration::from_secs(seconds));
    let mut all = Summary::default();
    for (seeds, seed) in (1..).zip(number("MUSTER_SEEDS").unwrap_or(1)..) {
        let summary = simulate(seed, None)
            .unwrap_or_else(|violation| panic!("seed {seed} (make seeds FROM={seed} FOR=1): {violation}"));
        all += summary;
        if end.map_or(seeds == SEEDS, |end| Instant::now() >= end) {
            eprintln!("{seeds} seeds without a violation, the last one was {seed}: {all:?}");
            break;
        }
    }
    // A run with a time limit may consist of a single seed.
    assert!(end.is_some() || all.is_complete(), "not all faults and operations occurred: {all:?}");
}
