//! Feature levels: what the log may contain while nodes run different versions.
//!
//! Every replica must apply an entry in the same way. The cluster therefore has a feature level, which never falls. The
//! leader raises it when every member supports a higher one, except for learners that are switched off.
//!
//! Levels below [`FeatureLevel::OLDEST_LIVE`] are only replayed, so only this crate has rules for them.
//!
//! To change the log format or the result of `apply` after a release:
//!
//! 1. Add a level above the newest one, and point [`FeatureLevel::NEWEST`] to it.
//! 2. List each new field and variant under this level, in the `levels!` below its type. From these lists,
//!    [`Change::needs`](crate::Change::needs) computes the level of a change.
//! 3. In `apply`, use the new behaviour only if [`Control::feature_level`](crate::Control::feature_level) has reached
//!    the level. Earlier entries keep the old behaviour.
//! 4. Propose the change only from that level on. Earlier proposals are refused.

use std::fmt;

use minicbor::decode;
use minicbor::decode::Decoder;
use minicbor::{Decode, Encode};

/// Version of the log's content. Each level includes the levels below it.
///
/// A program cannot create or decode a level above its newest one. A node therefore stops at the entry or snapshot that
/// raises the cluster above it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode)]
#[cbor(transparent)]
pub struct FeatureLevel(#[n(0)] u32);

impl FeatureLevel {
    /// Level of a new cluster.
    pub const FIRST: Self = Self(0);
    /// The level can be raised.
    pub const RAISES: Self = Self(1);
    /// The signing key can be replaced, and node ids that never joined can be barred. Changes of users also require the
    /// permissions of the changed user.
    pub const SECURITY_HARDENING: Self = Self(2);
    /// Groups, keys and commands follow the rules of Wazuh in more cases.
    pub const WAZUH_COMPATIBILITY: Self = Self(3);
    /// Lost agents are noticed early. Agents can be renamed and removed by a policy, and nodes restarted in turn.
    /// Changes of groups can be undone. Agents can have sessions without a connection.
    pub const FLEET_MAINTENANCE: Self = Self(4);
    /// Rules, decoders and lists are replicated. Nodes report the faults of their interfaces to a Wazuh manager.
    pub const MANAGER_HOSTS: Self = Self(5);
    /// Users and agents get a share of each limited resource. Audit records have typed fields, and are chained and kept
    /// by age.
    pub const LIMITS_AND_AUDIT: Self = Self(6);
    /// Keepalives stay out of the log. A large import does not delay other changes.
    pub const V0_3: Self = Self(7);
    /// A restart of nodes can include their Wazuh managers, and agents remember the node that they have left. Strict
    /// permissions also compare the actions that start scans. The work of an entry is limited, and more resources have
    /// shares. API keys have ceilings, mappings have sources, and a jump of the clock deletes nothing. Staged versions
    /// need answers of the daemons and enough confirmations. Rules of groups have wildcards and networks, notifications
    /// store their kinds by name, and the audit log records how commands end.
    pub const V0_4: Self = Self(8);
    /// Join tokens end with their author. Active responses that a node sent without a quorum are recorded afterwards.
    /// Nodes report a working analysis daemon, and agents return to it after an outage. Each kind of agent has its own
    /// canaries, agents have a profile, and a staged version needs evidence that they have loaded it. Commands reach
    /// agents that have just moved.
    pub const V0_5: Self = Self(9);
    /// More work has a limit: searches for canaries, the ends of staged versions, and the steps of a plan. The audit log
    /// records each direct delivery, and the promotion of a joined host in the entry that gives the vote. Active responses
    /// can fill a whole message, and a removed agent can get its id back. Upgrades and Windows canaries need better evidence.
    /// The reply to a restart counts even if the agent has moved since.
    pub const V0_6: Self = Self(10);
    /// The proofs of restarts, reconnects and upgrades take the order of events from the agent's replies and message
    /// numbers. A rollout waits for an agent that restarts by itself.
    pub const V0_7: Self = Self(11);
    /// A node that is no longer a witness stops draining.
    /// An agent's message numbers prove a lost restart, and a restart that the agent may have read waits for its slowest stop.
    /// New leases delay the timeout of a 5.x agent by only 2 minutes. The audit log records the ends of all commands.
    /// Labels of an agent can have 2 KiB, and nodes report backups that lack a key, or whose key is on the node.
    /// The cluster records whether enrollment needs a password. No agent joins a group with secrets on its own word. The
    /// audit log records replaced agents, and lends its free space to all shares. Denials of `manager:` actions apply.
    /// A command counts the selected agents that it skips. The state records the entry that has raised it to this level.
    pub const V0_8: Self = Self(12);
    /// Newest level that this program supports.
    pub const NEWEST: Self = Self::V0_8;
    /// The floor: the oldest level at which this program proposes changes. It is the level of the previous release.
    ///
    /// Below the floor, a node votes, replicates and applies, but otherwise acts as if it had no leader. The leader raises
    /// the cluster to the floor as soon as a majority of the voters supports it.
    pub const OLDEST_LIVE: Self = Self::V0_7;
    /// Levels at which clusters of a release run. Random tests start some of their histories at these levels.
    pub const RELEASED: [Self; 8] = [
        Self::FIRST,
        Self::RAISES,
        Self::FLEET_MAINTENANCE,
        Self::V0_3,
        Self::V0_4,
        Self::V0_5,
        Self::V0_6,
        Self::V0_7,
    ];

    /// Returns the newest level that this program and one with the newest level `theirs` both support.
    pub fn shared_with(theirs: u32) -> Self {
        Self(theirs.min(Self::NEWEST.0))
    }

    /// Returns the level as a number, for display and for other programs.
    pub const fn get(self) -> u32 {
        self.0
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<C> Decode<'_, C> for FeatureLevel {
    fn decode(decoder: &mut Decoder<'_>, _: &mut C) -> Result<Self, decode::Error> {
        let level = decoder.u32()?;
        if level > Self::NEWEST.0 {
            let newest = Self::NEWEST;
            return Err(decode::Error::message(format!(
                "feature level {level} is required, but this program supports only {newest}"
            )));
        }
        Ok(Self(level))
    }
}
