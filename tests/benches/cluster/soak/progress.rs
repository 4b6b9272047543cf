//! Repeats the steps of the load, and counts their results. A cluster that does no work would not grow either.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use tokio::time::sleep_until;

use crate::figures::Samples;

/// The clock of the run, and what has happened so far.
pub(super) struct Progress {
    pub(super) duration: Duration,
    began: Instant,
    kinds: RefCell<BTreeMap<&'static str, Steps>>,
    faults: RefCell<Vec<Duration>>,
    errors: File,
}

/// Steps of one kind of work, by quarter of the run.
#[derive(Default)]
struct Steps {
    done: [u64; 4],
    failed: [u64; 4],
    /// Durations of the successful steps since the last sample.
    times: Samples,
}

impl Progress {
    /// Starts the clock. Errors of steps go to a file in `output`.
    pub(super) fn start(duration: Duration, output: &Path) -> anyhow::Result<Self> {
        let errors = File::create(output.join("errors.log"))?;
        Ok(Self { duration, began: Instant::now(), kinds: RefCell::default(), faults: RefCell::default(), errors })
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Returns the elapsed time as minutes and seconds.
    pub(super) fn clock(&self) -> String {
        let seconds = self.elapsed().as_secs();
        format!("{:3}:{:02}", seconds / 60, seconds % 60)
    }

    pub(super) fn add_fault(&self, description: &str) {
        eprintln!("{} {description}", self.clock());
        self.faults.borrow_mut().push(self.elapsed());
    }

    /// Returns the times at which faults began.
    pub(super) fn faults(&self) -> Vec<Duration> {
        self.faults.borrow().clone()
    }

    /// Runs one step after the other without end, on average at most one per `period`. A step gets its number.
    pub(super) async fn repeat<T>(
        &self,
        kind: &'static str,
        period: Duration,
        mut step: impl AsyncFnMut(usize) -> anyhow::Result<T>,
    ) {
        self.kinds.borrow_mut().entry(kind).or_default(); // the first step may never end
        let mut due = Instant::now();
        for number in 0..usize::MAX {
            sleep_until(due.into()).await;
            let began = Instant::now();
            // With fixed periods, the latency of one kind would depend on which others it happens to coincide with.
            due = began + period.mul_f64(rand::random_range(0.5..1.5));
            let result = step(number).await;
            let quarter = ((self.elapsed().div_duration_f64(self.duration) * 4.0) as usize).min(3);
            let mut kinds = self.kinds.borrow_mut();
            let steps = kinds.entry(kind).or_default();
            if let Err(error) = result {
                steps.failed[quarter] += 1;
                let line = format!("{} {kind}: {error:#}\n", self.clock());
                (&self.errors).write_all(line.as_bytes()).expect("the directory for the results is writable");
            } else {
                steps.done[quarter] += 1;
                steps.times.add(began.elapsed());
            }
        }
    }

    /// Returns the durations of the successful steps since the last call, for each kind that had some.
    pub(super) fn take_times(&self) -> BTreeMap<&'static str, Samples> {
        let mut kinds = self.kinds.borrow_mut();
        let active = kinds.iter_mut().filter(|(_, steps)| steps.times.len() > 0);
        active.map(|(kind, steps)| (*kind, std::mem::take(&mut steps.times))).collect()
    }

    /// Prints the counts, and returns the failures. Faults make some steps fail, but most steps of each kind must
    /// succeed in the third and in the last quarter.
    pub(super) fn judge(&self) -> Vec<String> {
        println!("\n| work | successful steps by quarter | failed steps by quarter |\n| --- | --- | --- |");
        let mut failures = Vec::new();
        for (kind, Steps { done, failed, .. }) in self.kinds.borrow().iter() {
            println!("| {kind} | {done:?} | {failed:?} |");
            if (2..4).any(|quarter| done[quarter] <= failed[quarter]) {
                failures.push(format!("{kind}: too little progress"));
            }
        }
        failures
    }
}
