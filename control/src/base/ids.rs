//! Identifiers and counters. Each one has its own type, so that they cannot be mixed up.

use std::fmt;
use std::str::FromStr;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::base::ShortText;

macro_rules! counter {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(Rust, packed)] // without alignment, an `Option` of it takes 9 bytes instead of 16
        pub struct $name(u64);

        impl<C> Encode<C> for $name {
            fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
                e.u64(self.0)?.ok()
            }
        }

        impl<'b, C> Decode<'b, C> for $name {
            fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
                d.u64().map(Self)
            }
        }

        impl $name {
            /// Wraps a number from disk, network or configuration.
            pub const fn new(number: u64) -> Self {
                Self(number)
            }

            /// Returns the number, for display, storage and arithmetic.
            pub const fn get(self) -> u64 {
                self.0
            }

            /// Returns the next number. It saturates at the largest `u64`.
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0.saturating_add(1))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.get().fmt(f)
            }
        }
    };
}

counter! {
    /// A node of the Raft group. Ids are never reused, not even after the removal of the node.
    NodeId
}
counter! {
    /// Position in the replicated log. The *revision* of a record is the index of its last change.
    LogIndex
}
counter! {
    /// Process start of a node. The number grows each time the node starts on its disk.
    Generation
}
counter! {
    /// Fencing token of one agent's session.
    ///
    /// Each session has a higher epoch than the one before. Two owners therefore never have the same epoch, and a
    /// comparison detects late writes. Zero means that the agent has never had a session.
    Epoch
}
counter! {
    /// Message number of an agent. It grows with each message, across connections, processes and nodes, unless the
    /// agent loses the file in which it stores the number.
    MessageCounter
}
counter! {
    /// A command. The id is the log index of the change that issued it.
    CommandId
}
counter! {
    /// A user of the API, from 1. Ids below 100 are reserved.
    UserId
}
counter! {
    /// A role, from 1. Ids below 100 are reserved.
    RoleId
}
counter! {
    /// A policy, from 1. Ids below 100 are reserved.
    PolicyId
}
counter! {
    /// A rule, from 1. Ids below 100 are reserved.
    RuleId
}

macro_rules! reserved {
    ($($name:ident),*) => {$(
        impl $name {
            /// Last reserved id. Reserved objects cannot be changed or removed.
            pub const LAST_RESERVED: Self = Self(99);

            /// Returns whether the object is one that every cluster has from its start.
            pub const fn is_reserved(self) -> bool {
                self.0 <= Self::LAST_RESERVED.0
            }
        }
    )*};
}

reserved!(UserId, RoleId, PolicyId, RuleId);

impl RoleId {
    /// The role with all permissions.
    pub const ADMINISTRATOR: Self = Self(1);
}

impl FromStr for CommandId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self)
    }
}

/// An agent. The text is decimal with at least three digits (`007`, `1234`). Zero is the manager itself.
///
/// An id outlives its keys. Before you store one, read [`KeyedAgent`](crate::KeyedAgent).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct AgentId(#[n(0)] u32);

impl AgentId {
    /// The manager, which clients see as agent `000`. It is never stored and accepts no commands.
    pub const MANAGER: Self = Self(0);

    /// Wraps a number from disk, network or an import.
    pub const fn new(number: u32) -> Self {
        Self(number)
    }

    /// Returns the number.
    pub const fn get(self) -> u32 {
        self.0
    }

    /// Highest agent id. Agents accept ids with at most eight digits (`docs/internals/agent-protocol.md`, section 1.6).
    pub const LAST: Self = Self(99_999_999);

    /// Returns the next id, or `None` after the last one.
    pub fn next(self) -> Option<Self> {
        (self < Self::LAST).then(|| Self(self.0 + 1))
    }

    /// Checks that `text`, the id in the key file of an agent, has the leading zeros that muster writes.
    ///
    /// # Errors
    /// If it has more or fewer. The agent sends its id as text and derives its key from it, so it could not connect.
    pub fn check_spelling(self, text: &str) -> Result<(), PaddedAgentId> {
        if self.to_string() == text {
            Ok(())
        } else {
            Err(PaddedAgentId { id: self, written: ShortText::truncated(text) })
        }
    }
}

impl fmt::Display for AgentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:03}", self.0)
    }
}

/// An agent id with other leading zeros than muster writes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "muster writes the id {written} as {id}, and an agent with {written} in its own key file cannot connect: leave this \
     agent out, it has to enroll again"
)]
pub struct PaddedAgentId {
    id: AgentId,
    written: ShortText,
}

/// The text is not an agent id: digits only, at most 4294967295.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not an agent id: digits only, at most 4294967295")]
pub struct NotAnAgentId;

impl FromStr for AgentId {
    type Err = NotAnAgentId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(NotAnAgentId);
        }
        text.parse().map(Self).map_err(|_| NotAnAgentId)
    }
}

/// Id of a proposal: 16 random bytes that the proposer chooses. It identifies retries of the proposal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct ChangeId(#[cbor(n(0), with = "minicbor::bytes")] [u8; 16]);

impl ChangeId {
    /// Wraps 16 random bytes.
    pub const fn new(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// Returns the bytes.
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }
}

impl fmt::Display for ChangeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for ChangeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ChangeId({self})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_ids_are_padded_to_three_digits() {
        assert_eq!(AgentId::new(7).to_string(), "007");
        assert_eq!(AgentId::new(1234).to_string(), "1234");
    }

    #[test]
    fn ids_end_with_the_last_one_of_eight_digits() {
        let last = AgentId::new(99_999_998).next();
        assert_eq!((last, last.and_then(AgentId::next)), (Some(AgentId::LAST), None));
    }

    #[test]
    fn agent_ids_accept_only_digits() {
        assert_eq!("007".parse(), Ok(AgentId::new(7)));
        for text in ["", "-1", "+7", "7a", " 7", "4294967296"] {
            assert_eq!(text.parse::<AgentId>(), Err(NotAnAgentId), "{text:?}");
        }
    }
}
