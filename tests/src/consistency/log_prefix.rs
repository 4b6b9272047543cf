//! Check that all clients read the same log: every read returns a prefix of it.

use std::collections::{BTreeMap, BTreeSet};

use crate::consistency::write_outcomes::{WriteOutcome, WriteOutcomes};

/// Changes with serial numbers, and the logs that clients read from any node. Each read has to return a prefix of the
/// same log, with all changes that were acknowledged before.
#[derive(Debug, Default)]
pub(crate) struct LogPrefixChecker {
    asked: BTreeSet<String>,
    outcomes: WriteOutcomes,
    /// Longest log that any client read.
    log: Vec<String>,
    /// Length of the log that each session read last.
    sessions: BTreeMap<usize, usize>,
}

impl LogPrefixChecker {
    /// Returns the name for a new change.
    pub(crate) fn ask(&mut self) -> String {
        let name = format!("serial-{}", self.asked.len() + 1);
        self.asked.insert(name.clone());
        name
    }

    /// Records the outcome of a change.
    pub(crate) fn note(&mut self, name: &str, told: WriteOutcome) {
        self.outcomes.note(name, told);
    }

    /// Returns the changes that all later reads have to contain.
    pub(crate) fn acknowledged(&self) -> BTreeSet<String> {
        self.outcomes.acknowledged.clone()
    }

    /// Checks a log that a session read. `owed` are the changes that were acknowledged before the read.
    ///
    /// # Errors
    /// Describes the first violation.
    pub(crate) fn look(&mut self, session: usize, owed: &BTreeSet<String>, told: Vec<String>) -> Result<(), String> {
        let mut names = BTreeSet::new();
        if let Some(twice) = told.iter().find(|name| !names.insert(*name)) {
            return Err(format!("{twice:?} occurs twice"));
        }
        let may_be = |name: &String| self.asked.contains(name) && !self.outcomes.not_applied.contains(name);
        if let Some(phantom) = told.iter().find(|name| !may_be(name)) {
            return Err(format!("{phantom:?} occurs, but was refused or never requested"));
        }
        if let Some(missing) = owed.iter().find(|name| !names.contains(name)) {
            return Err(format!("{missing:?} was acknowledged, but is missing"));
        }
        if let Some(place) = told.iter().zip(&self.log).position(|(one, other)| one != other) {
            return Err(format!("the order of {:?} and {:?} differs between reads", told[place], self.log[place]));
        }
        let last = self.sessions.insert(session, told.len()).unwrap_or_default();
        if told.len() < last {
            return Err(format!("session {session} has read {:?} before, but it is missing now", self.log[told.len()]));
        }
        if told.len() > self.log.len() {
            self.log = told;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a history of three changes: acknowledged, refused and unknown.
    fn log_prefix() -> LogPrefixChecker {
        let mut log_prefix = LogPrefixChecker::default();
        for told in [WriteOutcome::Acknowledged, WriteOutcome::NotApplied, WriteOutcome::Unknown] {
            let name = log_prefix.ask();
            log_prefix.note(&name, told);
        }
        log_prefix
    }

    fn look(log_prefix: &mut LogPrefixChecker, session: usize, told: &[u64]) -> Result<(), String> {
        let owed = log_prefix.acknowledged();
        log_prefix.look(session, &owed, told.iter().map(|serial| format!("serial-{serial}")).collect())
    }

    /// Returns the error for this log after the session has read the logs in `before`.
    fn wrong<const N: usize>(before: [&[u64]; N], told: &[u64]) -> String {
        let mut log_prefix = log_prefix();
        before.into_iter().for_each(|told| look(&mut log_prefix, 0, told).expect("the earlier logs are valid"));
        look(&mut log_prefix, 0, told).expect_err("the log is invalid")
    }

    #[test]
    fn what_nobody_knows_may_come_late() {
        let mut log_prefix = log_prefix();
        for (session, told) in [(0, vec![1]), (1, vec![1, 3]), (2, vec![1]), (0, vec![1, 3])] {
            assert_eq!(look(&mut log_prefix, session, &told), Ok(()));
        }
    }

    #[test]
    fn what_is_lost_stale_doubled_or_a_phantom_is_seen() {
        assert!(wrong([], &[3]).contains("\"serial-1\" was acknowledged, but is missing"));
        assert!(wrong([], &[1, 3, 1]).contains("occurs twice"));
        assert!(wrong([], &[1, 2]).contains("\"serial-2\" occurs, but was refused"));
        assert!(wrong([], &[1, 4]).contains("\"serial-4\" occurs, but was refused or never"));
    }

    #[test]
    fn a_session_that_goes_back_and_nodes_that_tell_another_order_are_seen() {
        assert!(wrong([&[1, 3]], &[1]).contains("session 0 has read"));
        assert!(wrong([&[1, 3]], &[3, 1]).contains("differs between reads"));
    }
}
