//! Check that all clients read the same log: every read returns a prefix of it.

use std::collections::{BTreeMap, BTreeSet};

use crate::consistency::write_outcomes::{WriteOutcome, WriteOutcomes};

/// Changes with serial numbers, and the logs that clients read from any node. Each read has to return a prefix of the
/// same log, with all changes that were acknowledged before.
#[derive(Debug, Default)]
pub(crate) struct LogPrefixChecker {
    requested: BTreeSet<String>,
    outcomes: WriteOutcomes,
    /// Longest log that any client read.
    log: Vec<String>,
    /// Length of the log that each session read last.
    sessions: BTreeMap<usize, usize>,
}

impl LogPrefixChecker {
    /// Returns the name for a new change.
    pub(crate) fn next_name(&mut self) -> String {
        let name = format!("serial-{}", self.requested.len() + 1);
        self.requested.insert(name.clone());
        name
    }

    /// Records the outcome of a change.
    pub(crate) fn note(&mut self, name: &str, outcome: WriteOutcome) {
        self.outcomes.note(name, outcome);
    }

    /// Returns the changes that all later reads have to contain.
    pub(crate) fn acknowledged(&self) -> BTreeSet<String> {
        self.outcomes.acknowledged.clone()
    }

    /// Checks a log that a session read. `owed` are the changes that were acknowledged before the read.
    ///
    /// # Errors
    /// Describes the first violation.
    pub(crate) fn check_read(
        &mut self,
        session: usize,
        acknowledged: &BTreeSet<String>,
        observed: Vec<String>,
    ) -> Result<(), String> {
        let mut names = BTreeSet::new();
        if let Some(twice) = observed.iter().find(|name| !names.insert(*name)) {
            return Err(format!("{twice:?} occurs twice"));
        }
        let may_be = |name: &String| self.requested.contains(name) && !self.outcomes.not_applied.contains(name);
        if let Some(phantom) = observed.iter().find(|name| !may_be(name)) {
            return Err(format!("{phantom:?} occurs, but was refused or never requested"));
        }
        if let Some(missing) = acknowledged.iter().find(|name| !names.contains(name)) {
            return Err(format!("{missing:?} was acknowledged, but is missing"));
        }
        if let Some(place) = observed.iter().zip(&self.log).position(|(one, other)| one != other) {
            return Err(format!("the order of {:?} and {:?} differs between reads", observed[place], self.log[place]));
        }
        let last = self.sessions.insert(session, observed.len()).unwrap_or_default();
        if observed.len() < last {
            return Err(format!(
                "session {session} has read {:?} before, but it is missing now",
                self.log[observed.len()]
            ));
        }
        if observed.len() > self.log.len() {
            self.log = observed;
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
        for outcome in [WriteOutcome::Acknowledged, WriteOutcome::NotApplied, WriteOutcome::Unknown] {
            let name = log_prefix.next_name();
            log_prefix.note(&name, outcome);
        }
        log_prefix
    }

    fn check_read(log_prefix: &mut LogPrefixChecker, session: usize, observed: &[u64]) -> Result<(), String> {
        let acknowledged = log_prefix.acknowledged();
        log_prefix.check_read(
            session,
            &acknowledged,
            observed.iter().map(|serial| format!("serial-{serial}")).collect(),
        )
    }

    /// Returns the error for this log after the session has read the logs in `before`.
    fn wrong<const N: usize>(before: [&[u64]; N], observed: &[u64]) -> String {
        let mut log_prefix = log_prefix();
        before
            .into_iter()
            .for_each(|observed| check_read(&mut log_prefix, 0, observed).expect("the earlier logs are valid"));
        check_read(&mut log_prefix, 0, observed).expect_err("the log is invalid")
    }

    #[test]
    fn write_with_unknown_outcome_may_appear_late() {
        let mut log_prefix = log_prefix();
        for (session, observed) in [(0, vec![1]), (1, vec![1, 3]), (2, vec![1]), (0, vec![1, 3])] {
            assert_eq!(check_read(&mut log_prefix, session, &observed), Ok(()));
        }
    }

    #[test]
    fn lost_stale_duplicate_and_phantom_entries_are_detected() {
        assert!(wrong([], &[3]).contains("\"serial-1\" was acknowledged, but is missing"));
        assert!(wrong([], &[1, 3, 1]).contains("occurs twice"));
        assert!(wrong([], &[1, 2]).contains("\"serial-2\" occurs, but was refused"));
        assert!(wrong([], &[1, 4]).contains("\"serial-4\" occurs, but was refused or never"));
    }

    #[test]
    fn shorter_or_reordered_log_is_detected() {
        assert!(wrong([&[1, 3]], &[1]).contains("session 0 has read"));
        assert!(wrong([&[1, 3]], &[3, 1]).contains("differs between reads"));
    }
}
