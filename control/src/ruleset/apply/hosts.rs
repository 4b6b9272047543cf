//! Nodes that run beside a Wazuh manager.

use crate::base::Millis;
use crate::cluster::Node;
use crate::control::Control;
use crate::ruleset::RulesetHost;

/// Time after the start of a node in which it still counts as a host, although it has not reported yet.
const FIRST_REPORT_WITHIN: Millis = Millis::from_secs(60);

impl Control {
    /// Returns the nodes that run beside a manager, with their last reports, in order of their ids. It includes those
    /// that are down. A node that was restarted without a manager reports no more, and is left out after a minute.
    pub fn ruleset_hosts(&self) -> impl Iterator<Item = (&Node, &RulesetHost)> {
        let hosts = self.ruleset.hosts.values().filter_map(|host| Some((self.nodes.get(&host.node)?, &**host)));
        hosts.filter(|(node, host)| {
            let is_starting = self.clock < node.started_at.plus(FIRST_REPORT_WITHIN);
            host.generation == node.generation || is_starting
        })
    }
}
