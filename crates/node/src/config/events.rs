//! The section `[events]`: where the events of agents go.

use std::path::{Path, PathBuf};

use muster_gateway::events::EventsConfig;
use muster_manager::Home;
use muster_net::section;
use muster_net::settings::{InvalidSetting, Key, Size, at_least};

section! {
    /// Settings for the events of both gateways.
    pub(crate) struct EventsSection {
        socket: Option<PathBuf> = None;
        answers: Option<PathBuf> = None;
        /// `ar.conf` of the manager on this host, which lists the active responses of its analysis daemon.
        active_responses: Option<PathBuf> = None;
        engine_socket: Option<PathBuf> = None;
        /// Whether the node is meant to run without a receiver for events.
        allow_no_receiver: bool = false;
        backlog: usize as Size = EventsConfig::default().backlog => at_least(Size(64 << 10));
        /// Without it, a spool takes the free disk space, or half of it if the alerts may be on the same disk.
        spool_size: Option<u64> as Size = None => off_or_usable;
    }
}

fn off_or_usable(size: &Option<Size>, key: &Key<'_>) -> Result<(), InvalidSetting> {
    let Some(size) = size else { return Ok(()) };
    let rule = "must be at least 1MiB, or \"0B\" to turn the spool off";
    if size.0 == 0 || *size >= Size::MIB { Ok(()) } else { Err(key.invalid(size, rule)) }
}

impl EventsSection {
    /// Checks that the sockets have different paths, and takes missing paths from the manager on this host.
    pub(super) fn check(&mut self, manager: Option<&Home>) -> Result<(), InvalidSetting> {
        for (key, other) in [("events.answers", &self.answers), ("events.engine_socket", &self.engine_socket)] {
            if let Some(path) = other.as_ref().filter(|_| *other == self.socket) {
                return Err(InvalidSetting::new(key, path.display(), "must differ from events.socket"));
            }
        }
        self.socket = self.socket.take().or(manager.map(Home::events_socket));
        // Without `manager.home`, the socket for replies may show where the manager is.
        let home = self.answers.as_ref().and_then(|answers| answers.to_str()?.strip_suffix("queue/alerts/ar"));
        let ar_conf = manager.map(Home::ar_conf).or(home.map(|home| Path::new(home).join("etc/shared/ar.conf")));
        self.active_responses = self.active_responses.take().or(ar_conf);
        Ok(())
    }
}
