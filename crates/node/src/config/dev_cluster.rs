//! Rules for the configurations that `muster dev` writes.
//!
//! Users append an `[events]` section to these files, and TOML allows only one definition of a table. So the files
//! cannot set `events.allow_no_receiver`, and the node recognizes a development cluster instead.

use super::Config;

/// Id of a development cluster. The certificates contain it. A restore appends a dash and random digits.
pub(crate) const CLUSTER_ID: &str = "dev";

impl Config {
    /// Returns whether the node belongs to a development cluster, which no agent or node on another host can reach.
    pub(super) fn is_in_dev_cluster(&self) -> bool {
        let mut addresses = [self.peers.listen, self.channel.listen].into_iter().chain(self.https_agents.listen);
        self.cluster.id.as_str().split('-').next() == Some(CLUSTER_ID)
            && addresses.all(|address| address.ip().is_loopback())
    }
}
