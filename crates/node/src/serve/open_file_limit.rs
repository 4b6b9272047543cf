//! Raises the limit of open files, and divides it among the agent ports. Each connection needs one file.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::config::Config;

/// Smallest and largest number of files that connected agents cannot use. Between them, it is an eighth of the limit.
const MIN_RESERVE: usize = 64;
const MAX_RESERVE: usize = 4_096;

/// Limit of open files below which the node warns at its start.
const LOW_LIMIT: usize = 16_384;

/// The configured limits of the agent ports, lowered so that files remain for the API, the other nodes and the disk.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PortLimits {
    pub(super) channel: usize,
    pub(super) strangers: usize,
    pub(super) enrollment: usize,
    pub(super) https: usize,
}

impl PortLimits {
    /// Returns the limits that fit the open files of this process.
    pub(super) fn of(config: &Config) -> Self {
        let configured = Self {
            channel: config.channel.max_connections,
            strangers: config.channel.max_unauthenticated,
            enrollment: config.enrollment.max_in_flight,
            https: if config.https_agents.listen.is_some() { config.https_agents.max_connections } else { 0 },
        };
        configured.within(open_files())
    }

    fn within(&self, files: usize) -> Self {
        let reserve = (files / 8).clamp(MIN_RESERVE, MAX_RESERVE);
        let for_agents = files.saturating_sub(reserve).max(MIN_RESERVE / 2);
        let https = self.https.min(for_agents / 8);
        let channel = self.channel.min(for_agents - https);
        // Enrollment may also use half of the reserve. It needs two files per slot while replaced connections close.
        let enrollment = self.enrollment.min((for_agents - https - channel + reserve / 2) / 2);
        // A new connection replaces an idle one only at this limit, so the port must not be full before.
        let strangers = self.strangers.min((for_agents - https) / 2);
        Self { channel, strangers, enrollment, https }
    }
}

fn open_files() -> usize {
    getrlimit(Resource::Nofile).current.and_then(|files| usize::try_from(files).ok()).unwrap_or(usize::MAX)
}

/// Logs a warning if the limit of open files allows only a few agents.
pub(super) fn warn_if_low(config: &Config) {
    let open_files = open_files();
    if open_files < LOW_LIMIT && !config.node.witness {
        let max_connections = PortLimits::of(config).channel;
        tracing::warn!(open_files, max_connections, "low open file limit, further agent connections will be closed");
    }
}

/// Raises the soft limit to the hard limit. The soft limit protects programs that cannot handle many files. In many
/// containers and shells it is 1,024, so an idle node would refuse agents.
pub(super) fn take_all() {
    let limit = getrlimit(Resource::Nofile);
    if limit.current == limit.maximum {
        return;
    }
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }) {
        tracing::warn!(%error, open_files = limit.current, "cannot raise the open file limit");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_ports_leave_a_reserve_at_every_limit() {
        for https in [0, 16_384] {
            let configured = PortLimits { channel: 200_000, strangers: 16_384, enrollment: 999, https };
            for files in [256, 1_024, 8_192, 65_536, 200_000] {
                let limits = configured.within(files);
                assert!(limits.channel + limits.https + 2 * limits.enrollment + MIN_RESERVE / 2 <= files, "{limits:?}");
                assert!(limits.channel > files / 2 && limits.strangers < limits.channel, "{limits:?}");
                assert!(limits.enrollment >= 16, "{limits:?}");
            }
            assert_eq!(configured.within(262_144), configured);
            assert_eq!(configured.within(usize::MAX), configured);
        }
    }

    #[test]
    fn open_file_limit_is_raised_to_the_hard_limit() {
        let before = getrlimit(Resource::Nofile);
        setrlimit(Resource::Nofile, Rlimit { current: Some(512), ..before }).unwrap();
        take_all();
        assert_eq!(getrlimit(Resource::Nofile), Rlimit { current: before.maximum, ..before });
    }
}
