//! Rules for the configurations that `muster dev` writes.
//!
//! Users append an `[events]` section to these files, and TOML allows only one definition of a table. So the files
//! cannot set `events.allow_no_receiver`, and the node recognizes a development cluster instead.

use std::borrow::Cow;

use super::Config;

/// Id of a development cluster. The certificates contain it.
pub(crate) const CLUSTER_ID: &str = "dev";

/// Start of the first line of each file.
const HEADER: &str = "# `muster dev` writes these sections";

/// The line that version 0.4.0 wrote above the first section.
const DOTTED_KEY: &str = "\nevents.allow_no_receiver = true";

impl Config {
    /// Returns whether the node belongs to a development cluster, which no agent or node on another host can reach.
    pub(super) fn is_in_dev_cluster(&self) -> bool {
        let mut addresses = [self.peers.listen, self.channel.listen].into_iter().chain(self.https_agents.listen);
        self.cluster.id.as_str() == CLUSTER_ID && addresses.all(|address| address.ip().is_loopback())
    }
}

/// Removes the dotted key from a file of version 0.4.0 that is not valid TOML with it. Line numbers stay the same.
pub(super) fn without_conflicting_key(text: &str) -> Cow<'_, str> {
    if text.starts_with(HEADER) && text.parse::<toml::Table>().is_err() {
        Cow::Owned(text.replacen(DOTTED_KEY, "\n", 1))
    } else {
        Cow::Borrowed(text)
    }
}
