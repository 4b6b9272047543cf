//! The health verdict of a node. Nodes exchange it directly, so it is not part of the log or the state.

use std::net::IpAddr;
use std::time::Duration;

use crate::base::{AgentId, Millis, Timestamp};
use crate::cluster::FaultCause;

/// One of the three questions that a node answers about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Duty {
    /// Can it store log entries and vote?
    Voting,
    /// Can it serve API clients?
    Clients,
    /// Can it turn an event into an alert and an active response?
    Alerts,
}

impl Duty {
    /// Returns the name in the API and between nodes.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Voting => "voting",
            Self::Clients => "clients",
            Self::Alerts => "alerts",
        }
    }

    /// Returns the duty with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Voting, Self::Clients, Self::Alerts].into_iter().find(|duty| duty.as_str() == name)
    }
}

/// The reason why a node cannot do a duty, or does it badly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFault {
    /// The affected duty.
    pub duty: Duty,
    /// The cause.
    pub cause: FaultCause,
    /// The cause in words that follow the node's name, such as `cannot sync its log`.
    pub detail: String,
    /// Whether the node cannot do the duty at all. Otherwise it is degraded.
    pub is_failure: bool,
    /// Time for which the fault has lasted.
    pub lasted: Duration,
}

impl NodeFault {
    /// Returns a new fault that prevents a duty.
    pub fn failure(duty: Duty, cause: FaultCause, detail: impl Into<String>) -> Self {
        Self { duty, cause, detail: detail.into(), is_failure: true, lasted: Duration::ZERO }
    }

    /// Returns the start of the fault.
    pub fn since(&self, now: Timestamp) -> Timestamp {
        Timestamp::from_millis(now.as_millis().saturating_sub(Millis::from(self.lasted).get()))
    }

    /// Returns a new fault with which the node still does the duty.
    pub fn warning(duty: Duty, cause: FaultCause, detail: impl Into<String>) -> Self {
        Self { is_failure: false, ..Self::failure(duty, cause, detail) }
    }
}

/// How well a node can serve agents, from worst to best. Alerts and active responses matter more than the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fitness {
    /// It is down, draining or stopping.
    Closed,
    /// It only stores their events.
    Running,
    /// It has a quorum, but raises no alerts.
    Ready,
    /// It raises alerts, but has no quorum.
    Alerting,
    /// It has both.
    Healthy,
}

impl Fitness {
    /// Time for which a fault must last before a node gives up its agents. An election or a short restart takes less, and
    /// the other nodes notice a fault that they share.
    pub const GRACE: Duration = Duration::from_secs(15);

    /// The same for a full disk, because the spool may then have only its memory.
    const FULL_DISK_GRACE: Duration = Duration::from_secs(3);
}

/// What a node reports about one floating address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddressClaim {
    /// The address.
    pub address: IpAddr,
    /// The VRRP priority with which its host would take the address over. It is 0 if the host cannot.
    pub offer: u8,
    /// Whether its host has the address now.
    pub is_held: bool,
}

/// Machines that a node keeps refusing for one reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockedOut {
    /// The reason, as in the node's log.
    pub reason: String,
    /// Number of machines.
    pub count: u32,
    /// Some of them, such as `web-01 at 192.0.2.7 (version v4.15.0)`.
    pub examples: Vec<String>,
}

/// The TCP connections on a node's port for 4.x agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionUse {
    /// Number of open connections.
    pub open: u64,
    /// Number above which the node closes new connections.
    pub limit: u64,
}

/// How agents reach a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AgentAccess {
    /// Its floating addresses.
    pub claims: Vec<AddressClaim>,
    /// What is wrong with them, in words that follow the node's name.
    pub fault: Option<String>,
    /// A connected agent that knows no other address than this host's own.
    pub dependent_agent: Option<AgentId>,
    /// Machines that cannot connect or enroll.
    pub locked_out: Vec<LockedOut>,
    /// Its connections. `None`: it has no TCP port for agents, or runs an earlier version.
    pub connections: Option<ConnectionUse>,
}

impl AgentAccess {
    /// Returns the node's report about an address.
    pub fn claim(&self, address: IpAddr) -> Option<AddressClaim> {
        self.claims.iter().copied().find(|claim| claim.address == address)
    }
}

/// A node's verdict on itself, with the faults that only its peers can see. The default is an unknown verdict.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeHealth {
    /// The duties that the node has checked recently. All others are unknown, and never count as healthy.
    pub checked: Vec<Duty>,
    /// The faults. Causes come before their effects.
    pub faults: Vec<NodeFault>,
    /// Time for which the node has been able to raise alerts without a break.
    pub alerting_for: Duration,
    /// Time since the node gave this verdict.
    pub age: Duration,
    /// How agents reach the node.
    pub access: AgentAccess,
    /// The disk with its data directory.
    pub disk: Option<DiskUse>,
}

/// Space and speed of a node's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskUse {
    /// Space that the node can still use.
    pub free_bytes: u64,
    /// Size of the file system.
    pub total_bytes: u64,
    /// Typical time for a sync of the log, in milliseconds.
    pub sync_ms: u64,
}

impl NodeHealth {
    /// Returns a new verdict on these duties.
    pub fn new(checked: &[Duty], faults: impl IntoIterator<Item = NodeFault>) -> Self {
        Self { checked: checked.to_vec(), faults: faults.into_iter().collect(), ..Self::default() }
    }

    /// Checks whether the node has reported recently, and therefore runs.
    pub fn is_known(&self) -> bool {
        !self.checked.is_empty()
    }

    /// Checks whether the node is known to be able to do a duty.
    pub fn can(&self, duty: Duty) -> bool {
        self.checked.contains(&duty) && self.failure(duty).is_none()
    }

    /// Returns the first fault that prevents a duty.
    pub fn failure(&self, duty: Duty) -> Option<&NodeFault> {
        self.faults.iter().find(|fault| fault.duty == duty && fault.is_failure)
    }

    /// Returns how well the node can serve agents if its ports are open. Faults count only after they have lasted `grace`.
    pub fn fitness(&self, grace: Duration) -> Fitness {
        let counts = |fault: &&NodeFault| {
            let is_urgent = fault.cause == FaultCause::AlertsDiskFull && fault.lasted >= Fitness::FULL_DISK_GRACE;
            fault.is_failure && (fault.lasted >= grace || is_urgent)
        };
        let can =
            |duty| self.checked.contains(&duty) && self.faults.iter().filter(counts).all(|fault| fault.duty != duty);
        match (can(Duty::Alerts), can(Duty::Clients)) {
            _ if !self.is_known() => Fitness::Closed,
            (false, false) => Fitness::Running,
            (false, true) => Fitness::Ready,
            (true, false) => Fitness::Alerting,
            (true, true) => Fitness::Healthy,
        }
    }

    /// Returns the fault because of which events wait on the node.
    pub fn analysis_outage(&self) -> Option<&NodeFault> {
        self.fault(&FaultCause::AlertsDiskFull).or_else(|| self.fault(&FaultCause::AnalysisDown))
    }

    /// Returns the first fault with this cause.
    pub fn fault(&self, cause: &FaultCause) -> Option<&NodeFault> {
        self.faults.iter().find(|fault| fault.cause == *cause)
    }
}
