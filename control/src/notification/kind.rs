//! Kinds of notifications, as the log stores them. The crate `muster-problems` defines what they mean.

use std::fmt;

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::base::{FeatureLevel, Leveled, levels};

/// Largest length of a name, in bytes.
const NAME_BYTES: usize = 23;

/// Kind of a notification, and of the condition that it reports.
///
/// The kinds of version 0.3.0 are stored as numbers. All others are stored by name, so a new one needs neither a
/// variant nor a feature level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NotificationKind {
    /// A node does not run, or the other nodes cannot reach it.
    LostNode,
    /// A lost node runs again.
    ReturnedNode,
    /// If one more node fails, the cluster accepts no changes.
    QuorumAtRisk,
    /// A node has little disk space.
    LowDiskSpace,
    /// A certificate of a node expires soon.
    ExpiringCertificate,
    /// A command was stopped, because agents failed.
    StoppedCommand,
    /// Agents sent nothing for longer than the limit of their group.
    SilentAgents,
    /// Agents refused their group files.
    RefusedFiles,
    /// Two machines use the key of one agent.
    KeyConflict,
    /// A staged change of a group was rolled back, and no user has cancelled it.
    RolledBackChange,
    /// Any other kind, also one of a later version.
    Named(KindName),
}
levels! { enum NotificationKind {
    FLEET_MAINTENANCE: LostNode, ReturnedNode, QuorumAtRisk, LowDiskSpace, ExpiringCertificate, StoppedCommand,
        SilentAgents, RefusedFiles, KeyConflict;
    V0_3: RolledBackChange;
    V0_4: Named(a)
} }

/// Name of a kind without a number, filled up with zeros.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KindName([u8; NAME_BYTES]);
levels! { value KindName }

impl KindName {
    fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).expect("names are ASCII").trim_end_matches('\0')
    }
}

impl fmt::Debug for KindName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl NotificationKind {
    /// The kinds that are stored as their position in this list.
    pub const NUMBERED: [Self; 10] = [
        Self::LostNode,
        Self::ReturnedNode,
        Self::QuorumAtRisk,
        Self::LowDiskSpace,
        Self::ExpiringCertificate,
        Self::StoppedCommand,
        Self::SilentAgents,
        Self::RefusedFiles,
        Self::KeyConflict,
        Self::RolledBackChange,
    ];

    /// Returns the kind with this name, if it has 1 to 23 of `a-z 0-9 _`.
    pub fn from_name(name: &str) -> Option<Self> {
        if let Some(kind) = Self::NUMBERED.iter().find(|kind| kind.as_str() == name) {
            return Some(*kind);
        }
        let mut bytes = [0; NAME_BYTES];
        bytes.get_mut(..name.len())?.copy_from_slice(name.as_bytes());
        let is_valid = !name.is_empty() && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
        is_valid.then_some(Self::Named(KindName(bytes)))
    }

    /// Returns the name of the kind in the API and in messages.
    pub fn as_str(&self) -> &str {
        match self {
            Self::LostNode => "lost_node",
            Self::ReturnedNode => "returned_node",
            Self::QuorumAtRisk => "quorum_at_risk",
            Self::LowDiskSpace => "low_disk_space",
            Self::ExpiringCertificate => "expiring_certificate",
            Self::StoppedCommand => "stopped_command",
            Self::RolledBackChange => "rolled_back_change",
            Self::SilentAgents => "silent_agents",
            Self::RefusedFiles => "refused_files",
            Self::KeyConflict => "key_conflict",
            Self::Named(name) => name.as_str(),
        }
    }

    /// Returns the feature level from which the log may contain this kind.
    pub fn needs(self) -> FeatureLevel {
        self.level(FeatureLevel::FIRST)
    }
}

impl<C> Encode<C> for NotificationKind {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        match Self::NUMBERED.iter().position(|kind| kind == self) {
            Some(number) => e.u64(number as u64)?.ok(),
            None => e.str(self.as_str())?.ok(),
        }
    }
}

impl<'b, C> Decode<'b, C> for NotificationKind {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        let position = d.position();
        let kind = match d.datatype()? {
            Type::String => Self::from_name(d.str()?),
            _ => Self::NUMBERED.get(usize::from(d.u8()?)).copied(),
        };
        kind.ok_or_else(|| decode::Error::message("not a kind of notification").at(position))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_kinds_keep_their_numbers_and_order() {
        let names = "lost_node returned_node quorum_at_risk low_disk_space expiring_certificate stopped_command \
                     silent_agents refused_files key_conflict rolled_back_change";
        for (number, name) in (0_u8..).zip(names.split(' ')) {
            assert_eq!(minicbor::to_vec(NotificationKind::from_name(name).unwrap()).unwrap(), [number]);
            assert_eq!(minicbor::decode::<NotificationKind>(&[number]).unwrap().as_str(), name);
        }
        assert!(NotificationKind::NUMBERED.is_sorted(), "snapshots have this order");
        assert!(minicbor::decode::<NotificationKind>(&[10]).is_err());
    }

    #[test]
    fn any_valid_name_is_a_kind() {
        let decoded = |name: &str| minicbor::decode::<NotificationKind>(&minicbor::to_vec(name).unwrap());
        let longest = "a".repeat(NAME_BYTES);
        assert_eq!(decoded(&longest).unwrap().as_str(), longest);
        for name in ["", "A", "a\0", "ä", &format!("{longest}a")] {
            assert!(decoded(name).is_err(), "{name:?}");
        }
    }
}
