//! Random histories of the replicated state. No entry may panic, and a replica from a snapshot must stay equal.
//!
//! Each change starts as a golden line of `control/tests/log/`, so a new kind or field needs no code here. `variation`
//! alters its values, and `references` points it to objects that exist. `tests/known.rs` fails if a line is never
//! accepted: `references` then needs an arm for it.
//!
//! A new golden line changes the meaning of all inputs. Therefore turn a finding into a test of `control`. With
//! `MUSTER_FUZZ_TRACE=1`, the target prints each entry and its outcome.

mod chance;
mod history;
mod references;
mod replicas;
mod templates;
mod value;
mod variation;

use chance::Chance;
use history::History;
pub use history::Tally;
pub use templates::kinds_without_template;

/// Largest number of steps in a history.
const STEPS: usize = 400;

/// Applies the history that the input describes.
pub fn changes(data: &[u8]) {
    count_changes(data, &mut Tally::default());
}

/// Works like [`changes()`], and counts the outcomes. The first four bytes select the cluster, and each further four a step.
pub fn count_changes(data: &[u8], tally: &mut Tally) {
    let mut steps = data.as_chunks().0.iter().map(|seed| Chance::new(*seed));
    let Some(mut first) = steps.next() else { return };
    let mut history = History::begin(&mut first, tally);
    steps.take(STEPS).for_each(|mut chance| history.step(&mut chance));
    history.end();
}
