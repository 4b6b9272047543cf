//! Injected bugs. They prove that the checker detects them.

/// An injected bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InjectedBug {
    /// The log reports entries as written before the sync.
    AcknowledgesBeforeSync,
    /// The log reports votes as written, but never writes them.
    ForgetsVotes,
    /// One node skips some changes, as if it did not know them.
    SkipsAChange,
    /// A node that considers itself the leader returns reads without asking the other voters.
    ReadsAlone,
    /// The state machine ends a session for any epoch.
    IgnoresEpochs,
    /// The leader takes its own wall clock for that of all voters.
    TrustsItsClock,
}

impl InjectedBug {
    /// Returns the seed at which the search begins. A seed that does not show the bug costs seconds of CPU time, so the
    /// search starts with a seed that has shown the bug.
    pub(super) fn first_seed(self) -> u64 {
        match self {
            Self::ReadsAlone => 6,
            Self::TrustsItsClock => 2,
            Self::AcknowledgesBeforeSync | Self::ForgetsVotes | Self::SkipsAChange | Self::IgnoresEpochs => 1,
        }
    }

    /// Returns a part of the checker's error message for this bug.
    pub(super) fn symptom(self) -> &'static str {
        match self {
            Self::AcknowledgesBeforeSync => "on the disks of",
            Self::ForgetsVotes => "lost its vote",
            Self::SkipsAChange => "have different states",
            Self::ReadsAlone => "was read",
            Self::IgnoresEpochs => "by an old epoch",
            Self::TrustsItsClock => "the true time",
        }
    }
}
