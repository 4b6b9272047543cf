//! Checks from a standby that the network delivers a floating address to its holder.
//!
//! The holder cannot see that a cloud or a switch with anti-spoofing drops the packets of an address that it does not know.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use muster_control::{Node, NodeId};
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

const PROBE_INTERVAL: Duration = Duration::from_secs(5);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The running check of one address on one holder.
pub(super) struct Reachability {
    pub(super) holder: NodeId,
    fault: watch::Receiver<Option<String>>,
    _task: AbortOnDropHandle<()>,
}

impl Reachability {
    /// Starts the check. A firewall may close the port to other hosts, so a fault needs a response at the holder's own address.
    pub(super) fn watch(holder: &Node, floating: SocketAddr) -> Self {
        let (own, (sender, fault)) = (holder.address.as_str().to_owned(), watch::channel(None));
        let text = format!(
            "reaches {} at {own}, but not at the floating address {}, so agents probably cannot either: allow that address \
             in the firewall and in the network's anti-spoofing (port security), or use a load balancer",
            holder.name,
            floating.ip()
        );
        let task = tokio::spawn(async move {
            loop {
                let is_blocked = !responds(floating).await && responds((own.as_str(), floating.port())).await;
                sender.send_replace(is_blocked.then(|| text.clone()));
                sleep(PROBE_INTERVAL).await;
            }
        });
        Self { holder: holder.id, fault, _task: AbortOnDropHandle::new(task) }
    }

    /// Returns the result of the last probe, in words that follow the name of this node.
    pub(super) fn fault(&self) -> Option<String> {
        self.fault.borrow().clone()
    }
}

async fn responds(address: impl ToSocketAddrs) -> bool {
    let result = timeout(PROBE_TIMEOUT, TcpStream::connect(address)).await;
    result.is_ok_and(|connected| connected.map_or_else(|error| error.kind() == ErrorKind::ConnectionRefused, |_| true))
}
