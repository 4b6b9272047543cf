//! Group files on the disk of an agent, and their transfer (`docs/internals/agent-protocol.md`, sections 4.4 and 4.8).

use std::time::Duration;

use md5::{Digest, Md5};

use crate::bundle::{Bundle, BundleReader};

/// MD5 checksum of zero bytes. Agents report it while a file is being transferred.
const EMPTY: &str = "d41d8cd98f00b204e9800998ecf8427e";

/// Group files of an agent. They remain after a restart.
#[derive(Debug)]
pub(super) struct SharedFiles {
    /// Checksum of `merged.mg`, if the file exists.
    checksum: Option<String>,
    /// Previous checksum. After a refused file, the agent reports it once.
    cached: Option<String>,
    /// Checksum of `agent.conf`, if the file exists.
    config_sum: Option<String>,
    ar_conf: String,
    transfer: Option<Transfer>,
    /// Whether the last files that the agent accepted end its log collector.
    pub(super) stops_collector: bool,
    /// The log collector, which reads the files only when it starts.
    pub(super) collector: Collector,
}

/// The last process of the log collector.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Collector {
    pub(super) started: Duration,
    pub(super) has_stopped: bool,
}

#[derive(Debug)]
struct Transfer {
    expected: String,
    checksum: Md5,
    bundle: BundleReader,
}

/// Result of a transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Taken {
    /// No transfer was active.
    Nothing,
    /// The checksum was wrong, or the file could not be stored. The file is deleted.
    Refused,
    /// The files are stored, also if the agent rejects their configuration.
    Stored(Bundle),
}

impl SharedFiles {
    /// Creates the files of a new agent.
    pub(super) fn new(has_ar_conf: bool) -> Self {
        let ar_conf = if has_ar_conf { "restart-ossec0 \nrestart-wazuh0 ".to_owned() } else { String::new() };
        Self {
            checksum: None,
            cached: None,
            config_sum: None,
            ar_conf,
            transfer: None,
            stops_collector: false,
            collector: Collector::default(),
        }
    }

    /// Starts the daemons with these files. As with real agents, no two starts are in the same second.
    pub(super) fn load(&mut self, now: Duration) {
        let started = now.max(self.collector.started + Duration::from_secs(1));
        self.collector = Collector { started, has_stopped: self.stops_collector };
    }

    /// Returns whether `ar.conf` contains this command.
    pub(super) fn names_command(&self, command: &str) -> bool {
        self.ar_conf.lines().any(|line| line.split(' ').next() == Some(command))
    }

    /// Starts a transfer. An unfinished one is discarded.
    pub(super) fn open(&mut self, md5: &str) {
        self.transfer =
            Some(Transfer { expected: md5.to_owned(), checksum: Md5::new(), bundle: BundleReader::default() });
    }

    /// Returns whether a transfer is active.
    pub(super) fn is_open(&self) -> bool {
        self.transfer.is_some()
    }

    /// Adds the next part of the file.
    pub(super) fn feed(&mut self, bytes: &[u8]) {
        if let Some(transfer) = &mut self.transfer {
            transfer.checksum.update(bytes);
            transfer.bundle.feed(bytes);
        }
    }

    /// Ends the transfer. Agents compare the checksum as text, so upper case letters are refused.
    pub(super) fn close(&mut self, can_store: bool) -> Taken {
        let Some(transfer) = self.transfer.take() else { return Taken::Nothing };
        let checksum = hex::encode(transfer.checksum.finalize());
        let bundle = transfer.bundle.finish().filter(|_| can_store && checksum == transfer.expected);
        let Some(bundle) = bundle else {
            self.invalidate();
            return Taken::Refused;
        };
        self.checksum = Some(checksum);
        self.cached = None;
        self.ar_conf = bundle.ar_conf.clone().unwrap_or_default();
        self.config_sum.clone_from(&bundle.config_sum);
        Taken::Stored(bundle)
    }

    /// Cancels the transfer because of another message. Returns whether one was active.
    pub(super) fn interrupt(&mut self) -> bool {
        let was_open = self.transfer.take().is_some();
        if was_open {
            self.invalidate();
        }
        was_open
    }

    fn invalidate(&mut self) {
        self.cached = self.checksum.take();
    }

    /// Returns the checksum for the next report.
    pub(super) fn report(&mut self) -> Option<String> {
        if self.is_open() { Some(EMPTY.to_owned()) } else { self.cached.take().or_else(|| self.checksum.clone()) }
    }

    /// Returns the checksum of `agent.conf` for reports.
    pub(super) fn config_sum(&self) -> Option<&str> {
        self.config_sum.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUNDLE: &[u8] =
        b"#web\n!31 ar.conf\nrestart-wazuh0 - restart-wazuh\n!30 agent.conf\n<agent_config></agent_config>\n";

    fn take(files: &mut SharedFiles, bytes: &[u8], md5: &str) -> Taken {
        files.open(md5);
        bytes.chunks(10).for_each(|piece| files.feed(piece));
        files.close(true)
    }

    fn checksum(bytes: &[u8]) -> String {
        hex::encode(Md5::digest(bytes))
    }

    #[test]
    fn file_with_the_right_checksum_is_stored_and_reported() {
        let mut files = SharedFiles::new(false);
        assert_eq!((files.report(), files.names_command("restart-wazuh0")), (None, false));
        assert!(matches!(take(&mut files, BUNDLE, &checksum(BUNDLE)), Taken::Stored(Bundle { rejected: None, .. })));
        assert_eq!(files.report(), Some(checksum(BUNDLE)));
        assert!(files.names_command("restart-wazuh0") && !files.names_command("restart-ossec0"));
        assert!(files.config_sum().is_some());
    }

    #[test]
    fn wrong_checksum_discards_the_old_file_after_one_keepalive() {
        let mut files = SharedFiles::new(false);
        take(&mut files, BUNDLE, &checksum(BUNDLE));
        assert_eq!(take(&mut files, BUNDLE, &checksum(BUNDLE).to_uppercase()), Taken::Refused);
        assert_eq!((files.report(), files.report()), (Some(checksum(BUNDLE)), None));
        assert!(files.names_command("restart-wazuh0"), "the previous files still exist");
    }

    #[test]
    fn keepalive_during_a_push_has_the_empty_checksum() {
        let mut files = SharedFiles::new(true);
        files.open(&checksum(BUNDLE));
        files.feed(&BUNDLE[..10]);
        assert_eq!(files.report().as_deref(), Some(EMPTY));
        assert!(files.interrupt() && !files.interrupt());
        assert_eq!((files.report(), files.close(true)), (None, Taken::Nothing));
    }

    #[test]
    fn bundle_without_agent_conf_replaces_the_previous_one() {
        let mut files = SharedFiles::new(true);
        let bundle = b"#web\n!1 a\nb";
        assert!(matches!(take(&mut files, bundle, &checksum(bundle)), Taken::Stored(Bundle { rejected: Some(_), .. })));
        assert_eq!(files.report(), Some(checksum(bundle)));
        assert!(!files.names_command("restart-wazuh0"));
    }
}
