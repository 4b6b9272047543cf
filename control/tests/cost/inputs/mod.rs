//! The most expensive permitted input for each kind of change and each timer.
//!
//! `table.rs` lists them, and does not compile if a kind is missing. An input takes the settings of a rollout from
//! [`Fleet::plan`]. It is then measured with each of the [`Options`], so that the defaults are never left out.

mod agents;
mod commands;
mod fleet;
mod groups;
mod imports;
mod nodes;
mod security;
mod staging;
mod table;

use std::time::Duration;

use muster_control::{
    Change, EnrollmentOutcome, Entry, Imported, Millis, Outcome, QuotaRefusal, Refusal, SessionOutcome,
};

pub(crate) use fleet::{Fleet, Options, Shape};
pub(crate) use table::all;

/// Number of ticks that are measured after a change, if it leaves work to them.
const TICKS: usize = 2;

/// Largest ratio between a refused size of an input and the size that is measured.
const PRECISION: f64 = 1.1;

/// Share of an input below which the search for an accepted size ends.
const SMALLEST: f64 = 0.000_04;

/// Default of `raft.change_size`.
const CHANGE_BYTES: usize = 16 << 20;

/// One row of the table.
pub(crate) struct Input {
    pub(crate) name: &'static str,
    /// Prepares the state, and returns the change.
    build: fn(&mut Fleet) -> Change,
}

/// Cost of one entry, or of several.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cost {
    /// CPU time.
    pub(crate) time: Duration,
    /// Work that the entry has counted.
    pub(crate) work: usize,
}

/// Result of one input with one set of options.
#[allow(dead_code, reason = "the test and the benchmark read different fields")]
pub(crate) struct Measurement {
    /// `None` if the input has no rollout.
    pub(crate) options: Option<Options>,
    /// Accepted size of the input. 0 if even a single item is too much work for this fleet.
    pub(crate) percent: f64,
    /// Cost of the accepted change and its ticks.
    pub(crate) total: Cost,
    /// Cost of the slowest entry, including refused ones.
    pub(crate) slowest: Cost,
}

impl Input {
    /// Applies the input to copies of the fleet: once, or once for each of the options.
    pub(crate) fn measure(&self, fleet: &Fleet) -> Vec<Measurement> {
        let mut measurements = Vec::new();
        for options in Options::ALL {
            measurements.push(self.measure_with(fleet, options));
            if measurements[0].options.is_none() {
                break;
            }
        }
        measurements
    }

    /// If the input is refused as too much work, searches for the largest size that is accepted.
    fn measure_with(&self, fleet: &Fleet, options: Options) -> Measurement {
        let (mut scale, mut refused, mut slowest) = (1.0, 1.0, Cost::default());
        let mut accepted = None;
        loop {
            let mut fleet = fleet.copy_for(scale, options);
            match self.apply_with_ticks(&mut fleet, &mut slowest) {
                Some(total) => accepted = Some((scale, total)),
                None => refused = scale,
            }
            scale = match accepted {
                Some((scale, total)) if refused <= scale * PRECISION => {
                    return Measurement { options: fleet.used_options(), percent: 100.0 * scale, total, slowest };
                }
                Some((scale, _)) => f64::sqrt(scale * refused),
                None if scale > SMALLEST => scale / 4.0,
                None => {
                    let (options, total) = (fleet.used_options(), Cost::default());
                    return Measurement { options, percent: 0.0, total, slowest };
                }
            };
        }
    }

    /// Returns the cost of the change and its ticks, or `None` if it is refused as too much work.
    fn apply_with_ticks(&self, fleet: &mut Fleet, slowest: &mut Cost) -> Option<Cost> {
        let change = (self.build)(fleet);
        assert!(change.encoded_len() <= CHANGE_BYTES, "{} is too large", self.name);
        let mut note = |cost| *slowest = std::cmp::max_by_key(*slowest, cost, |cost| cost.time);
        let (outcome, mut total) = apply_as_a_node(fleet, change);
        note(total);
        match refusal(&outcome) {
            None => {}
            Some(Refusal::Quota(QuotaRefusal::Work)) => return None,
            Some(refusal) => panic!("{} is refused: {refusal}", self.name),
        }
        for _ in 0..TICKS {
            if fleet.control.has_backlog() {
                fleet.now = fleet.now.plus(Millis::from_secs(2));
                let (_, tick) = apply_as_a_node(fleet, Change::Tick);
                note(tick);
                total = Cost { time: total.time + tick.time, work: total.work + tick.work };
            }
        }
        Some(total)
    }
}

/// Applies a change as in a node: the entry is decoded, a reader holds the state before it, and watches get the diff.
fn apply_as_a_node(fleet: &mut Fleet, change: Change) -> (Outcome, Cost) {
    let entry = fleet.entry(change);
    let (bytes, _held) = (entry.change.to_bytes(), fleet.control.clone());
    let start = cpu_time();
    let change = Change::from_bytes(&bytes).expect("just encoded");
    let (applied, _diff) = fleet.control.apply_with_diff(&Entry { change, ..entry });
    (applied.outcome, Cost { time: cpu_time() - start, work: applied.work })
}

/// Returns the CPU time of this thread. Unlike the wall time, it hardly depends on other processes.
fn cpu_time() -> Duration {
    std::thread::yield_now(); // the scheduler then updates the figure
    let stats = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux has this file");
    Duration::from_nanos(stats.split(' ').next().and_then(|nanos| nanos.parse().ok()).expect("a number"))
}

/// Returns why a change, or any item in it, was refused.
fn refusal(outcome: &Outcome) -> Option<Refusal> {
    match outcome {
        Outcome::Refused(refusal) => Some(*refusal),
        Outcome::Agents(result) => result.refused.first().map(|it| it.refusal),
        Outcome::Groups(result) => result.refused.first().map(|it| it.refusal),
        Outcome::Security(result) => result.refused.first().map(|it| it.refusal),
        Outcome::Issued(issued) if issued.targets.is_empty() => Some(Refusal::NotActive),
        Outcome::Issued(issued) => issued.refused.first().map(|it| it.refusal),
        Outcome::IssuedUnderKey(issued) => issued.refused.first().map(|it| it.refusal),
        Outcome::Sessions(results) => results.iter().find_map(|result| match result {
            SessionOutcome::Refused(refusal) => Some(*refusal),
            SessionOutcome::Opened(_) => None,
        }),
        Outcome::Enrollments(results) => results.iter().find_map(|result| match result {
            EnrollmentOutcome::Refused(refusal) => Some(*refusal),
            EnrollmentOutcome::Enrolled(_) | EnrollmentOutcome::Continued(_) => None,
        }),
        Outcome::Imported(Imported { agents, file, objects, .. }) => {
            file.or(agents.first().map(|it| it.refusal)).or(objects.first().map(|it| it.refusal))
        }
        Outcome::Version(version) => (!version.is_new).then_some(Refusal::Incomplete),
        Outcome::Done | Outcome::Enrolled(_) | Outcome::RemovedEnrollmentTokens(_) => None,
    }
}
