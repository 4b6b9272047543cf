//! The time of the last message from the leader.

use std::sync::{Arc, Mutex};

use muster_control::NodeId;
use tokio::time::Instant;

/// The node that last sent a message as the leader, and when. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct LeaderContact(Arc<Mutex<Option<(NodeId, Instant)>>>);

impl LeaderContact {
    /// Stores that a node sent a message as the leader.
    pub(crate) fn heard_from(&self, leader: NodeId) {
        *self.0.lock().expect("no code panics while it holds this lock") = Some((leader, Instant::now()));
    }

    /// Returns the time of a node's last message as the leader, or `None` if another leader sent one later.
    pub(crate) fn heard_at(&self, leader: NodeId) -> Option<Instant> {
        let heard = *self.0.lock().expect("no code panics while it holds this lock");
        heard.filter(|(node, _)| *node == leader).map(|(_, at)| at)
    }
}
