//! Result of opening a session.

use minicbor::{Decode, Encode};

use crate::base::{Epoch, Refusal};

/// Result for one session.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SessionOutcome {
    /// The session was opened with this epoch.
    #[n(0)]
    Opened(#[n(0)] Epoch),
    /// The session was refused.
    #[n(1)]
    Refused(#[n(0)] Refusal),
}
