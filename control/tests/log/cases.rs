//! The cases of the random tests: their seeds and their feature levels.
//!
//! Every run checks the same few cases. `make seeds` repeats the tests with other seeds.

use std::cell::RefCell;
use std::env;
use std::fmt::Debug;

use muster_control::FeatureLevel;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;

/// Returns the settings for this number of cases. `PROPTEST_RNG_SEED` and `PROPTEST_CASES` override them.
pub(crate) fn fixed_cases(cases: u32) -> ProptestConfig {
    ProptestConfig { cases, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() }
}

/// Runs a test that collects the results of its cases.
pub(crate) fn for_each_case<S: Strategy>(cases: u32, strategy: S, test: impl FnMut(S::Value)) {
    let test = RefCell::new(test);
    let config = ProptestConfig { failure_persistence: None, ..fixed_cases(cases) };
    proptest!(config, |(case in strategy)| test.borrow_mut()(case));
}

/// Checks that the fixed cases have reached all results. The cases of another seed may miss some.
#[track_caller]
pub(crate) fn assert_reached(are_all_reached: bool, results: impl Debug) {
    let has_other_seed = env::var_os("PROPTEST_RNG_SEED").is_some();
    assert!(are_all_reached || has_other_seed, "the cases miss a result, so the test needs more of them: {results:?}");
}

/// Adds the level at which a history starts. A quarter of the histories start at a released level, and have the step
/// `upgrade` at a random place.
pub(crate) fn with_levels<S: Clone + Debug>(
    steps: impl Strategy<Value = Vec<S>>,
    upgrade: S,
) -> impl Strategy<Value = (FeatureLevel, Vec<S>)> {
    let level = prop_oneof![3 => Just(FeatureLevel::NEWEST), 1 => select(FeatureLevel::RELEASED.to_vec())];
    (level, steps, any::<Index>()).prop_map(move |(level, mut steps, place)| {
        if level < FeatureLevel::NEWEST {
            steps.insert(place.index(steps.len() + 1), upgrade.clone());
        }
        (level, steps)
    })
}
