//! Checks the settings of scheduled backups.

use std::path::Path;
use std::time::Duration;

use super::{at_least, resolve, value};
use crate::config::backup::{BackupConfig, RawBackup};
use crate::config::error::ConfigError;
use crate::snapshot_file::Recipients;

/// The names of the files have whole seconds.
const SHORTEST_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn config(raw: &RawBackup, base: &Path) -> Result<Option<BackupConfig>, ConfigError> {
    let Some(directory) = &raw.directory else {
        if *raw == RawBackup::default() {
            return Ok(None);
        }
        return Err(value("backup.directory", "missing", "required with the other keys of [backup]"));
    };
    if raw.interval.0 < SHORTEST_INTERVAL {
        return Err(value("backup.interval", raw.interval, "at least 1s; for no backups, remove [backup]"));
    }
    Ok(Some(BackupConfig {
        directory: resolve("backup.directory", directory, base)?,
        interval: raw.interval.0,
        keep: at_least("backup.keep", raw.keep, 1)?,
        recipients: Recipients::parse(&raw.recipients)
            .map_err(|rule| value("backup.recipients", "[...]", rule.to_string()))?,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_backup_settings_name_their_key() {
        let parse = |text: &str| config(&toml::from_str(text).unwrap(), Path::new("/etc/muster"));
        assert!(parse("").unwrap().is_none());
        assert_eq!(parse("directory = 'b'").unwrap().unwrap().directory, Path::new("/etc/muster/b"));
        for (text, expected) in [
            ("keep = 3", "backup.directory = missing"),
            ("directory = 'b'\nkeep = 0", "backup.keep = 0: at least 1"),
            ("directory = 'b'\ninterval = '0s'", "backup.interval = 0ms: at least 1s"),
            ("directory = 'b'\nrecipients = ['AGE-SECRET-KEY-1XYZ']", "recipient 1 is a private key"),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains("XYZ"), "{error}");
        }
    }
}
