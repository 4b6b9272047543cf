//! Notices that Wazuh has served agents on its own since the node last ran.
//!
//! The node would otherwise overwrite the manager with its old state, and so bring back removed agents and users. remoted
//! counts the messages that it sends to agents in a file, and sends none beside a node.

use std::path::{Path, PathBuf};

use anyhow::ensure;
use muster_manager::Home;
use muster_manager::setup::{Account, safe_fs};

/// Name of the copy of remoted's counter in the data directory.
const COPY: &str = "wazuh-counter";

/// remoted's counter before the node starts.
pub(super) struct SentMessages {
    account: Account,
    copy: PathBuf,
    content: Vec<u8>,
}

impl SentMessages {
    /// Reads the counter.
    ///
    /// # Errors
    /// Fails if it has grown since the last start of this node. A lower one comes from a new or restored volume.
    pub(super) fn check(home: &Home, data_dir: &Path) -> anyhow::Result<Self> {
        let (account, copy) = (Account::of_manager(home)?, data_dir.join(COPY));
        let content = safe_fs::read_as(&account, &home.join("queue/rids/sender_counter"))?.unwrap_or_default();
        ensure!(
            safe_fs::read_as(&account, &copy)?.is_none_or(|last| parse(&content) <= parse(&last)),
            "Wazuh has served agents since this node last ran, so the node's data is outdated. To move to muster again, \
             delete muster's volumes on all nodes. If the cluster kept running and only this container ran without \
             muster, delete {}",
            copy.display()
        );
        Ok(Self { account, copy, content })
    }

    /// Writes the copy. The data directory must exist.
    ///
    /// # Errors
    /// Fails if it cannot be written.
    pub(super) fn save(self) -> anyhow::Result<()> {
        Ok(self.account.run(|| safe_fs::write_private(&self.copy, &self.content))??)
    }
}

/// Parses `HIGH:LOW:`. remoted does not truncate the file, so the rest of a longer value may follow.
fn parse(content: &[u8]) -> Vec<u32> {
    String::from_utf8_lossy(content).split(':').take(2).map_while(|number| number.parse().ok()).collect()
}
