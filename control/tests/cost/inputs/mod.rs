//! The most expensive permitted input for each kind of change and each timer, on a state with 100,000 agents.
//!
//! `table.rs` lists them, and does not compile if a kind is missing.

mod agents;
mod commands;
mod fleet;
mod groups;
mod imports;
mod nodes;
mod security;
mod table;

use muster_control::{
    Change, Control, EnrollmentOutcome, Entry, Imported, Outcome, QuotaRefusal, Refusal, SessionOutcome,
};

pub(crate) use fleet::{Fleet, Shape};
pub(crate) use table::all;

/// Default of `raft.change_size`.
const CHANGE_BYTES: usize = 16 << 20;

/// One row of the table.
pub(crate) struct Input {
    pub(crate) name: &'static str,
    /// Prepares the state, and returns the change.
    build: fn(&mut Fleet) -> Change,
}

impl Input {
    /// Passes the input to `apply`, with a copy of the fleet. While it is refused as too much work, a smaller one
    /// follows. `scale` is the first size for [`Fleet::part`]. Returns the accepted size, in percent.
    pub(crate) fn run(
        &self,
        fleet: &Fleet,
        mut scale: f64,
        mut apply: impl FnMut(&mut Control, &Entry) -> Outcome,
    ) -> f64 {
        loop {
            let mut fleet = fleet.scaled(scale);
            let change = (self.build)(&mut fleet);
            assert!(change.encoded_len() <= CHANGE_BYTES, "{} is too large", self.name);
            let entry = fleet.entry(change);
            match refusal(&apply(&mut fleet.control, &entry)) {
                None => return 100.0 * scale,
                Some(Refusal::Quota(QuotaRefusal::Work)) if scale > 0.0001 => scale *= 0.7,
                Some(refusal) => panic!("{} is refused: {refusal}", self.name),
            }
        }
    }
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
