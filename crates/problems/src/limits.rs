//! Limits above which something is a problem.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_control::{Agent, GroupName, Millis};

/// Longest default time between the warning about a certificate and its expiry: 30 days.
const CERTIFICATE_WARNING: Millis = Millis::from_secs(30 * 86_400);

/// Limits above which something is a problem, and delays of notifications.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Time after which a node that does not run is lost. Default: 1 min.
    pub node_lost_after: Duration,
    /// Time without a message after which an agent is silent. Zero: never. Default: 1 h.
    pub agent_silent_after: Duration,
    /// The same for the agents of some groups. If an agent has several of these groups, the last one counts.
    pub group_silent_after: BTreeMap<GroupName, Duration>,
    /// Time without an event after which a connected agent of a group is quiet. Zero: never. The last group counts.
    pub group_quiet_after: BTreeMap<GroupName, Duration>,
    /// Time in which further agents are added to a notification before it is sent. Default: 1 min.
    pub agents_wait: Duration,
    /// Shortest time between two notifications about agents of the same kind. Default: 10 min.
    pub agents_interval: Duration,
    /// Free disk space below which a node reports little disk space, in bytes. Zero: never. Default: 2 GiB.
    pub disk_space_bytes: u64,
    /// Time for which a cluster may run without scheduled backups. Zero: for ever. Default: 1 h.
    pub no_backup_after: Duration,
    /// Time before the expiry of a certificate. Zero: never. By default, it depends on the lifetime.
    pub certificate_expiry: Option<Duration>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            node_lost_after: Duration::from_secs(60),
            agent_silent_after: Duration::from_secs(3_600),
            group_silent_after: BTreeMap::new(),
            group_quiet_after: BTreeMap::new(),
            agents_wait: Duration::from_secs(60),
            agents_interval: Duration::from_secs(600),
            disk_space_bytes: 2 << 30,
            no_backup_after: Duration::from_secs(3_600),
            certificate_expiry: None,
        }
    }
}

impl Limits {
    /// Returns how long before its expiry a certificate is a problem. By default, this is the last quarter of its
    /// lifetime, because automatic renewals usually begin with the last third. Earlier versions report no lifetime.
    pub fn certificate_warning(&self, lifetime: Option<Millis>) -> Millis {
        let quarter = lifetime.map_or(CERTIFICATE_WARNING, |lifetime| Millis::new(lifetime.get() / 4));
        self.certificate_expiry.map_or(quarter.min(CERTIFICATE_WARNING), Millis::from)
    }

    /// Returns the shortest time after which any agent is silent. `None`: no agent ever is.
    pub fn shortest_silence(&self) -> Option<Duration> {
        let limits = self.group_silent_after.values().copied().chain([self.agent_silent_after]);
        limits.filter(|limit| !limit.is_zero()).min()
    }

    /// Returns the time without a message after which an agent is silent. `None`: never.
    pub(crate) fn silent_after(&self, agent: &Agent) -> Option<Millis> {
        let of_group = || agent.groups.iter().rev().find_map(|group| self.group_silent_after.get(group)).copied();
        let of_group = if self.group_silent_after.is_empty() { None } else { of_group() };
        let limit = of_group.unwrap_or(self.agent_silent_after);
        (!limit.is_zero()).then(|| limit.into())
    }
}
