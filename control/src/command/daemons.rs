//! The daemons of an agent, and what its owner reports about them.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::base::{CommandId, Epoch, Millis, Timestamp, levels};

/// A daemon that runs beside `wazuh-agentd`. The agent stays connected if it ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Daemon {
    /// Runs active responses, restarts and reloads.
    Execd = 1,
    /// Monitors files.
    Syscheckd = 2,
    /// Collects logs.
    Logcollector = 4,
    /// Runs the modules, such as the inventory.
    Modulesd = 8,
}

impl Daemon {
    /// All daemons, in the order in which an agent starts them.
    pub const ALL: [Self; 4] = [Self::Execd, Self::Syscheckd, Self::Logcollector, Self::Modulesd];

    /// Returns the name of the program.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Execd => "wazuh-execd",
            Self::Syscheckd => "wazuh-syscheckd",
            Self::Logcollector => "wazuh-logcollector",
            Self::Modulesd => "wazuh-modulesd",
        }
    }
}

/// A set of daemons. The log stores the sum of their numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct Daemons(#[n(0)] u8);
levels! { value Daemons }

impl Daemons {
    /// The empty set.
    pub const NONE: Self = Self(0);
    /// All daemons.
    pub const ALL: Self = Self(15);

    /// Returns whether the set has no daemon.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns whether the set has this daemon.
    pub const fn contains(self, daemon: Daemon) -> bool {
        self.0 & daemon as u8 != 0
    }

    /// Returns the set with this daemon.
    #[must_use]
    pub const fn with(self, daemon: Daemon) -> Self {
        Self(self.0 | daemon as u8)
    }

    /// Returns the daemons that are not in the other set.
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Returns the daemons, in the order of [`Daemon::ALL`].
    pub fn iter(self) -> impl Iterator<Item = Daemon> {
        Daemon::ALL.into_iter().filter(move |daemon| self.contains(*daemon))
    }
}

impl fmt::Display for Daemons {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.iter().map(Daemon::as_str).collect::<Vec<_>>().join(", "))
    }
}

/// The progress of a staged version on one agent, before the agent has confirmed or failed the version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StagedTest {
    /// The command.
    pub command: CommandId,
    /// Time at which the delivery ends without further evidence.
    pub due: Timestamp,
    /// Daemons that answered before the change, and are known not to answer now. They may still start.
    pub silent: Daemons,
}

/// The state of an agent's log collector, from the collector's statistics. Daemons read the group files only when they start, and
/// the collector is the only daemon that reports its start time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum CollectorProcess {
    /// The agent did not reply, or is too old to have statistics.
    #[n(0)]
    Unknown,
    /// The collector does not run.
    #[n(1)]
    Stopped,
    /// The collector runs but has no statistics: the process is in its first minute, or statistics are turned off.
    #[n(2)]
    WithoutStatistics,
    /// It started at this local time of the agent, as the number `YYYYMMDDhhmmss`.
    #[n(3)]
    Started(#[n(0)] u64),
}
levels! { enum CollectorProcess { V0_5: Unknown, Stopped, WithoutStatistics, Started(a) } }

impl CollectorProcess {
    /// Checks whether this report certainly shows a newer process than the `earlier` report.
    pub(crate) fn replaces(self, earlier: Self) -> bool {
        let runs = matches!(self, Self::Started(_) | Self::WithoutStatistics);
        runs && matches!(earlier, Self::Started(_) | Self::Stopped) && self != earlier
    }
}

/// The log collector before an agent got a staged version, and whether it has started again since.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CollectorBaseline {
    /// Session in which the owner asked. It is `None` if the owner has to ask again.
    #[n(0)]
    pub epoch: Option<Epoch>,
    /// The process at that time.
    #[n(1)]
    pub process: CollectorProcess,
    /// Whether the last check after the soak time found another process.
    #[n(2)]
    pub is_replaced: bool,
}

/// What an owner has found out by asking the daemons of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum DaemonReport {
    /// The baseline: these daemons answered before the agent got a staged version. It is empty if later answers would
    /// prove nothing. From [`FeatureLevel::V0_5`](crate::FeatureLevel::V0_5) on, it also has the log collector.
    #[n(0)]
    Before(#[n(0)] Daemons, #[n(1)] Option<CollectorProcess>),
    /// The answers of an agent that has a staged version.
    #[n(1)]
    After {
        /// Daemons that answered.
        #[n(0)]
        answered: Daemons,
        /// Clock of the state that the owner had when it began to ask.
        #[n(1)]
        asked_at: Timestamp,
        /// The log collector, from [`FeatureLevel::V0_5`](crate::FeatureLevel::V0_5) on.
        #[n(2)]
        collector: Option<CollectorProcess>,
    },
    /// The log collector has stopped, or runs again. This report names no command.
    #[n(2)]
    Collector {
        /// Whether it has stopped.
        #[n(0)]
        is_stopped: bool,
    },
}
levels! { enum DaemonReport { V0_4: Before(a, b: V0_5), After { answered, asked_at, collector: V0_5 }, Collector { is_stopped } } }

/// Answers that the delivery of a staged version waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DaemonCheck {
    /// The command.
    pub command: CommandId,
    /// End of the soak time: earlier answers do not count. It is `None` if the check is for the baseline.
    pub soaked_at: Option<Timestamp>,
    /// Answers after the soak time that the log has already.
    pub reported: Option<Daemons>,
    /// Time for the answers.
    pub within: Millis,
    /// Whether the report has to include the [`CollectorProcess`].
    pub needs_collector: bool,
    /// Whether the agent is a canary. Only its baseline waits for the first statistics of the collector.
    pub is_canary: bool,
}

impl DaemonCheck {
    /// Returns whether the check is for the baseline. The agent must not get its files until the log has it.
    pub const fn is_baseline(&self) -> bool {
        self.soaked_at.is_none()
    }
}
