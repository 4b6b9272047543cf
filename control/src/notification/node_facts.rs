//! Facts that only a node itself knows, and that it reports in the log.

use minicbor::{Decode, Encode};

use crate::base::{FeatureLevel, Millis, NodeId, Shared, ShortText, Timestamp};
use crate::notification::AgentListener;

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
    /// Interfaces to the Wazuh manager that do not work. It is `None` if there are none. It needs
    /// [`FeatureLevel::MANAGER_HOSTS`].
    #[n(4)]
    pub faults: Option<Vec<InterfaceFault>>,
    /// Set if agents enroll without a password or certificate. It needs [`FeatureLevel::V0_3`].
    #[n(5)]
    pub open_enrollment: Option<OpenEnrollment>,
    /// Set while the clock of the node differs from the cluster clock. It needs
    /// [`FeatureLevel::V0_4`].
    #[n(6)]
    pub wrong_clock: Option<WrongClock>,
    /// Set while the node has no receiver for events, unless that is intended. It needs [`FeatureLevel::V0_4`].
    #[n(7)]
    pub drops_events_since: Option<Timestamp>,
}

impl NodeFacts {
    /// Returns the feature level from which the log may contain these facts.
    pub(crate) fn needs(&self) -> FeatureLevel {
        let Self {
            node: _,
            low_disk: _,
            agent_listener: _,
            certificates,
            faults,
            open_enrollment,
            wrong_clock,
            drops_events_since,
        } = self;
        if wrong_clock.is_some()
            || drops_events_since.is_some()
            || certificates.iter().any(|one| one.lifetime.is_some())
        {
            FeatureLevel::V0_4
        } else if open_enrollment.is_some()
            || certificates.iter().any(|one| one.refused.is_some())
            || faults.iter().flatten().any(|fault| fault.since.is_some())
        {
            FeatureLevel::V0_3
        } else if faults.is_some() {
            FeatureLevel::MANAGER_HOSTS
        } else {
            FeatureLevel::FLEET_MAINTENANCE
        }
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

/// An interface between a node and the Wazuh manager on its host that does not work.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct InterfaceFault {
    /// Name of the interface, such as `database`.
    #[n(0)]
    pub interface: ShortText,
    /// Cause, effect and remedy, as sentences.
    #[n(1)]
    pub detail: ShortText,
    /// Time at which the node first reported a fault of this interface. It needs
    /// [`FeatureLevel::V0_3`].
    #[n(2)]
    pub since: Option<Timestamp>,
}

impl InterfaceFault {
    /// Name under which a node reports default passwords of the manager's own API.
    pub const API_PASSWORDS: &'static str = "api_passwords";
    /// Name under which a node reports files of the ruleset that the cluster does not have.
    pub const RULESET_DRIFT: &'static str = "ruleset_drift";
    /// Name of the interface to a Wazuh 5.0 manager.
    pub const MANAGER_5: &'static str = "manager_5";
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

/// A certificate that a node uses.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CertificateFact {
    /// Configuration key of the certificate, such as `api.certificate`.
    #[n(0)]
    pub name: ShortText,
    /// Time until which the certificate is valid.
    #[n(1)]
    pub expires_at: Timestamp,
    /// Set while the node refuses the changed files of this certificate. It needs
    /// [`FeatureLevel::V0_3`].
    #[n(2)]
    pub refused: Option<RefusedCertificate>,
    /// Time from the start of its validity to the end. It needs [`FeatureLevel::V0_4`].
    #[n(3)]
    pub lifetime: Option<Millis>,
}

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
