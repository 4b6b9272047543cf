//! Facts that only a node itself knows, and that it reports in the log.
//!
//! They serve `apply`, notifications, older nodes, and questions about a node that is down. A decision that depends on
//! whether a node works now reads its [`NodeHealth`](crate::NodeHealth) instead, which needs no quorum and expires.

use minicbor::{Decode, Encode};

use crate::base::{Millis, NodeId, Shared, ShortText, Timestamp, levels};
use crate::notification::{AgentListener, HostFacts};

/// Facts that only the node itself knows.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NodeFacts {
    /// The node.
    #[n(0)]
    pub node: NodeId,
    /// Set while the node has little disk space.
    #[n(1)]
    pub low_disk: Option<LowDiskSpace>,
    /// Certificates that the node uses.
    #[n(2)]
    pub certificates: Vec<CertificateFact>,
    /// Listener for agents of Wazuh 5.x. It is `None` if the node has none.
    #[n(3)]
    pub agent_listener: Option<Shared<AgentListener>>,
    /// Interfaces to the Wazuh manager that do not work. It is `None` if there are none.
    #[n(4)]
    pub faults: Option<Vec<InterfaceFault>>,
    /// Set if agents enroll without a password or certificate.
    #[n(5)]
    pub open_enrollment: Option<OpenEnrollment>,
    /// Set while the clock of the node differs from the cluster clock.
    #[n(6)]
    pub wrong_clock: Option<WrongClock>,
    /// Set while the node has no receiver for events, unless that is intended.
    #[n(7)]
    pub drops_events_since: Option<Timestamp>,
    /// Set while the node reaches an analysis daemon.
    #[n(8)]
    pub analysis: Option<WorkingAnalysis>,
    /// What the cluster compares between its hosts.
    #[n(9)]
    pub host: Option<Shared<HostFacts>>,
    /// Ports for agents of Wazuh 4.x. A new agent also has to learn about a node that is down.
    #[n(10)]
    pub agent_ports: Option<AgentPorts>,
}
levels! { struct NodeFacts {
    FLEET_MAINTENANCE: node, low_disk, certificates, agent_listener;
    MANAGER_HOSTS: faults;
    V0_3: open_enrollment;
    V0_4: wrong_clock, drops_events_since;
    V0_5: analysis, host;
    V0_7: agent_ports
} }

impl NodeFacts {
    /// Returns the time since which the node has reported that it cannot reach its analysis daemon.
    pub fn analysis_failed_at(&self) -> Option<Timestamp> {
        self.fault(InterfaceFault::EVENTS)?.since
    }

    /// Returns the fault with this name.
    pub fn fault(&self, name: &str) -> Option<&InterfaceFault> {
        self.faults.iter().flatten().find(|fault| fault.interface.as_str() == name)
    }
}

/// The ports on which a node serves agents of Wazuh 4.x.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AgentPorts {
    /// Port of the secure channel.
    #[n(0)]
    pub channel: u16,
    /// Whether the channel accepts TCP. Otherwise it accepts only UDP.
    #[n(1)]
    pub has_tcp: bool,
    /// Port for enrollment.
    #[n(2)]
    pub enrollment: u16,
}
levels! { struct AgentPorts { V0_7: channel, has_tcp, enrollment } }

/// An analysis daemon that takes the events of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct WorkingAnalysis {
    /// Time at which the node first reported it.
    #[n(0)]
    pub since: Timestamp,
    /// Start of the outage that ended at this time, if there was one. Outages that follow each other closely count as one.
    #[n(1)]
    pub failed_at: Option<Timestamp>,
}
levels! { struct WorkingAnalysis { V0_5: since, failed_at } }

impl WorkingAnalysis {
    /// Returns whether this time was during the last outage.
    pub fn was_down_at(&self, at: Timestamp) -> bool {
        self.failed_at.is_some_and(|failed_at| (failed_at..=self.since).contains(&at))
    }
}

/// The difference between the wall clock of a node and the cluster clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct WrongClock {
    /// Seconds by which the node is ahead. They are negative if it is behind.
    #[n(0)]
    pub ahead_seconds: i64,
    /// Time at which the node first reported a difference.
    #[n(1)]
    pub since: Timestamp,
}
levels! { struct WrongClock { V0_4: ahead_seconds, since } }

/// A listener at which every machine can enroll.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OpenEnrollment {
    /// Address and port of the listener.
    #[n(0)]
    pub listen: ShortText,
    /// Time at which the node first reported it.
    #[n(1)]
    pub since: Timestamp,
}
levels! { struct OpenEnrollment { V0_3: listen, since } }

/// An interface between a node and the Wazuh manager on its host that does not work.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct InterfaceFault {
    /// Name of the interface, such as `database`.
    #[n(0)]
    pub interface: ShortText,
    /// Cause, effect and remedy, as sentences.
    #[n(1)]
    pub detail: ShortText,
    /// Time at which the node first reported a fault of this interface.
    #[n(2)]
    pub since: Option<Timestamp>,
}
levels! { struct InterfaceFault { MANAGER_HOSTS: interface, detail; V0_3: since } }

impl InterfaceFault {
    /// Name of the socket on which the analysis daemon reads events.
    pub const EVENTS: &'static str = "events";
    /// Name under which a node reports default passwords of the manager's own API.
    pub const API_PASSWORDS: &'static str = "api_passwords";
    /// Name under which a node reports files of the ruleset that the cluster does not have.
    pub const RULESET_DRIFT: &'static str = "ruleset_drift";
    /// Name under which a node reports late events, from [`FeatureLevel::V0_5`](crate::FeatureLevel::V0_5) on.
    pub const LATE_EVENTS: &'static str = "late_events";
    /// Name under which a node reports the events that it has lost recently.
    pub const LOST_EVENTS: &'static str = "lost_events";
    /// Name under which a node reports the active responses that it has lost recently.
    pub const LOST_RESPONSES: &'static str = "lost_responses";
    /// Name under which a node reports that its spool has events, which its removal would lose.
    pub const WAITING_EVENTS: &'static str = "waiting_events";
    /// Name of the interface to a Wazuh 5.0 manager.
    pub const MANAGER_5: &'static str = "manager_5";

    /// Checks whether this is a report about the traffic of agents, and says nothing about an interface. Nodes below
    /// [`FeatureLevel::V0_8`](crate::FeatureLevel::V0_8) would take it for an interface that has failed.
    pub fn is_account(&self) -> bool {
        [Self::LOST_EVENTS, Self::LOST_RESPONSES, Self::WAITING_EVENTS].contains(&self.interface.as_str())
    }
}

/// Little disk space on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LowDiskSpace {
    /// Time at which the free space fell below the limit.
    #[n(0)]
    pub since: Timestamp,
    /// Free space at this time, in bytes.
    #[n(1)]
    pub free_bytes: u64,
}
levels! { struct LowDiskSpace { FLEET_MAINTENANCE: since, free_bytes } }

/// A certificate that a node uses.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CertificateFact {
    /// Configuration key of the certificate, such as `api.certificate`.
    #[n(0)]
    pub name: ShortText,
    /// Time until which the certificate is valid.
    #[n(1)]
    pub expires_at: Timestamp,
    /// Set while the node refuses the changed files of this certificate.
    #[n(2)]
    pub refused: Option<RefusedCertificate>,
    /// Time from the start of its validity to the end.
    #[n(3)]
    pub lifetime: Option<Millis>,
}
levels! { struct CertificateFact { FLEET_MAINTENANCE: name, expires_at; V0_3: refused; V0_4: lifetime } }

/// Changed files of a certificate that a node does not use.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RefusedCertificate {
    /// What is wrong with the files.
    #[n(0)]
    pub reason: ShortText,
    /// Time at which the node first refused them.
    #[n(1)]
    pub since: Timestamp,
}
levels! { struct RefusedCertificate { V0_3: reason, since } }
