//! Tests of late messages in every order. An agent moves between nodes, while the updates of its previous owners arrive
//! late, early or last.

use std::collections::BTreeMap;

use crate::support::Log;
use muster_control::{
    AgentId, AgentInfo, Change, ChangeId, CloseCause, CloseSession, CloseSessions, Control, EndCause, EnrollAgent,
    Entry, Epoch, Event, FeatureLevel, Generation, LivenessUpdate, LogIndex, MessageCounter, NodeId, OpenSession,
    OpenSessions, Outcome, RecordLiveness, SessionOutcome, ShortText, Status, Timestamp,
};

const AGENT: AgentId = AgentId::new(1);

/// A message to the log about one connection of the agent, with its index from 0: the opening of its session, or an
/// update with the epoch of that session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Message {
    Open(usize),
    Heard(usize),
    Closed(usize),
    /// The leader raises the feature level to the newest one.
    RaiseLevel,
}

impl Message {
    fn connection(self) -> Option<usize> {
        match self {
            Self::Open(connection) | Self::Heard(connection) | Self::Closed(connection) => Some(connection),
            Self::RaiseLevel => None,
        }
    }
}

/// One connection of the agent.
#[derive(Clone, Copy)]
struct Connection {
    node: NodeId,
    /// Epoch of the session, once the log has opened it.
    epoch: Option<Epoch>,
    /// Log index that the node had applied when the startup arrived.
    startup_at: LogIndex,
}

/// An agent on its last connection, and the updates of its nodes about all connections.
#[derive(Clone)]
struct World {
    control: Control,
    now: Timestamp,
    /// Connections, in the order in which the agent opened them.
    connections: Vec<Connection>,
    /// Messages that the log has, in order.
    arrived: Vec<Message>,
    /// Arrived messages that changed the agent or the level, or caused an event.
    effective: Vec<Message>,
    in_transit: Vec<Message>,
    /// Node to which the agent reconnects.
    returns_to: NodeId,
    /// Whether the openings contain the message numbers of the startups.
    is_numbered: bool,
}

impl World {
    /// Returns an agent that was connected to each of these nodes, and now to the last one. A cluster below the newest
    /// level is upgraded meanwhile.
    fn new(level: FeatureLevel, nodes: &[u64], returns_to: u64) -> Self {
        let mut log = Log::at_level(level);
        (1..4).for_each(|node| _ = log.renew(node));
        log.apply(Change::EnrollAgent(EnrollAgent::new(
            "web-01".parse().expect("a valid agent name"),
            "00".repeat(32).parse().expect("a valid key"),
        )));
        let mut world = Self {
            control: log.control,
            now: log.now,
            connections: Vec::new(),
            arrived: Vec::new(),
            effective: Vec::new(),
            in_transit: Vec::from_iter((level < FeatureLevel::NEWEST).then_some(Message::RaiseLevel)),
            returns_to: NodeId::new(returns_to),
            is_numbered: false,
        };
        for (previous, node) in nodes.iter().enumerate() {
            world.connect(NodeId::new(*node));
            if previous + 1 < nodes.len() {
                world.in_transit.push(Message::Closed(previous));
            }
        }
        world
    }

    /// Lets the nodes report the message numbers of startups.
    fn numbered(self) -> Self {
        Self { is_numbered: true, ..self }
    }

    fn connect(&mut self, node: NodeId) {
        let connection = self.connections.len();
        self.connections.push(Connection { node, epoch: None, startup_at: self.control.index() });
        self.in_transit.extend([Message::Open(connection), Message::Heard(connection)]);
    }

    /// An update follows the opening of its session, because it contains the epoch.
    fn may_arrive(&self, message: Message) -> bool {
        match message {
            Message::Open(_) | Message::RaiseLevel => true,
            Message::Heard(connection) | Message::Closed(connection) => self.connections[connection].epoch.is_some(),
        }
    }

    fn arrive(&mut self, place: usize) {
        let message = self.in_transit.remove(place);
        self.arrived.push(message);
        let index = self.control.index().next();
        let mut id = [1; 16];
        id[..8].copy_from_slice(&index.get().to_be_bytes());
        let (change_id, change) = (ChangeId::new(id), self.change(message));
        let before = self.control.agents().get(AGENT).cloned();
        let applied = self.control.apply(&Entry { index, timestamp: self.now, change_id, fingerprint: 0, change });
        assert!(!matches!(applied.outcome, Outcome::Refused(_)), "{:?}", self.arrived);
        if message == Message::RaiseLevel
            || !applied.events.is_empty()
            || self.control.agents().get(AGENT) != before.as_ref()
        {
            self.effective.push(message);
        }
        for event in applied.events {
            if let Event::SessionEnded { node, epoch, cause: EndCause::Superseded, .. } = event {
                self.superseded(node, epoch);
            }
        }
        if let (Message::Open(connection), Outcome::Sessions(results)) = (message, applied.outcome) {
            match results[..] {
                [SessionOutcome::Opened(epoch)] => self.connections[connection].epoch = Some(epoch),
                // The node closes the connection, which the agent has left.
                [SessionOutcome::Refused(_)] if self.is_numbered && connection + 1 < self.connections.len() => {
                    self.in_transit.retain(|message| message.connection() != Some(connection));
                }
                _ => panic!("{results:?} to {:?}", self.arrived),
            }
        }
    }

    /// A node closes the connection of a session that another one replaced. If the agent still uses this connection, it
    /// reconnects.
    fn superseded(&mut self, node: NodeId, epoch: Epoch) {
        let last = self.connections.last().expect("the agent has connected");
        if last.epoch == Some(epoch) {
            assert_eq!(last.node, node, "another node receives the event: {:?}", self.arrived);
            self.connect(self.returns_to);
        }
    }

    fn change(&self, message: Message) -> Change {
        let epoch = |connection: usize| self.connections[connection].epoch.expect("the session was opened before");
        match message {
            Message::Open(connection) => {
                let peer = ShortText::truncated("127.0.0.1:40000");
                let number = |connection: usize| MessageCounter::new(connection as u64 + 1);
                let session = OpenSession {
                    agent: AGENT,
                    peer,
                    version: None,
                    was_heard: false,
                    resume: None,
                    startup_at: self.is_numbered.then_some(self.connections[connection].startup_at),
                    counter: self.is_numbered.then(|| number(connection)),
                };
                let (node, generation) = (self.connections[connection].node, Generation::new(1));
                Change::OpenSessions(OpenSessions { node, generation, sessions: vec![session] })
            }
            Message::Heard(connection) => {
                let info = Some(AgentInfo { version: Some(version(connection)), ..AgentInfo::default() });
                let epoch = epoch(connection);
                let liveness = LivenessUpdate { agent: AGENT, epoch, keepalive_at: None, info, withholds: None };
                Change::RecordLiveness(RecordLiveness { updates: vec![liveness], refused: None })
            }
            Message::RaiseLevel => Change::RaiseLevel(FeatureLevel::NEWEST),
            Message::Closed(connection) => {
                let cause = if connection % 2 == 0 { CloseCause::Silent } else { CloseCause::Shutdown };
                let close = CloseSession { agent: AGENT, epoch: epoch(connection), cause, keepalive_at: None };
                Change::CloseSessions(CloseSessions { closes: vec![close] })
            }
        }
    }

    /// Checks that the state of the agent is that of its last connection.
    fn judge(&self) {
        let connection = self.connections.len() - 1;
        let Connection { node, epoch, .. } = self.connections[connection];
        let agent = self.control.agents().get(AGENT).expect("the agent is registered");
        assert_eq!(
            (agent.owner, Some(agent.epoch), agent.status, &agent.info.version),
            (Some(node), epoch, Status::Active, &Some(version(connection))),
            "{:?}",
            self.arrived
        );
    }
}

/// Returns a different version for each connection.
fn version(connection: usize) -> ShortText {
    ShortText::truncated(&format!("Wazuh v4.{connection}.0"))
}

/// Delivers the messages in every order that `may_be_next` allows, and checks each result. Returns the number of
/// orders.
fn each_order(world: &World, may_be_next: &impl Fn(&World, Message) -> bool) -> u64 {
    remaining_orders(world, may_be_next, &mut BTreeMap::new())
}

/// Many orders differ only in the places of messages without an effect. They reach the same state, so their remaining
/// messages are delivered only once. `known` has the number of orders for the effective and the remaining messages.
fn remaining_orders(
    world: &World,
    may_be_next: &impl Fn(&World, Message) -> bool,
    known: &mut BTreeMap<[Vec<Message>; 2], u64>,
) -> u64 {
    if world.in_transit.is_empty() {
        world.judge();
        return 1;
    }
    let key = [world.effective.clone(), world.in_transit.clone()];
    if let Some(orders) = known.get(&key) {
        return *orders;
    }
    let mut orders = 0;
    for (place, message) in world.in_transit.iter().enumerate() {
        if world.may_arrive(*message) && may_be_next(world, *message) {
            let mut next = world.clone();
            next.arrive(place);
            orders += remaining_orders(&next, may_be_next, known);
        }
    }
    known.insert(key, orders);
    orders
}

/// Allows only updates to be late.
fn opens_in_order(world: &World, message: Message) -> bool {
    let Message::Open(connection) = message else { return true };
    world.connections[..connection].iter().all(|previous| previous.epoch.is_some())
}

/// The agent moves from node 1 to 2, back to 1, then to 3.
#[test]
fn late_update_never_wins_in_any_order() {
    let world = World::new(FeatureLevel::NEWEST, &[1, 2, 1, 3], 2);
    for world in [world.clone(), world.numbered()] {
        let orders = each_order(&world, &opens_in_order);
        assert!(orders > 10_000, "only {orders} orders were tested");
    }
}

/// The agent moves from node 1 to 2 and back to 1, while a cluster of each earlier release is upgraded.
#[test]
#[ignore = "slow"]
fn late_update_never_wins_during_an_upgrade() {
    for level in FeatureLevel::RELEASED.into_iter().filter(|level| *level < FeatureLevel::NEWEST) {
        let orders = each_order(&World::new(level, &[1, 2, 1], 2).numbered(), &opens_in_order);
        assert!(orders > 1_000, "only {orders} orders were tested at level {level}");
    }
}

/// The agent moves from node 1 to 2 and back to 1. Openings are late too, including those after a reconnect.
#[test]
#[ignore = "slow"]
fn reconnect_corrects_a_late_session_in_any_order() {
    let orders = each_order(&World::new(FeatureLevel::NEWEST, &[1, 2, 1], 3), &|_, _| true);
    assert!(orders > 100_000, "only {orders} orders were tested");
}

/// The agent moves from node 1 to 2 and back to 1. The log knows from the message numbers which startup is the newest,
/// so the agent never has to reconnect.
#[test]
fn late_session_replaces_no_newer_one_in_any_order() {
    let world = World::new(FeatureLevel::NEWEST, &[1, 2, 1], 1).numbered();
    let is_in_place = |world: &World, _| {
        assert_eq!(world.connections.len(), 3, "the agent had to reconnect: {:?}", world.arrived);
        true
    };
    let orders = each_order(&world, &is_in_place);
    assert!(orders > 100, "only {orders} orders were tested");
}
