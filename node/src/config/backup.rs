//! Section `[backup]`: snapshots that the node writes on a schedule.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::unit::DurationValue;
use crate::snapshot_file::Recipients;

/// The section as serde reads it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawBackup {
    pub(crate) directory: Option<PathBuf>,
    pub(crate) interval: DurationValue,
    pub(crate) keep: usize,
    pub(crate) recipients: Vec<String>,
}

impl Default for RawBackup {
    fn default() -> Self {
        let interval = DurationValue(Duration::from_secs(6 * 3_600));
        Self { directory: None, interval, keep: 28, recipients: Vec::new() }
    }
}

/// Schedule, place and encryption of the backups of a node.
#[derive(Clone, Debug)]
pub(crate) struct BackupConfig {
    pub(crate) directory: PathBuf,
    pub(crate) interval: Duration,
    /// Number of backups of this node that stay in the directory.
    pub(crate) keep: usize,
    /// `None`: the backups are not encrypted.
    pub(crate) recipients: Option<Recipients>,
}

#[cfg(test)]
mod tests {
    const UNIT: &str = include_str!("../../../deploy/packages/muster.service");
    const PAGE: &str = include_str!("../../../docs/operations/backups.md");

    #[test]
    fn packaged_node_may_write_the_documented_backups() {
        let (_, rest) = PAGE.split_once("\ndirectory = \"/var/lib/").unwrap();
        let (name, _) = rest.split_once('"').unwrap();
        assert!(UNIT.contains(&format!("\nStateDirectory={name}\n")), "{name}");
    }
}
