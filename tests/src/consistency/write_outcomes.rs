//! Outcomes of changes, as their clients know them.

use std::collections::BTreeSet;

use crate::clients::response::{ApiResponse, RequestError};

/// Outcome of one change, as its client knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteOutcome {
    /// The change was applied.
    Acknowledged,
    /// The change was not applied and will not be applied.
    NotApplied,
    /// The change may have been applied, or may still be applied.
    Unknown,
}

impl WriteOutcome {
    /// Returns the outcome that a response proves.
    ///
    /// # Panics
    /// If a valid request must not get this response.
    pub fn by(response: &Result<ApiResponse, RequestError>) -> Self {
        match response {
            Ok(response) if response.is_success() => Self::Acknowledged,
            Ok(response) if response.status == 503 => Self::NotApplied,
            Ok(response) if response.status == 504 => Self::Unknown,
            Ok(response) => panic!("unexpected response: {response:?}"),
            Err(RequestError::NotSent(_)) => Self::NotApplied,
            Err(RequestError::Unknown(_)) => Self::Unknown,
        }
    }

    /// Like [`WriteOutcome::by`], for a request that the cluster may refuse, for example because its login has ended.
    pub(crate) fn claimed_by(response: &Result<ApiResponse, RequestError>) -> Self {
        let Ok(ApiResponse { status, body, .. }) = response else { return Self::by(response) };
        match status {
            // All items have failed, or an import has a conflict.
            200 if body["error"] == 1 || body["written"] == false => Self::NotApplied,
            200 => Self::Acknowledged,
            202 => Self::Unknown,
            400..=499 | 501 => Self::NotApplied,
            _ => Self::by(response),
        }
    }
}

/// Names of changes, by outcome. Each change has a unique name.
#[derive(Clone, Debug, Default)]
pub struct WriteOutcomes {
    /// Changes that were applied.
    pub acknowledged: BTreeSet<String>,
    /// Changes that were not applied.
    pub not_applied: BTreeSet<String>,
    /// Changes with an unknown outcome.
    pub unknown: BTreeSet<String>,
}

impl WriteOutcomes {
    /// Records the outcome of a change.
    pub fn note(&mut self, name: impl Into<String>, outcome: WriteOutcome) {
        let column = match outcome {
            WriteOutcome::Acknowledged => &mut self.acknowledged,
            WriteOutcome::NotApplied => &mut self.not_applied,
            WriteOutcome::Unknown => &mut self.unknown,
        };
        assert!(column.insert(name.into()), "each change needs a unique name");
    }

    /// Returns the acknowledged changes that the state does not contain.
    pub fn lost<'a>(&'a self, found: &'a BTreeSet<String>) -> impl Iterator<Item = &'a String> {
        self.acknowledged.difference(found)
    }

    /// Returns the changes in the state that were refused or never requested.
    pub fn phantoms<'a>(&'a self, found: &'a BTreeSet<String>) -> impl Iterator<Item = &'a String> {
        found.difference(&self.acknowledged).filter(|name| !self.unknown.contains(*name))
    }

    /// Compares the recorded outcomes with the changes in the state.
    ///
    /// # Panics
    /// If an acknowledged change is missing, or the state contains a change that was refused or never requested.
    pub fn check(&self, what: &str, found: &BTreeSet<String>) {
        let lost: Vec<_> = self.lost(found).collect();
        assert!(lost.is_empty(), "{what}: acknowledged, but missing: {lost:?}");
        let phantoms: Vec<_> = self.phantoms(found).collect();
        assert!(phantoms.is_empty(), "{what}: present, but refused or never requested: {phantoms:?}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcomes() -> WriteOutcomes {
        let mut outcomes = WriteOutcomes::default();
        outcomes.note("done", WriteOutcome::Acknowledged);
        outcomes.note("refused", WriteOutcome::NotApplied);
        outcomes.note("unknown", WriteOutcome::Unknown);
        outcomes
    }

    fn check(found: &[&str]) {
        outcomes().check("things", &found.iter().map(|name| (*name).to_owned()).collect());
    }

    #[test]
    fn change_with_unknown_outcome_may_exist_or_not() {
        check(&["done"]);
        check(&["done", "unknown"]);
    }

    #[test]
    #[should_panic(expected = "acknowledged, but missing: [\"done\"]")]
    fn lost_change_is_detected() {
        check(&["unknown"]);
    }

    #[test]
    #[should_panic(expected = "refused or never requested: [\"refused\"]")]
    fn applied_change_reported_as_not_applied_is_detected() {
        check(&["done", "refused"]);
    }
}
