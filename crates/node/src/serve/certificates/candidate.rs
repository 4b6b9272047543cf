//! Decides when changed files are tried, and when their refusal is a problem. It does no IO.

use muster_control::Timestamp;

use super::contents::Content;

/// Reads after which a refusal is reported, and between two further attempts. Until then, the other file of a pair may
/// follow. A later attempt can succeed, because the time has come or the peers have changed.
const PATIENCE: u64 = 5;

/// Files of a role that differ from what is in use.
#[derive(Default)]
pub(super) struct Candidate {
    /// Result of the last read.
    found: Option<Result<Content, String>>,
    /// Number of earlier reads in a row with the same result.
    repeats: u64,
    /// Reason for the refusal, and the time of the first one.
    refusal: Option<(String, Timestamp)>,
}

impl Candidate {
    /// Records a read, and returns whether to try its result. A result must be read twice, because a file that is being
    /// written can be valid and incomplete.
    pub(super) fn is_due(&mut self, found: &Result<Content, String>) -> bool {
        if self.found.as_ref() != Some(found) {
            (self.found, self.repeats) = (Some(found.clone()), 0);
            return false;
        }
        self.repeats += 1;
        self.repeats == 1 || self.repeats.is_multiple_of(PATIENCE)
    }

    /// Records a failed attempt. Returns whether this is news for the operator.
    pub(super) fn refuse(&mut self, reason: &str, now: Timestamp) -> bool {
        // The reason of one content can vary, for example with the error of a connection.
        let is_news = self.repeats == PATIENCE || (self.repeats > PATIENCE && self.refusal.is_none());
        if is_news {
            self.refusal = Some((reason.to_owned(), self.refusal().map_or(now, |(_, since)| since)));
        }
        is_news
    }

    /// Returns why the files are refused, and since when.
    pub(super) fn refusal(&self) -> Option<(&str, Timestamp)> {
        self.refusal.as_ref().map(|(reason, since)| (reason.as_str(), *since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads the same bad files `count` times. Returns the reads with an attempt, and those with a report.
    fn read(candidate: &mut Candidate, reason: &str, count: u64) -> (Vec<u64>, Vec<u64>) {
        let (mut attempts, mut reports) = (Vec::new(), Vec::new());
        for number in 0..count {
            if candidate.is_due(&Err(reason.to_owned())) {
                attempts.push(number);
                reports.extend(candidate.refuse(reason, Timestamp::from_secs(number + count)).then_some(number));
            }
        }
        (attempts, reports)
    }

    #[test]
    fn half_replaced_pair_is_no_problem_at_first() {
        let mut candidate = Candidate::default();
        assert_eq!(read(&mut candidate, "other key", 5), (vec![1], vec![]));
        assert_eq!(candidate.refusal(), None);
    }

    #[test]
    fn bad_files_are_reported_once_and_tried_again() {
        let mut candidate = Candidate::default();
        assert_eq!(read(&mut candidate, "other key", 16), (vec![1, 5, 10, 15], vec![5]));
        assert_eq!(read(&mut candidate, "empty", 6), (vec![1, 5], vec![5]));
        assert_eq!(candidate.refusal(), Some(("empty", Timestamp::from_secs(21))), "the start stays");
    }
}
