//! The restart of the Wazuh manager of a node.

use minicbor::{Decode, Encode};

use crate::base::{ShortText, Timestamp, levels};

/// The latest restart of a manager that a client ordered.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ManagerRestart {
    /// Its state.
    #[n(0)]
    pub state: ManagerRestartState,
    /// Time at which it got this state.
    #[n(1)]
    pub since: Timestamp,
}

/// State of the restart of a manager.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ManagerRestartState {
    /// It waits for its turn.
    #[n(0)]
    Ordered,
    /// The manager gets the request. The text is the start time of its analysis daemon before, as the manager wrote it.
    #[n(1)]
    Begun(#[n(0)] ShortText),
    /// The manager responds again, and its analysis daemon has another start time.
    #[n(2)]
    Restarted,
    /// The manager got no request, for this reason.
    #[n(3)]
    Refused(#[n(0)] ShortText),
    /// The manager may have got the request, and was not seen to return, for this reason.
    #[n(4)]
    Failed(#[n(0)] ShortText),
    /// The manager got no request, because another restart was refused or has failed.
    #[n(5)]
    Cancelled,
}
levels! { enum ManagerRestartState { V0_4: Ordered, Begun(a), Restarted, Refused(a), Failed(a), Cancelled } }

impl ManagerRestartState {
    /// Returns whether the restart has no result yet.
    pub fn is_open(&self) -> bool {
        matches!(self, Self::Ordered | Self::Begun(_))
    }
}
