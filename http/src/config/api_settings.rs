//! The section `[api]` of the configuration.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use muster_net::settings::{DurationValue, InvalidSetting, Key, Size, Texts, at_least, not_empty, positive};
use muster_net::{Balancer, section};

use super::agent_address::AgentAddress;
use super::oidc::OidcSettings;
use crate::node_origin::NodeOrigin;

section! {
    /// Settings of the API of one node. If Wazuh has the same setting, muster uses the same default.
    pub struct ApiSettings {
        /// Addresses to listen on. Port 0 selects a free port.
        #[sharing = Local]
        listen: Vec<SocketAddr> = vec![SocketAddr::from(([0, 0, 0, 0], 55000))] => not_empty("at least one address");
        /// Certificate chain. With `None`, the node creates one.
        #[sharing = Local]
        certificate: Option<PathBuf> = None;
        /// Private key of this certificate.
        #[sharing = Local]
        key: Option<PathBuf> = None;
        /// Timeout for reads from the cluster, changes and agent queries.
        request_timeout: Duration = Duration::from_secs(10);
        /// Largest request body, in bytes. 0 disables the limit.
        #[key = "max_body"]
        max_body_bytes: usize as Size = 10_485_760;
        /// Requests per minute of one user. Requests without a valid token count for their address. 0 disables the
        /// limit.
        requests_per_minute: u32 = 300;
        /// Failed logins after which a user name is blocked at an address. 0 disables this limit and the next one.
        failed_logins: u32 = 50;
        /// Failed logins of all user names after which an address is blocked. 0 disables the limit.
        failed_logins_per_address: u32 = 200;
        /// Duration of these blocks.
        login_block: Duration = Duration::from_secs(300);
        /// Lifetime of a token. All nodes need the same value, because a node rejects tokens with another lifetime.
        token_lifetime: Duration = Duration::from_secs(900) => positive, whole_seconds;
        /// Passwords that are checked at the same time. One client may use half of them.
        logins_at_once: usize = 2 => at_least(1);
        /// Time after which an unsent command expires. The default leaves time to prove and repeat a lost restart, which takes
        /// over 5 minutes for some agents.
        send_within: Duration = Duration::from_secs(600);
        /// Largest number of open connections. At the limit, a new connection replaces an unauthenticated one of the
        /// address that has most of them, or is closed at once.
        max_connections: usize = 4096 => at_least(1);
        /// Largest number of connections of one user, and of unauthenticated connections of one address. At most a
        /// third of `max_connections` applies.
        connections_per_user: usize = 320 => at_least(1);
        /// Load balancers whose PROXY protocol headers are trusted.
        balancers: Vec<Balancer> as Texts = Vec::new();
        /// Timeout for the TLS handshake, including the PROXY protocol header before it.
        handshake_timeout: Duration = Duration::from_secs(10) => positive;
        /// Timeout for the head of a request, including the wait for its first byte.
        header_timeout: Duration = Duration::from_secs(30) => positive;
        /// Time after which a connection is closed if the client reads nothing of a response.
        write_timeout: Duration = Duration::from_secs(30) => positive;
        /// Largest number of clients that watch changes. One user may have a quarter.
        max_watchers: usize = 1024;
        /// Addresses at which browsers reach the nodes. If a node fails, its web console continues with another one.
        /// Default: the addresses that the nodes have registered, with the port of this node.
        console_nodes: Vec<NodeOrigin> as Texts = Vec::new();
        /// Addresses that new agents get as their servers. Default: the floating addresses, or else those of the nodes.
        agent_addresses: Vec<AgentAddress> as Texts = Vec::new();
        /// Single sign-on.
        oidc: Option<OidcSettings> = None;
    }
}

/// Tokens state their times in seconds.
fn whole_seconds(lifetime: &DurationValue, key: &Key<'_>) -> Result<(), InvalidSetting> {
    if lifetime.0.subsec_nanos() == 0 {
        Ok(())
    } else {
        Err(key.invalid(lifetime, "must be a whole number of seconds"))
    }
}
