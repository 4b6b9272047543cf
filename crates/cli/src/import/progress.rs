//! Prints the progress of an import.

use std::time::{Duration, Instant};

/// Interval for printing the progress.
const DISPLAY_INTERVAL: Duration = Duration::from_secs(2);

/// Progress of one step, printed to standard error.
pub(super) struct Progress {
    word: &'static str,
    noun: &'static str,
    done: usize,
    all: usize,
    shown: Instant,
}

impl Progress {
    /// Creates the progress of a step that has just started.
    pub(super) fn new(word: &'static str, noun: &'static str, all: usize) -> Self {
        Self { word, noun, done: 0, all, shown: Instant::now() }
    }

    /// Adds completed items.
    pub(super) fn add(&mut self, count: usize) {
        self.done += count;
        if self.shown.elapsed() >= DISPLAY_INTERVAL {
            self.show();
            self.shown = Instant::now();
        }
    }

    /// Prints the progress.
    pub(super) fn show(&self) {
        eprintln!("{} {} of {} {}", self.word, self.done, self.all, self.noun);
    }
}
