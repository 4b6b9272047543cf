//! Section `[backup]`: snapshots that the node writes on a schedule.

use std::path::PathBuf;
use std::time::Duration;

use muster_net::settings::{DurationValue, InvalidSetting, at_least};
use muster_net::{section, setting};

use super::error::missing;
use crate::snapshot_file::Recipients;

/// The names of the files have whole seconds.
const SHORTEST_INTERVAL: Duration = Duration::from_secs(1);

section! {
    #[derive(PartialEq)]
    pub(super) struct BackupSection {
        #[sharing = Presence]
        directory: Option<PathBuf> = None;
        interval: Duration = Duration::from_secs(6 * 3_600);
        keep: usize = 28 => at_least(1);
        recipients: Vec<String> = Vec::new();
        unencrypted: bool = false;
    }
}

setting!(from BackupSection => Option<BackupConfig>);

impl BackupSection {
    fn convert(self) -> Result<Option<BackupConfig>, InvalidSetting> {
        if self == Self::default() {
            return Ok(None);
        }
        let Self { directory, interval, keep, recipients, unencrypted } = self;
        let directory = directory.ok_or_else(|| missing("backup.directory", "the other keys of [backup]"))?;
        if interval < SHORTEST_INTERVAL {
            let rule = "must be at least 1s; to turn backups off, remove [backup]";
            return Err(InvalidSetting::new("backup.interval", DurationValue(interval), rule));
        }
        let recipients =
            Recipients::parse(&recipients).map_err(|rule| InvalidSetting::new("backup.recipients", "[...]", rule))?;
        if unencrypted && recipients.is_some() {
            return Err(InvalidSetting::new(
                "backup.unencrypted",
                true,
                "must not be set together with backup.recipients",
            ));
        }
        let lacks_key = recipients.is_none() && !unencrypted;
        Ok(Some(BackupConfig { directory, interval, keep, recipients, lacks_key }))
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
    /// Whether there are no recipients, although the operator has not chosen unencrypted backups.
    pub(crate) lacks_key: bool,
}

#[cfg(test)]
mod tests {
    const UNIT: &str = include_str!("../../../../deploy/packages/muster.service");
    const PAGE: &str = include_str!("../../../../docs/operations/backups.md");

    #[test]
    fn packaged_node_may_write_the_documented_backups() {
        let (_, rest) = PAGE.split_once("\ndirectory = \"/var/lib/").unwrap();
        let (name, _) = rest.split_once('"').unwrap();
        assert!(UNIT.contains(&format!("\nStateDirectory={name}\n")), "{name}");
    }
}
