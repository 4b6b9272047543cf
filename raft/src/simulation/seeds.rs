//! Runs seeds for `MUSTER_SEED_SECONDS` (default: 120), starting with `MUSTER_SEEDS` (default: 1).

use std::time::{Duration, Instant};

use super::checker::Summary;
use super::simulate;

fn number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |value| value.parse().expect("a number"))
}

#[test]
#[ignore = "slow"]
fn random_faults_violate_no_invariant() {
    let until = Instant::now() + Duration::from_secs(number("MUSTER_SEED_SECONDS", 120));
    let mut all = Summary::default();
    for (seeds, seed) in (1..).zip(number("MUSTER_SEEDS", 1)..) {
        let summary = simulate(seed, None)
            .unwrap_or_else(|violation| panic!("seed {seed} (make seeds FROM={seed} FOR=1): {violation}"));
        all += summary;
        if Instant::now() >= until {
            eprintln!("{seeds} seeds without a violation, the last one was {seed}: {all:?}");
            break;
        }
    }
    // With `MUSTER_SEEDS`, a run may consist of a single seed.
    let is_manual = std::env::var_os("MUSTER_SEEDS").is_some();
    assert!(is_manual || all.is_complete(), "not all faults and operations occurred: {all:?}");
}
