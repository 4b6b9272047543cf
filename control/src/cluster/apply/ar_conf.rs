//! Derives `ar.conf` from the active responses of all nodes.

use crate::cluster::ar_conf;
use crate::control::Control;
use crate::group::FileContent;

impl Control {
    /// Returns the `ar.conf` of all agents.
    pub fn ar_conf(&self) -> &FileContent {
        &self.ar_conf
    }

    /// Updates `ar.conf` after a change of the nodes. Returns whether it has changed.
    pub(crate) fn update_ar_conf(&mut self) -> bool {
        let updated = ar_conf(self.nodes.values().filter_map(|node| node.responses.as_deref()));
        let has_changed = updated != self.ar_conf;
        if has_changed {
            self.ar_conf = updated;
            self.agents.invalidate_checksums(&self.groups.keys().cloned().collect());
        }
        has_changed
    }
}
