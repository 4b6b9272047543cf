//! Virtual servers for one agent, with a virtual clock that jumps from one event to the next.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use muster_wazuh::v4::envelope::Envelope;
use muster_wazuh::v4::{Cipher, ClientKeyLine, FromAgent, SecureChannel, SenderCounter, ToAgent};

use super::super::{Behaviour, Effect, Input};
use crate::{AgentConfig, AgentStats, Count, InjectedFaults, OperatorAction, Release};

/// Start time of every test.
const BEGINS: Duration = Duration::from_secs(1_764_000_000);

/// Behaviour of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Server {
    /// Acknowledges startup messages and keepalives.
    Acks,
    /// Accepts connections but sends nothing.
    Silent,
    /// Refuses connections.
    Refuses,
}

/// Recorded action of the agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum AgentAction {
    Connected(usize),
    Sent(Vec<u8>),
    Undecryptable,
    Closed,
    Enrolled(usize),
    /// The agent continues with this version, in another protocol.
    Migrated(Release),
    Ended,
}

pub(super) struct Harness {
    pub(super) servers: Vec<Server>,
    /// Whether agents of version 5.0 or later reach the nodes.
    pub(super) serves_https: bool,
    /// Result of enrollments.
    pub(super) grants: Option<ClientKeyLine>,
    pub(super) stats: Arc<AgentStats>,
    agent: Behaviour,
    now: Duration,
    actions: Vec<(Duration, AgentAction)>,
    method: Cipher,
    counter: SenderCounter,
}

pub(super) fn identity() -> ClientKeyLine {
    "001 web-01 any 6f1c2b7a9d3e4f508172635445362718".parse().unwrap()
}

/// Returns the configuration of an agent with this version and number of servers.
pub(super) fn config(version: &str, servers: usize) -> AgentConfig {
    let release: Release = version.parse().unwrap();
    let servers = (1..=servers).map(|number| format!("192.0.2.{number}:1514")).collect();
    AgentConfig { release, ..AgentConfig::new(servers) }
}

impl Harness {
    /// Starts an agent with servers that acknowledge its messages.
    pub(super) fn new(config: AgentConfig) -> Self {
        Self::after(Duration::ZERO, config)
    }

    /// Starts an agent that connects after a delay.
    pub(super) fn after(delay: Duration, config: AgentConfig) -> Self {
        let (servers, method, stats) = (vec![Server::Acks; config.servers.len()], config.method, AgentStats::new(None));
        let agent = Behaviour::new(Arc::new(config), identity(), 0, 7, BEGINS + delay, stats.clone());
        let counter = SenderCounter::starting_at(1);
        let actions = Vec::new();
        let mut harness =
            Self { servers, serves_https: false, grants: None, stats, agent, now: BEGINS, actions, method, counter };
        harness.pass(Duration::ZERO);
        harness
    }

    /// Starts an agent with faults.
    pub(super) fn with_faults(config: AgentConfig, faults: InjectedFaults) -> Self {
        let mut harness = Self::new(config);
        harness.perform(OperatorAction::SetFaults(faults));
        harness
    }

    /// Advances the clock.
    pub(super) fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            self.now = match self.agent.wake_at() {
                Some(due) if due <= end => due.max(self.now),
                _ => break,
            };
            self.input(Input::Woken);
        }
        self.now = end;
    }

    pub(super) fn perform(&mut self, action: OperatorAction) {
        self.input(Input::OperatorAction(action));
    }

    /// Closes the connection on the manager's side.
    pub(super) fn cut(&mut self) {
        self.input(Input::Lost);
    }

    /// Sends a message to the agent, unless the agent does not read.
    pub(super) fn deliver(&mut self, message: &ToAgent<'_>) {
        if self.agent.listens() {
            let envelope = self.channel().seal(self.method, self.counter.next(), &message.encode()).unwrap();
            self.input(Input::Envelope(&envelope));
        }
    }

    fn channel(&self) -> SecureChannel {
        let identity = self.agent.identity();
        SecureChannel::for_key(&identity.id, identity.name.as_str(), &identity.key.to_string())
    }

    fn input(&mut self, input: Input<'_>) {
        self.agent.handle(self.now, input);
        while let Some(effect) = self.agent.next_effect() {
            self.take(effect);
        }
    }

    fn take(&mut self, effect: Effect) {
        let action = |action| (self.now - BEGINS, action);
        match effect {
            Effect::Connect(server) => {
                self.actions.push(action(AgentAction::Connected(server)));
                match self.servers[server] {
                    Server::Refuses => self.input(Input::Unreachable),
                    Server::Acks | Server::Silent => {
                        self.input(Input::Connected(IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1))))
                    }
                }
            }
            Effect::Send(envelope) => {
                let Ok(Envelope::Sealed(sealed)) = Envelope::parse(&envelope) else { panic!("{envelope:?}") };
                let Ok(opened) = self.channel().open(&sealed) else {
                    self.actions.push(action(AgentAction::Undecryptable));
                    return;
                };
                self.actions.push(action(AgentAction::Sent(opened.payload.clone())));
                if FromAgent::decode(&opened.payload).wants_ack() && self.is_acked() {
                    self.deliver(&ToAgent::Ack);
                }
            }
            Effect::SendRaw(_) => self.actions.push(action(AgentAction::Undecryptable)),
            Effect::Close => self.actions.push(action(AgentAction::Closed)),
            Effect::Enroll(server, _) => {
                self.actions.push(action(AgentAction::Enrolled(server)));
                let grants = self.grants.clone();
                self.input(Input::Enrolled(grants));
            }
            Effect::Probe(release, _) => self.input(Input::Probed(release, self.serves_https)),
            Effect::Migrate(release) => self.actions.push(action(AgentAction::Migrated(release))),
            Effect::End => self.actions.push(action(AgentAction::Ended)),
        }
    }

    fn is_acked(&self) -> bool {
        let server = self.actions.iter().rev().find_map(|(_, action)| match action {
            AgentAction::Connected(server) => Some(*server),
            _ => None,
        });
        server.is_some_and(|server| self.servers[server] == Server::Acks)
    }

    /// Returns and removes all recorded actions, with the time since the start.
    pub(super) fn timed(&mut self) -> Vec<(Duration, AgentAction)> {
        std::mem::take(&mut self.actions)
    }

    /// Returns the messages since the last call, and removes all recorded actions.
    pub(super) fn sent_texts(&mut self) -> Vec<String> {
        let sent_texts = |(_, action)| match action {
            AgentAction::Sent(payload) => Some(String::from_utf8(payload).unwrap()),
            _ => None,
        };
        self.timed().into_iter().filter_map(sent_texts).collect()
    }

    /// Returns the times and servers of the connections since the last call, and removes all recorded actions.
    pub(super) fn connects(&mut self) -> Vec<(Duration, usize)> {
        let connected = |(time, action)| match action {
            AgentAction::Connected(server) => Some((time, server)),
            _ => None,
        };
        self.timed().into_iter().filter_map(connected).collect()
    }

    pub(super) fn count(&self, count: Count) -> u64 {
        self.stats.get(count)
    }
}
