//! The functions of the replica that enrollment needs, as a trait. Tests use it to delay proposals.

use std::future::Future;
use std::time::Duration;

use muster_control::{Change, ChangeId, FaultCause};
use muster_raft::{ProposeError, Proposed, ReadError, Replica, View};
use tokio::time::Instant;

/// Time without a leader after which agents no longer wait for the election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Access to the log. See the methods of [`Replica`].
pub(crate) trait Log: Clone + Send + Sync + 'static {
    /// Proposes a change with an id that the caller selects.
    fn propose_as(
        &self,
        id: ChangeId,
        change: Change,
        deadline: Instant,
    ) -> impl Future<Output = Result<Proposed, ProposeError>> + Send;

    /// Returns a view that contains all changes committed before this call.
    fn read(&self) -> impl Future<Output = Result<View, ReadError>> + Send;

    /// Returns the state that this node has applied.
    fn view(&self) -> View;

    /// Returns whether this node has been without a leader for longer than an election takes.
    fn has_lost_quorum(&self) -> bool;
}

impl Log for Replica {
    async fn propose_as(&self, id: ChangeId, change: Change, deadline: Instant) -> Result<Proposed, ProposeError> {
        Self::propose_as(self, id, change, deadline).await
    }

    async fn read(&self) -> Result<View, ReadError> {
        Self::read(self).await
    }

    fn view(&self) -> View {
        Self::view(self)
    }

    fn has_lost_quorum(&self) -> bool {
        self.health(self.node_id()).fault(&FaultCause::NoLeader).is_some_and(|fault| fault.lasted >= ELECTION_TIMEOUT)
    }
}
