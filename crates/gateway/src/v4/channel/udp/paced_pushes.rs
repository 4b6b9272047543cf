//! Pushes group files to agents that use UDP. Agents do not report how fast they read datagrams, so the messages are
//! sent in timed bursts (`docs/internals/agent-protocol.md`, section 4.8). A slow line drops a part of each burst,
//! so a push that has failed is repeated with smaller bursts.

use std::collections::HashMap;
use std::time::Duration;

use muster_control::AgentId;
use tokio::time::Instant;

use crate::v4::session::{BundlePush, ConnectionId};

/// Number of messages in a burst: for the first push, the second one, and all later ones. These need lines of about
/// 250, 40 and 16 kbit/s.
const BURSTS: [usize; 3] = [30, 5, 2];

/// Interval between two bursts.
const BURST_INTERVAL: Duration = Duration::from_secs(1);

/// Pushes of one worker.
#[derive(Default)]
pub(super) struct Pushes {
    by_agent: HashMap<AgentId, Push>,
}

struct Push {
    connection: ConnectionId,
    bundle: BundlePush,
    burst: usize,
    due: Instant,
}

/// Messages that must be sent now.
pub(super) struct Burst {
    pub(super) connection: ConnectionId,
    pub(super) messages: Vec<Vec<u8>>,
    /// Whether this burst ends the push.
    pub(super) is_last: bool,
}

impl Pushes {
    /// Starts a push on a connection. It replaces an unfinished push to the same agent.
    pub(super) fn begin(&mut self, agent: AgentId, connection: ConnectionId, bundle: BundlePush, failures: u32) {
        let burst = BURSTS[(failures as usize).min(BURSTS.len() - 1)];
        self.by_agent.insert(agent, Push { connection, bundle, burst, due: Instant::now() });
    }

    /// Returns whether a push to the agent is in progress.
    pub(super) fn is_under_way(&self, agent: AgentId) -> bool {
        self.by_agent.contains_key(&agent)
    }

    /// Returns the agent with the next burst, and its time.
    pub(super) fn next(&self) -> Option<(AgentId, Instant)> {
        self.by_agent.iter().map(|(agent, push)| (*agent, push.due)).min_by_key(|(_, due)| *due)
    }

    /// Returns the next burst for an agent.
    pub(super) fn burst(&mut self, agent: AgentId) -> Option<Burst> {
        let push = self.by_agent.get_mut(&agent)?;
        let messages = (0..push.burst).map_while(|_| push.bundle.next_message()).collect();
        push.due = Instant::now() + BURST_INTERVAL;
        let (connection, is_last) = (push.connection, push.bundle.is_over());
        if is_last {
            self.by_agent.remove(&agent);
        }
        Some(Burst { connection, messages, is_last })
    }

    /// Ends the push after the end of its connection.
    pub(super) fn end(&mut self, agent: AgentId, connection: ConnectionId) {
        if self.by_agent.get(&agent).is_some_and(|push| push.connection == connection) {
            self.by_agent.remove(&agent);
        }
    }
}
