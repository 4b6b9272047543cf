//! Section `[backup]`: snapshots that the node writes on a schedule.

use std::path::PathBuf;
use std::time::Duration;

use muster_net::settings::{DurationValue, InvalidSetting, at_least};
use muster_net::{section, setting};

use crate::snapshot_file::Recipients;

/// The names of the files have whole seconds.
const SHORTEST_INTERVAL: Duration = Duration::from_secs(1);

section! {
    pub(super) struct BackupSection {
        enabled: bool = true;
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
        let Self { enabled, directory, interval, keep, recipients, unencrypted } = self;
        if interval < SHORTEST_INTERVAL {
            let rule = "must be at least 1s; to turn backups off, set backup.enabled = false";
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
        let needs_key = recipients.is_none() && !unencrypted;
        let (lacks_key, generates_key) = (needs_key && directory.is_some(), needs_key && directory.is_none());
        let directory = directory.unwrap_or_default();
        Ok(enabled.then_some(BackupConfig { directory, interval, keep, recipients, lacks_key, generates_key }))
    }
}

/// Schedule, place and encryption of the backups of a node.
#[derive(Clone, Debug)]
pub(crate) struct BackupConfig {
    /// Without the key, it is empty until [`Config::place_backups`](super::Config::place_backups) sets the default.
    pub(crate) directory: PathBuf,
    pub(crate) interval: Duration,
    /// Number of backups of this node that stay in the directory.
    pub(crate) keep: usize,
    /// `None`: the backups are not encrypted, unless the node generates a key.
    pub(crate) recipients: Option<Recipients>,
    /// Whether the operator has named a directory, but has chosen neither recipients nor unencrypted backups.
    pub(crate) lacks_key: bool,
    /// Whether the operator has chosen none of these, so that the node generates a key.
    pub(crate) generates_key: bool,
}

impl super::Config {
    /// Puts backups without a directory into the data directory. A development cluster needs none.
    pub(super) fn place_backups(&mut self) {
        let is_trial = self.is_in_dev_cluster();
        self.backup.take_if(|backup| is_trial && backup.generates_key);
        if let Some(backup) = self.backup.as_mut().filter(|backup| backup.directory.as_os_str().is_empty()) {
            backup.directory = self.node.data_dir.join(super::host_files::DEFAULT_BACKUPS);
        }
    }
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
