//! The TCP connections that agents have opened to the floating addresses.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use muster_control::AgentId;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The connections, by their local address.
pub(crate) struct FloatingConnections(HashMap<IpAddr, AddressConnections>);

/// The connections to one address. Clones share them.
#[derive(Clone)]
pub(crate) struct AddressConnections(Arc<Mutex<State>>);

struct State {
    /// Number of connections of each agent.
    agents: HashMap<AgentId, usize>,
    /// The agents that got a reconnect request. `None` while the address accepts connections.
    told: Option<HashSet<AgentId>>,
    hang_up: CancellationToken,
    channel_hang_up: CancellationToken,
}

/// Counts a connection of an agent until it is dropped.
pub(crate) struct CountedConnection(AddressConnections, AgentId);

impl FloatingConnections {
    /// `hang_up` closes all connections of the channel.
    pub(crate) fn new(addresses: &[IpAddr], hang_up: &CancellationToken) -> Self {
        let state = || State {
            agents: HashMap::new(),
            told: None,
            hang_up: hang_up.child_token(),
            channel_hang_up: hang_up.clone(),
        };
        Self(addresses.iter().map(|address| (*address, AddressConnections(Arc::new(Mutex::new(state()))))).collect())
    }

    pub(crate) fn get(&self, local: IpAddr) -> Option<AddressConnections> {
        self.0.get(&local.to_canonical()).cloned()
    }

    /// Returns whether an agent is connected through a floating address.
    pub(crate) fn has(&self, agent: AgentId) -> bool {
        self.0.values().any(|address| address.state().agents.contains_key(&agent))
    }

    /// Waits for one `interval`, and for another whenever agents have left in the last one.
    pub(crate) async fn wait_while_agents_leave(&self, interval: Duration) {
        let agents = || self.0.values().map(AddressConnections::agents).sum::<usize>();
        loop {
            let before = agents();
            sleep(interval).await;
            if agents() >= before {
                return;
            }
        }
    }
}

impl AddressConnections {
    pub(crate) fn is_open(&self) -> bool {
        self.state().told.is_none()
    }

    /// Returns the token that closes a new connection.
    pub(crate) fn hang_up(&self) -> CancellationToken {
        self.state().hang_up.child_token()
    }

    pub(crate) fn count(&self, agent: AgentId) -> CountedConnection {
        *self.state().agents.entry(agent).or_default() += 1;
        CountedConnection(self.clone(), agent)
    }

    pub(super) fn agents(&self) -> usize {
        self.state().agents.len()
    }

    pub(super) fn open(&self) {
        self.state().told = None;
    }

    /// Refuses new connections. Returns the agents that have to reconnect, each only once.
    pub(super) fn turn_away(&self) -> Vec<AgentId> {
        let State { agents, told, .. } = &mut *self.state();
        let told = told.get_or_insert_default();
        agents.keys().copied().filter(|agent| told.insert(*agent)).collect()
    }

    /// Closes the present connections, because their packets now go to another host.
    pub(super) fn close_all(&self) {
        let State { hang_up, channel_hang_up, .. } = &mut *self.state();
        std::mem::replace(hang_up, channel_hang_up.child_token()).cancel();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no code panics while it holds this lock")
    }
}

impl Drop for CountedConnection {
    fn drop(&mut self) {
        let agents = &mut self.0.state().agents;
        if let Some(count @ 2..) = agents.remove(&self.1) {
            agents.insert(self.1, count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stop_waits_while_agents_keep_leaving() {
        let ip = IpAddr::from([192, 0, 2, 1]);
        let connections = FloatingConnections::new(&[ip], &CancellationToken::new());
        let [_stuck, leaving @ ..] = [1, 2, 3, 4].map(|id| connections.get(ip).unwrap().count(AgentId::new(id)));
        let start = Instant::now();
        let leave = async {
            for connection in leaving {
                sleep(Duration::from_millis(2_500)).await;
                drop(connection);
            }
        };
        tokio::join!(connections.wait_while_agents_leave(Duration::from_secs(3)), leave);
        assert_eq!(start.elapsed().as_secs(), 12);
    }
}
