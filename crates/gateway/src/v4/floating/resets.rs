//! Resets the connections that agents still have to the previous holder of an address.
//!
//! An agent would notice the takeover only at its next write, and lose that event. The new holder therefore sends one SYN
//! with the addresses and ports of the old connection. The agent's kernel replies with an ACK, and this host's kernel
//! answers that with a valid reset (RFC 9293, section 3.5.1). This needs no privileges, and ends no connection to this host.
//!
//! The node sends each SYN once, and does not check its effect. NAT and stateful firewalls drop the SYN, so an agent
//! behind them notices the takeover only at its next event or keepalive.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use muster_control::{AgentId, NodeId};
use muster_raft::Replica;
use socket2::{Domain, Socket, Type};
use tokio::time::sleep;

/// Agents reconnect at once, so at most 5,000 per second get a reset.
const BATCH: usize = 100;
const BATCH_DELAY: Duration = Duration::from_millis(20);

/// Resets the connections of a node's agents to `local`. Its other agents get a SYN too, which has no effect.
pub(super) async fn reset_agents_of(node: NodeId, local: SocketAddr, replica: Replica) {
    let agents = Vec::from_iter(replica.view().control.agents().with_session_on(node));
    let peer_of = |agent: &AgentId| -> Option<SocketAddr> {
        let control = replica.view().control;
        let session = control.agents().get(*agent)?.session.as_ref().filter(|session| session.node == node)?;
        session.peer.as_str().parse().ok()
    };
    let mut result = Ok(());
    for batch in agents.chunks(BATCH) {
        for peer in batch.iter().filter_map(peer_of) {
            result = result.and(send_syn(local, peer));
        }
        sleep(BATCH_DELAY).await;
    }
    if let Err(error) = result {
        tracing::warn!(%local, %error, "cannot reset connections to the previous holder, idle agents reconnect later");
    }
}

fn send_syn(local: SocketAddr, peer: SocketAddr) -> io::Result<()> {
    let socket = Socket::new(Domain::for_address(local), Type::STREAM.nonblocking(), None)?;
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(true)?;
    socket.bind(&local.into())?;
    // The result is "in progress", or concerns only this peer. The kernel needs no open socket to send the reset.
    _ = socket.connect(&peer.into());
    Ok(())
}
