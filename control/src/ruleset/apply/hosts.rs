//! Nodes that run beside a Wazuh manager.

use crate::base::Millis;
use crate::cluster::Node;
use crate::control::Control;
use crate::ruleset::{HostState, RulesetHost, RulesetTrial};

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

    /// Returns whether a running host with a loaded ruleset has not had this trial yet. Such a host gets it next.
    pub fn has_next_host(&self, trial: &RulesetTrial) -> bool {
        self.ruleset_hosts().any(|(node, host)| {
            let is_running = node.lease_until.is_some() && node.generation == host.generation;
            is_running && host.state == HostState::Loaded && !trial.hosts.contains(&node.id)
        })
    }
}
