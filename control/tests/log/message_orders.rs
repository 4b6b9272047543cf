//! Tests of late messages in every order. An agent moves between nodes, while the updates of its previous owners arrive
//! late, early or last.

use crate::support::Log;
use muster_control::{
    AgentId, AgentInfo, Change, ChangeId, CloseCause, CloseSession, CloseSessions, Control, EndCause, EnrollAgent,
    Entry, Epoch, Event, FeatureLevel, Generation, LivenessUpdate, LogIndex, MessageCounter, NodeId, OpenSession,
    OpenSessions, Outcome, RecordLiveness, SessionOutcome, ShortText, Status, Timestamp,
};

const AGENT: AgentId = AgentId::new(1);

/// A message to the log about one connection of the agent, with its index from 0: the opening of its session, or an
/// update with the epoch of that session.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Message {
    Open(usize),
    Heard(usize),
    Closed(usize, CloseCause),
}

impl Message {
    fn connection(self) -> usize {
        match self {
            Self::Open(connection) | Self::Heard(connection) | Self::Closed(connection, _) => connection,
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
    in_transit: Vec<Message>,
    /// Node to which the agent reconnects.
    returns_to: NodeId,
    /// Whether the openings contain the message numbers of the startups.
    is_numbered: bool,
}

impl World {
    /// Works like [`World::new`], for nodes that report the message numbers of startups.
    fn numbered(nodes: &[u64]) -> Self {
        let mut world = Self::new(nodes, 1);
        world.is_numbered = true;
        let (index, change_id) = (world.control.index().next(), ChangeId::new([2; 16]));
        let change = Change::RaiseLevel(FeatureLevel::WAZUH_COMPATIBILITY);
        world.control.apply(&Entry { index, timestamp: world.now, change_id, fingerprint: 0, change });
        world
    }

    /// Returns an agent that was connected to each of these nodes, and now to the last one.
    fn new(nodes: &[u64], returns_to: u64) -> Self {
        let mut log = Log::new();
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
            in_transit: Vec::new(),
            returns_to: NodeId::new(returns_to),
            is_numbered: false,
        };
        for (previous, node) in nodes.iter().enumerate() {
            world.connect(NodeId::new(*node));
            if previous + 1 < nodes.len() {
                let cause = if previous % 2 == 0 { CloseCause::Silent } else { CloseCause::Shutdown };
                world.in_transit.push(Message::Closed(previous, cause));
            }
        }
        world
    }

    fn connect(&mut self, node: NodeId) {
        let connection = self.connections.len();
        self.connections.push(Connection { node, epoch: None, startup_at: self.control.index() });
        self.in_transit.extend([Message::Open(connection), Message::Heard(connection)]);
    }

    /// An update follows the opening of its session, because it contains the epoch.
    fn may_arrive(&self, message: Message) -> bool {
        match message {
            Message::Open(_) => true,
            Message::Heard(connection) | Message::Closed(connection, _) => self.connections[connection].epoch.is_some(),
        }
    }

    fn arrive(&mut self, place: usize) {
        let message = self.in_transit.remove(place);
        self.arrived.push(message);
        let index = self.control.index().next();
        let mut id = [1; 16];
        id[..8].copy_from_slice(&index.get().to_be_bytes());
        let (change_id, change) = (ChangeId::new(id), self.change(message));
        let applied = self.control.apply(&Entry { index, timestamp: self.now, change_id, fingerprint: 0, change });
        assert!(!matches!(applied.outcome, Outcome::Refused(_)), "{:?}", self.arrived);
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
                    self.in_transit.retain(|message| message.connection() != connection);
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
            Message::Closed(connection, cause) => {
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
    if world.in_transit.is_empty() {
        world.judge();
        return 1;
    }
    let mut orders = 0;
    for (place, message) in world.in_transit.iter().enumerate() {
        if world.may_arrive(*message) && may_be_next(world, *message) {
            let mut next = world.clone();
            next.arrive(place);
            orders += each_order(&next, may_be_next);
        }
    }
    orders
}

/// The agent moves from node 1 to 2, back to 1, then to 3. Only updates are late.
#[test]
#[ignore = "slow"]
fn late_update_never_wins_in_any_order() {
    let is_in_order = |world: &World, message| match message {
        Message::Open(connection) => world.connections[..connection].iter().all(|previous| previous.epoch.is_some()),
        Message::Heard(_) | Message::Closed(..) => true,
    };
    let orders = each_order(&World::new(&[1, 2, 1, 3], 2), &is_in_order);
    assert!(orders > 10_000, "only {orders} orders were tested");
}

/// The agent moves from node 1 to 2 and back to 1. Openings are late too, including those after a reconnect.
#[test]
#[ignore = "slow"]
fn reconnect_corrects_a_late_session_in_any_order() {
    let orders = each_order(&World::new(&[1, 2, 1], 3), &|_, _| true);
    assert!(orders > 100_000, "only {orders} orders were tested");
}

/// The agent moves from node 1 to 2 and back to 1. The log knows from the message numbers which startup is the newest,
/// so the agent never has to reconnect.
#[test]
fn late_session_replaces_no_newer_one_in_any_order() {
    let world = World::numbered(&[1, 2, 1]);
    let is_in_place = |world: &World, _| {
        assert_eq!(world.connections.len(), 3, "the agent had to reconnect: {:?}", world.arrived);
        true
    };
    let orders = each_order(&world, &is_in_place);
    assert!(orders > 100, "only {orders} orders were tested");
}
