//! The record of one agent: identity, session, and the last information that it reported.

mod address_pattern;
mod agents;
pub(crate) mod apply;
mod bundle_stats;
mod counters;
mod departure;
mod enrollment_state;
mod free_ids;
mod history;
mod info;
mod interner;
mod ip;
mod key_conflict;
mod key_hash;
mod keyed_agent;
mod label_lines;
mod last_registered;
mod membership;
mod outcome;
mod polling;
mod reenrollment_secret;
mod removed_agents;
mod stored_info;
mod uname;

use std::num::NonZeroU8;

use minicbor::{Decode, Encode};

use crate::base::{
    AgentId, AgentName, ClientKey, Epoch, FeatureLevel, GroupName, LogIndex, Lookup, MessageCounter, Millis, NodeId,
    RegisteredAddress, Shared, ShortText, Timestamp, levels,
};
use crate::group::PreviousGroups;
use crate::security::Resource;

pub use address_pattern::{AddressPattern, InvalidAddress, wire_address};
pub use agents::Agents;
use bundle_stats::BundleStats;
pub(crate) use bundle_stats::GroupSetStats;
pub use counters::Counters;
pub use departure::Departure;
pub use enrollment_state::{EnrollmentState, PreviousKey};
pub(crate) use free_ids::FreeIds;
pub use history::{History, Transition};
pub use info::{AgentInfo, OperatingSystem, RefusedFiles};
pub(crate) use interner::{DecodeCache, DecodeContext, Interner};
pub use ip::peer_host;
pub use key_conflict::KeyConflict;
pub use key_hash::key_hash;
pub use keyed_agent::KeyedAgent;
pub use label_lines::LabelLines;
use last_registered::LastRegistered;
pub use outcome::{PerAgent, RefusedAgent};
pub(crate) use polling::SILENT_AFTER;
pub use polling::{AnnouncedStop, Polling};
pub use reenrollment_secret::{ReenrollmentSecret, ReenrollmentSecrets};
pub use removed_agents::RemovedAgent;
pub(crate) use removed_agents::RemovedAgents;
pub use stored_info::{CommonInfo, StoredInfo};
pub use uname::Uname;

/// Time in which agents that lost their node can connect to another one before they are disconnected: 15 minutes.
/// Agents with default settings need over 14 minutes to leave a host that has disappeared (`docs/internals/agent-protocol.md`,
/// section 6.6).
pub(crate) const RETURN_WITHIN: Millis = Millis::from_secs(900);

/// Replaces [`RETURN_WITHIN`] for an agent whose connection had closed before its node was lost. Such an agent does not
/// wait for a dead host, so it gets the default of `agents.lost_after`: 2 minutes.
pub(crate) const RECONNECT_WITHIN: Millis = Millis::from_secs(120);

/// The record of one agent.
///
/// Every update copies it, so all its texts are short or shared. It fills its allocation of 320 bytes: for a new field,
/// first move the rare ones behind one pointer.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(context_bound = "DecodeContext")]
pub struct Agent {
    /// Id. It can get a new key, and return after a removal: see [`KeyedAgent`].
    #[n(0)]
    pub id: AgentId,
    /// Name, unique among the registered agents.
    #[n(1)]
    pub name: AgentName,
    /// Secret key of its connections.
    #[n(2)]
    pub key: ClientKey,
    /// Addresses from which the agent may connect.
    #[n(3)]
    pub address: RegisteredAddress,
    /// Groups in order of priority. If two have the same file, the last group wins. May be empty before the first
    /// connection. See also [`Agent::manual_groups`] and [`Agent::automatic_groups`].
    #[cbor(n(4), decode_with = "DecodeCache::groups")]
    pub groups: Shared<Vec<GroupName>>,
    /// Time of the registration.
    #[n(5)]
    pub registered_at: Timestamp,
    /// Address that requested the enrollment. It is `None` if an operator registered the agent.
    #[n(6)]
    pub registered_from: Option<ShortText>,
    /// Epoch of the newest session, open or not.
    #[n(7)]
    pub epoch: Epoch,
    /// Open session with a connection. See also [`Agent::is_connected`].
    #[n(8)]
    pub session: Option<Shared<Session>>,
    /// Connection status. Clients see [`Agent::shown_status`].
    #[n(9)]
    pub status: Status,
    /// Reason for the status.
    #[n(10)]
    pub status_code: StatusCode,
    /// Node of the newest session. It stays after the session has ended. A session without a connection has none.
    #[n(11)]
    pub owner: Option<NodeId>,
    /// Time of the last startup or keepalive, or of the last request of an agent without a connection, that the log
    /// contains. See [`Control::latest_keepalive`](crate::Control::latest_keepalive).
    #[n(12)]
    pub last_keepalive: Option<Timestamp>,
    /// Information that the agent reported, merged from all reports.
    #[cbor(n(13), decode_with = "DecodeCache::info")]
    pub info: StoredInfo,
    /// Latest changes of owner and status, the oldest first. At most [`History::LIMIT`].
    #[n(14)]
    pub history: History,
    /// Log index of the last change of this record.
    #[n(15)]
    pub revision: LogIndex,
    /// Log index that the node had applied when the newest startup arrived: see [`OpenSession`](crate::OpenSession).
    #[n(16)]
    pub startup_at: LogIndex,
    /// Highest message number of the agent's startups. A startup without a higher number may be a replay.
    #[n(17)]
    pub counter: Option<MessageCounter>,
    /// Another machine that uses the agent's key and was refused.
    #[n(18)]
    pub key_conflict: Option<Shared<KeyConflict>>,
    /// Another name in the agent's key file, and the state of a further enrollment. Most agents have neither.
    #[n(19)]
    pub enrollment: Option<Shared<EnrollmentState>>,
    /// Manual groups before their last change by a user.
    #[cbor(n(20), decode_with = "DecodeCache::previous_groups")]
    pub previous_groups: Option<Shared<PreviousGroups>>,
    /// Session without a connection. It is `None` if the newest session had a connection.
    #[n(21)]
    pub polling: Option<Shared<Polling>>,
    /// Secrets with which the agent can replace its key. Only agents that enrolled on port 1517 have them.
    #[n(22)]
    pub secrets: Option<Shared<ReenrollmentSecrets>>,
    /// Number of [`Agent::automatic_groups`].
    #[n(23)]
    pub automatic_count: Option<NonZeroU8>,
    /// Node that the agent has left, and to which it may have to return.
    #[n(24)]
    pub departure: Option<Shared<Departure>>,
}

/// Identity of an agent.
#[derive(Clone)]
pub(crate) struct Identity {
    pub(crate) id: AgentId,
    pub(crate) name: AgentName,
    pub(crate) key: ClientKey,
    pub(crate) address: RegisteredAddress,
}

/// One connection of an agent to one node.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Session {
    /// Fencing token: the owner sends it with each update about the agent.
    #[n(0)]
    pub epoch: Epoch,
    /// Owner of the session.
    #[n(1)]
    pub node: NodeId,
    /// Time when the session was opened.
    #[n(2)]
    pub opened_at: Timestamp,
    /// Address and port of the agent.
    #[n(3)]
    pub peer: ShortText,
    /// Whether the agent's process is known to have sent a keepalive in this session. It is needed to interpret the
    /// reply to `agent getstate`.
    #[n(4)]
    pub kept_alive: bool,
    /// Message number of the startup. It distinguishes two machines with one key.
    #[n(5)]
    pub counter: Option<MessageCounter>,
    /// `Some(true)` while the owner withholds keepalives from the log, else `None`. The agent then counts as alive: the
    /// owner commits the last keepalive when it is [`OVERDUE_AFTER`](crate::OVERDUE_AFTER) old, or the connection closes.
    #[n(6)]
    pub withholds: Option<bool>,
    /// `Some(true)` while the owner finds that the log collector does not run, else `None`.
    #[n(7)]
    pub stopped_collector: Option<bool>,
    /// Set when the owner has reported that the connection closed. The session stays open while the agent may return.
    #[n(8)]
    pub closed: Option<ClosedConnection>,
}

/// Circumstances in which the connection of an open session closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum ClosedConnection {
    /// The node accepted agents. Its maintenance does not wait for this agent.
    #[n(0)]
    Lost,
    /// The node was draining, so the agent is expected on another node.
    #[n(1)]
    Leaving,
}

/// Connection status of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum Status {
    /// Registered, but no session was ever open.
    #[n(0)]
    NeverConnected,
    /// A session is open, but the agent sent nothing after the ack. Or the agent lost its node, and is expected on
    /// another one.
    #[n(1)]
    Pending,
    /// A session is open, and the agent has sent a message in it.
    #[n(2)]
    Active,
    /// No session is open.
    #[n(3)]
    Disconnected,
}
levels! { enum Status { FIRST: NeverConnected, Pending, Active, Disconnected } }

impl Status {
    /// All statuses, in the order of Wazuh's counters.
    pub const ALL: [Self; 4] = [Self::Active, Self::Disconnected, Self::NeverConnected, Self::Pending];

    /// Returns the name of the status in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NeverConnected => "never_connected",
            Self::Pending => "pending",
            Self::Active => "active",
            Self::Disconnected => "disconnected",
        }
    }
}

/// Reason for the status of an agent (`docs/internals/wazuh-api.md`, section 3.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum StatusCode {
    /// No reason.
    #[n(0)]
    None,
    /// The newest startup was refused: the agent's version is too new.
    #[n(1)]
    TooNew,
    /// The newest startup was refused: it has no valid version.
    #[n(2)]
    NoVersion,
    /// The agent announced its shutdown.
    #[n(3)]
    Shutdown,
    /// The agent sent nothing for the disconnection time.
    #[n(4)]
    Silent,
    /// The agent's node was lost or restarted.
    #[n(5)]
    NodeLost,
    /// The agent's TCP connection closed, and the agent did not connect again in time.
    #[n(6)]
    ConnectionLost,
}
levels! { enum StatusCode {
    FIRST: None, TooNew, NoVersion, Shutdown, Silent, NodeLost;
    FLEET_MAINTENANCE: ConnectionLost
} }

impl StatusCode {
    /// All codes.
    pub(crate) const ALL: [Self; 7] =
        [Self::None, Self::TooNew, Self::NoVersion, Self::Shutdown, Self::Silent, Self::NodeLost, Self::ConnectionLost];

    /// Returns the number of the code in the Wazuh API. Wazuh has one number for all agents that stay away without a
    /// shutdown.
    pub const fn number(self) -> u8 {
        match self {
            Self::None => 0,
            Self::TooNew => 1,
            Self::NoVersion => 2,
            Self::Shutdown => 3,
            Self::Silent | Self::ConnectionLost => 4,
            Self::NodeLost => 5,
        }
    }

    /// Returns the name of the code in the API under `/v1`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::TooNew => "too_new",
            Self::NoVersion => "no_version",
            Self::Shutdown => "shutdown",
            Self::Silent => "silent",
            Self::NodeLost => "node_lost",
            Self::ConnectionLost => "connection_lost",
        }
    }
}

impl Agent {
    /// Returns the agent as a resource of policies.
    pub fn as_resource(&self) -> Resource<'_> {
        Resource::Agent(self.id, &self.groups)
    }

    /// Returns the time of the registration and the id. They sort agents in the order of their registration.
    pub fn registration_order(&self) -> (Timestamp, AgentId) {
        (self.registered_at, self.id)
    }

    /// Returns a new agent that never connected. Duplicates in `groups` are ignored.
    pub(crate) fn registered(identity: Identity, groups: &[GroupName], at: Timestamp, index: LogIndex) -> Self {
        let Identity { id, name, key, address } = identity;
        let mut distinct: Vec<GroupName> = Vec::with_capacity(groups.len());
        let mut seen = Lookup::with_capacity_and_hasher(groups.len(), Default::default());
        distinct.extend(groups.iter().filter(|group| seen.insert(*group, ()).is_none()).cloned());
        Self {
            id,
            name,
            key,
            address,
            groups: Shared::new(distinct),
            registered_at: at,
            registered_from: None,
            epoch: Epoch::default(),
            session: None,
            status: Status::NeverConnected,
            status_code: StatusCode::None,
            owner: None,
            last_keepalive: None,
            info: StoredInfo::default(),
            history: History::default(),
            revision: index,
            startup_at: LogIndex::default(),
            counter: None,
            key_conflict: None,
            enrollment: None,
            previous_groups: None,
            polling: None,
            secrets: None,
            automatic_count: None,
            departure: None,
        }
    }

    /// Returns the status that clients see.
    ///
    /// A new agent is [`Status::Pending`] until its first keepalive, because clients expect the system of an active
    /// agent. Commands reach the agent before that.
    pub fn shown_status(&self) -> Status {
        self.status_if_reported(|| self.has_sent_keepalive())
    }

    /// Returns the status that a condition in an entry means at this level. The result of old entries must not change.
    pub fn status_at(&self, level: FeatureLevel) -> Status {
        if level >= FeatureLevel::MANAGER_HOSTS {
            self.shown_status()
        } else if level >= FeatureLevel::WAZUH_COMPATIBILITY {
            self.status_if_reported(|| self.info.has_system())
        } else {
            self.status
        }
    }

    fn status_if_reported(&self, has_reported: impl FnOnce() -> bool) -> Status {
        match self.status {
            Status::Active if !has_reported() => Status::Pending,
            status => status,
        }
    }

    /// Returns whether an active agent has sent a keepalive, or a notify message if it has no connection. A keepalive
    /// without any content counts only for its session.
    fn has_sent_keepalive(&self) -> bool {
        self.info.has_keepalive_content()
            || self.session.as_ref().is_some_and(|session| session.kept_alive)
            || self.is_polling()
    }

    /// Checks whether the session with this epoch is open.
    pub fn holds(&self, epoch: Epoch) -> bool {
        self.session.as_ref().is_some_and(|session| session.epoch == epoch)
    }

    /// Returns whether the agent was active, and is pending only because it has sent nothing after the startup on its new
    /// connection. A quiet agent stays so until its next keepalive.
    pub(crate) fn has_just_moved(&self) -> bool {
        let before = || self.history.newest_first().find(|transition| transition.status != Status::Pending);
        self.status == Status::Pending
            && self.session.is_some()
            && before().is_some_and(|transition| transition.status == Status::Active)
    }

    /// Returns whether the agent is connected, and its log collector is known not to run.
    pub fn has_stopped_collector(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.stopped_collector.is_some())
    }

    /// Returns whether a session is open, but its connection is [lost](ClosedConnection::Lost).
    pub fn has_lost_connection(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.closed == Some(ClosedConnection::Lost))
    }

    /// Returns whether the newest session ended with its node, after its connection was already lost. The agent is
    /// expected on another node, but the loss of the node is not why it is absent.
    pub fn was_lost_before_its_node(&self) -> bool {
        self.status_code == StatusCode::NodeLost
            && self.history.last().is_some_and(|last| last.reason == Some(StatusCode::ConnectionLost))
    }

    /// Returns the node that has the agent's connection, if a session is open.
    pub fn session_node(&self) -> Option<NodeId> {
        self.session.as_ref().map(|session| session.node)
    }

    /// Returns the log index that opened the newest session. It is 0 if there was none.
    pub(crate) fn newest_opening(&self) -> LogIndex {
        let opening = self.history.iter().find(|transition| transition.epoch == self.epoch);
        opening.map(|transition| transition.index).unwrap_or_default()
    }

    /// Returns since when the agent is disconnected, if it is.
    pub fn disconnected_at(&self) -> Option<Timestamp> {
        self.history.last().filter(|last| last.status == Status::Disconnected).map(|last| last.at)
    }

    /// Returns when the agent lost its node, if it has connected to none since. It may have become disconnected later.
    pub fn lost_node_at(&self) -> Option<Timestamp> {
        if self.is_connected() || self.status_code != StatusCode::NodeLost || self.was_lost_before_its_node() {
            return None;
        }
        // Earlier entries have no reason. Then the agent became disconnected when it lost its node.
        let is_loss = |change: &Transition| change.epoch == self.epoch && change.reason == Some(StatusCode::NodeLost);
        self.history.newest_first().filter(is_loss).last().or_else(|| self.history.last()).map(|change| change.at)
    }

    /// Returns until when the agent is expected on a node, if it lost its node. Then it is disconnected.
    pub(crate) fn return_by(&self) -> Option<Timestamp> {
        if self.status != Status::Pending || self.is_connected() {
            return None;
        }
        let last = self.history.last()?;
        let was_closed = last.reason == Some(StatusCode::ConnectionLost);
        Some(last.at.plus(if was_closed { RECONNECT_WITHIN } else { RETURN_WITHIN }))
    }

    /// Sets the status, and adds an entry to the history if the status or the owner changed.
    pub(crate) fn transition(&mut self, index: LogIndex, at: Timestamp, status: Status, code: StatusCode) {
        (self.status, self.status_code) = (status, code);
        self.history.remember(Transition { index, at, status, owner: self.owner, epoch: self.epoch, reason: None });
    }

    /// Works like [`Agent::transition`], and also adds the reason to the history. The log must have
    /// [`FeatureLevel::FLEET_MAINTENANCE`].
    pub(crate) fn transition_because(&mut self, index: LogIndex, at: Timestamp, status: Status, code: StatusCode) {
        (self.status, self.status_code) = (status, code);
        let reason = Some(code);
        self.history.remember(Transition { index, at, status, owner: self.owner, epoch: self.epoch, reason });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::{LivenessUpdate, PollKind};
    use crate::testing::Script;

    /// Opens a session in which the agent sends a message that is no keepalive.
    fn speak(script: &mut Script, agent: AgentId) -> Epoch {
        let epoch = script.opened(agent, 1);
        script
            .record_liveness(LivenessUpdate { agent, epoch, keepalive_at: None, info: None, withholds: None })
            .unwrap();
        epoch
    }

    fn script_at(level: FeatureLevel) -> (Script, AgentId) {
        let mut script = Script::at_level(level);
        script.node(1);
        let agent = script.enroll();
        (script, agent)
    }

    #[test]
    fn any_keepalive_makes_a_new_agent_active() {
        let (text, empty) = (|| Some(ShortText::truncated("x")), AgentInfo::default);
        for (info, stays_known) in [
            (AgentInfo { uname: text(), ..empty() }, true),
            (AgentInfo { merged_sum: text(), ..empty() }, true),
            (AgentInfo { config_sum: text(), ..empty() }, true),
            (AgentInfo { address: text(), ..empty() }, true),
            (AgentInfo { labels: Some("x".into()), ..empty() }, true),
            (AgentInfo { version: text(), ..empty() }, false),
            (empty(), false),
        ] {
            let (mut script, agent) = script_at(FeatureLevel::NEWEST);
            let shown = |script: &Script| {
                (script.agent(agent).shown_status(), script.control.agents().counters().status(Status::Active))
            };
            let epoch = speak(&mut script, agent);
            assert_eq!(shown(&script), (Status::Pending, 0));
            let keepalive_at = script.agent(agent).last_keepalive;
            let keepalive = LivenessUpdate { agent, epoch, keepalive_at, info: Some(info.clone()), withholds: None };
            script.record_liveness(keepalive).unwrap();
            assert_eq!(shown(&script), (Status::Active, 1), "{info:?}");
            speak(&mut script, agent);
            assert_eq!(shown(&script).0 == Status::Active, stays_known, "{info:?} in the next session");
        }
    }

    #[test]
    fn record_and_session_fit_their_size_classes() {
        // Each is behind an `Arc` with two counters. The next classes of the allocator have 384 and 96 bytes.
        const COUNTERS: usize = 16;
        let (record, session) = (COUNTERS + size_of::<Agent>(), COUNTERS + size_of::<Session>());
        assert!(record <= 320 && session <= 80, "{record} and {session} bytes");
    }

    #[test]
    fn an_empty_notify_makes_a_new_agent_active() {
        let (mut script, agent) = script_at(FeatureLevel::NEWEST);
        for (kind, status) in [(PollKind::Startup, Status::Pending), (PollKind::Notify, Status::Active)] {
            script.pass(1);
            script.poll(agent, kind).unwrap();
            assert_eq!(script.agent(agent).shown_status(), status);
        }
    }

    #[test]
    fn empty_keepalive_changes_the_revision_from_level_5() {
        for (level, is_revision) in [(FeatureLevel::FLEET_MAINTENANCE, false), (FeatureLevel::MANAGER_HOSTS, true)] {
            let (mut script, agent) = script_at(level);
            let epoch = speak(&mut script, agent);
            script.keepalive(agent, epoch).unwrap();
            assert_eq!(script.agent(agent).revision == script.control.index(), is_revision, "level {level}");
        }
    }
}
