//! What a node reports about its host, so that the cluster can compare the hosts.

use minicbor::{Decode, Encode};

use crate::base::{ShortText, Timestamp, levels};
use crate::notification::NotificationKind;

/// What decides whether one host can take the place of another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct HostFacts {
    /// The settings that should be equal on all hosts.
    #[n(0)]
    pub settings: Vec<SettingsDigest>,
    /// Time at which the node first reported these settings.
    #[n(1)]
    pub changed_at: Timestamp,
    /// Receivers to which this node can send notifications.
    #[n(2)]
    pub receivers: Vec<ReceiverFact>,
    /// Sources of events that the manager reads by itself, such as `aws-s3`.
    #[n(3)]
    pub collectors: Vec<ShortText>,
    /// Whether the node has the key of the certificate authority.
    #[n(4)]
    pub has_authority_key: bool,
    /// Whether the Wazuh dashboard has logged in at this node lately.
    #[n(5)]
    pub serves_dashboard: bool,
    /// Changes on the host that do not have the effect that the operator expects.
    #[n(6)]
    pub edits: Vec<LocalEdit>,
    /// Whether the node is a witness: a voter without a manager that takes no agents.
    #[n(7)]
    pub is_witness: bool,
    /// `Some(true)` if the node is a witness only while another node has a manager.
    #[n(8)]
    pub is_standby: Option<bool>,
}
levels! { struct HostFacts {
    V0_5: settings, changed_at, receivers, collectors, has_authority_key, serves_dashboard, edits, is_witness;
    V0_8: is_standby
} }

impl HostFacts {
    /// Returns a part of the settings. A host without a manager lacks most of them.
    pub fn part(&self, name: &str) -> Option<&SettingsDigest> {
        self.settings.iter().find(|one| one.part.as_str() == name)
    }
}

/// The digest of one part of a host's settings. The settings may contain secrets, so no API returns it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SettingsDigest {
    /// Name of the part: `<ruleset>` for a section of `ossec.conf`, `[notify]` for one of `muster.toml`, or words.
    #[n(0)]
    pub part: ShortText,
    /// Digest of its content, without comments and layout.
    #[n(1)]
    pub digest: u64,
    /// Whether the operator has declared that this host differs on purpose.
    #[n(2)]
    pub is_own: bool,
}
levels! { struct SettingsDigest { V0_5: part, digest, is_own } }

impl SettingsDigest {
    /// Name of the part that is the version of the manager.
    pub const MANAGER_VERSION: &'static str = "the version of Wazuh";

    /// Name of the part that has the internal options of the analysis daemon.
    pub const INTERNAL_OPTIONS: &'static str = "local_internal_options.conf";

    /// Returns whether the part is a section of `ossec.conf`, its scripts, or the internal options.
    pub fn decides_detection(part: &str) -> bool {
        part.ends_with('>') || part == Self::INTERNAL_OPTIONS
    }
}

/// A receiver of notifications, without its address.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReceiverFact {
    /// Name of the receiver.
    #[n(0)]
    pub name: ShortText,
    /// Kinds of notifications that it gets. Empty: all.
    #[n(1)]
    pub kinds: Vec<NotificationKind>,
}
levels! { struct ReceiverFact { V0_5: name, kinds } }

impl ReceiverFact {
    /// Returns whether the receiver gets notifications of this kind.
    pub fn wants(&self, kind: NotificationKind) -> bool {
        self.kinds.is_empty() || self.kinds.contains(&kind)
    }
}

/// A change on a host that the cluster has undone or ignores.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LocalEdit {
    /// What was edited, such as `client.keys`. A host has one edit for each subject.
    #[n(0)]
    pub subject: ShortText,
    /// What happened, and the command that has the expected effect.
    #[n(1)]
    pub detail: ShortText,
    /// Time at which the node first reported an edit of this subject.
    #[n(2)]
    pub since: Timestamp,
}
levels! { struct LocalEdit { V0_5: subject, detail, since } }
