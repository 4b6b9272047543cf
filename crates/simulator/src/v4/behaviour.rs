//! Behaviour of an agent, without a socket, a clock or a runtime. Inputs arrive with their time, and effects are
//! returned.
//!
//! `connecting` implements connections and the changes between them, `session` the messages of a session,
//! `log_collector` the events, and `fault_injector` deliberate errors. [`Behaviour`] contains the state that survives a
//! restart, and `process` the state that does not.

mod agent_channel;
mod connecting;
mod fault_injector;
mod files;
mod log_collector;
mod packages;
mod process;
mod replies;
mod requests;
mod restarts;
mod session;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use self::agent_channel::AgentChannel;
use self::connecting::ConnectionState;
use self::fault_injector::FaultInjector;
use self::files::SharedFiles;
use self::log_collector::LogCollector;
use self::packages::Packages;
use self::process::Process;
use self::restarts::Restarts;
use muster_wazuh::v4::{ClientKeyLine, FromAgent};
use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::config::AgentConfig;
use crate::faults::InjectedFaults;
use crate::operator_action::OperatorAction;
use crate::release::Release;
use crate::stats::{AgentStats, Count};

/// Input for an agent.
#[derive(Debug)]
pub enum Input<'a> {
    /// The requested connection is established. The agent's own address is this one.
    Connected(IpAddr),
    /// The requested connection failed.
    Unreachable,
    /// A message arrived: a datagram, or the content of a frame without its length.
    Envelope(&'a [u8]),
    /// The connection failed, or the other side closed it.
    Lost,
    /// Result of an enrollment.
    Enrolled(Option<ClientKeyLine>),
    /// Whether the nodes can be reached by an agent of this version, which was requested with [`Effect::Probe`].
    Probed(Release, bool),
    /// Order from the user of the simulation.
    OperatorAction(OperatorAction),
    /// The requested wake-up time may have passed.
    Woken,
}

/// Action of an agent.
#[derive(Debug, PartialEq, Eq)]
pub enum Effect {
    /// Closes the current connection or connection attempt, and connects to the server with this index.
    Connect(usize),
    /// Sends a complete message.
    Send(Vec<u8>),
    /// Sends bytes without the length of a frame.
    SendRaw(Vec<u8>),
    /// Closes the current connection or connection attempt.
    Close,
    /// Requests a new key from the server with this index. The request contains the current key.
    Enroll(usize, Arc<ClientKeyLine>),
    /// Checks whether an agent of this version, 5.0 or later, can reach the nodes. The second value is the certificate
    /// authority that it has to trust, in PEM.
    Probe(Release, Option<Vec<u8>>),
    /// Ends this behaviour. The agent continues with this version, 5.0 or later, in another protocol.
    Migrate(Release),
    /// Ends the agent permanently.
    End,
}

/// Simulated agent.
///
/// Times are durations since the Unix epoch, and never decrease. The driver passes inputs, executes all [`Effect`]s in
/// order, and passes [`Input::Woken`] at [`Behaviour::wake_at`].
pub struct Behaviour {
    config: Arc<AgentConfig>,
    identity: Arc<ClientKeyLine>,
    stats: Arc<AgentStats>,
    faults: InjectedFaults,
    random: StdRng,
    now: Duration,
    effects: VecDeque<Effect>,
    channel: AgentChannel,
    files: SharedFiles,
    packages: Packages,
    first_server: usize,
    server: usize,
    connection: ConnectionState,
    process: Process,
    restarts: Restarts,
    log: LogCollector,
    injector: FaultInjector,
}

impl Behaviour {
    /// Creates an agent with this `identity`. It connects at the time `begins`, and after each start first to the
    /// server with the index `first_server`. `seed` determines all random decisions.
    pub fn new(
        config: Arc<AgentConfig>,
        identity: ClientKeyLine,
        first_server: usize,
        seed: u64,
        begins: Duration,
        stats: Arc<AgentStats>,
    ) -> Self {
        let first_server = first_server % config.servers.len();
        Self {
            faults: InjectedFaults::default(),
            random: StdRng::seed_from_u64(seed),
            now: Duration::ZERO,
            effects: VecDeque::new(),
            channel: AgentChannel::new(&identity, config.method, begins),
            files: SharedFiles::new(config.has_ar_conf),
            packages: Packages::default(),
            first_server,
            server: first_server,
            connection: ConnectionState::first(begins),
            process: Process::default(),
            restarts: Restarts::default(),
            log: LogCollector::default(),
            injector: FaultInjector::default(),
            identity: Arc::new(identity),
            config,
            stats,
        }
    }

    /// Returns the current identity. It changes if the agent enrolls again.
    pub fn identity(&self) -> &Arc<ClientKeyLine> {
        &self.identity
    }

    /// Returns the faults of the agent.
    pub(crate) fn faults(&self) -> &InjectedFaults {
        &self.faults
    }

    /// Processes an input, and everything that is due.
    pub fn handle(&mut self, now: Duration, input: Input<'_>) {
        self.now = self.now.max(now);
        if !self.can_send() {
            self.buffer_lines();
        }
        match input {
            Input::Connected(address) => self.connected(address),
            Input::Unreachable => self.unreachable(),
            Input::Envelope(envelope) => self.received(envelope),
            Input::Lost => self.lost(),
            Input::Enrolled(identity) => self.enrolled(identity),
            Input::Probed(release, is_reachable) => self.probed(release, is_reachable),
            Input::OperatorAction(action) => self.apply_action(action),
            Input::Woken => {}
        }
        self.proceed();
    }

    /// Returns the next effect.
    pub fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Returns the next effect if it sends a message.
    pub(crate) fn next_envelope(&mut self) -> Option<Vec<u8>> {
        if !matches!(self.effects.front(), Some(Effect::Send(_))) {
            return None;
        }
        match self.effects.pop_front() {
            Some(Effect::Send(envelope)) => Some(envelope),
            _ => None,
        }
    }

    /// Notes that this number of messages could not be written. They have used their numbers, but do not count as sent.
    pub(crate) fn discount_unwritten(&mut self, messages: usize) {
        self.process.discount_unwritten(messages as u64);
    }

    /// Returns the time of the next wake-up without further inputs. It may be in the past.
    pub fn wake_at(&self) -> Option<Duration> {
        let restart = || self.process.announced.then(|| self.restarts.next_due()).flatten();
        match &self.connection {
            ConnectionState::Ended => None,
            ConnectionState::Enrolling => earliest([restart(), self.process.requests.next_due()]),
            ConnectionState::Resting { until, then: connecting::Next::Process(_) } => Some(*until),
            ConnectionState::Resting { until, .. }
            | ConnectionState::Connecting { until, .. }
            | ConnectionState::AwaitingAck { until, .. } => {
                earliest([Some(*until), restart(), self.process.requests.next_due()])
            }
            ConnectionState::Online { deadline, .. } if self.injector.is_frozen => Some(*deadline),
            ConnectionState::Online { deadline, .. } => earliest([
                Some(*deadline),
                restart(),
                self.process.requests.next_due(),
                self.process.keepalive_due,
                self.log.next_due(),
                self.injector.next_due(),
            ]),
        }
    }

    /// Returns whether the agent reads from its connection. A refused connection stays open and unread until the next
    /// attempt.
    pub fn listens(&self) -> bool {
        matches!(self.connection, ConnectionState::AwaitingAck { .. } | ConnectionState::Online { .. })
    }

    /// Returns whether the agent has a session on which it can send messages.
    fn can_send(&self) -> bool {
        matches!(self.connection, ConnectionState::Online { .. }) && !self.injector.is_frozen
    }

    /// Does everything that is due.
    fn proceed(&mut self) {
        self.proceed_with_requests();
        self.proceed_with_restarts();
        self.proceed_with_connecting();
        if self.can_send() {
            self.keep_alive_if_due();
            self.send_lines();
            self.inject_faults();
        }
    }

    fn apply_action(&mut self, action: OperatorAction) {
        match action {
            OperatorAction::MoveTo(server) => self.move_to(server),
            OperatorAction::Event(payload) if matches!(self.connection, ConnectionState::Online { .. }) => {
                self.stats.add(Count::Events);
                self.send_message(&FromAgent::Other(&payload));
            }
            // The agent is not connected or does not run, so it sends no event.
            OperatorAction::Event(_) => {}
            OperatorAction::PauseLog(_) => self.log.pause(),
            OperatorAction::ResumeLog => self.resume_log(),
            OperatorAction::Restart if self.is_between_processes() => {}
            OperatorAction::Restart => {
                self.restarts.push(restarts::Cause::Operator, self.now + self.config.timings.reaction)
            }
            OperatorAction::RestartAt(server) => self.restart_at(server),
            OperatorAction::SetFaults(faults) => {
                self.faults = faults;
                self.injector.inject_from(self.now, self.faults.again, &mut self.random);
            }
            OperatorAction::Stop => {
                if self.can_send() {
                    self.send_shutdown();
                }
                self.end();
            }
        }
    }

    /// Sends a message. Like a real agent, the process counts messages of every kind.
    fn send_message(&mut self, message: &FromAgent<'_>) {
        // Messages above the size limit of the protocol are not sent.
        if let Some(envelope) = self.channel.seal(message) {
            self.process.sent_message();
            self.effects.push_back(Effect::Send(envelope));
        }
    }

    fn end(&mut self) {
        self.connection = ConnectionState::Ended;
        self.effects.push_back(Effect::Close);
        self.effects.push_back(Effect::End);
    }
}

fn earliest<const N: usize>(times: [Option<Duration>; N]) -> Option<Duration> {
    times.into_iter().flatten().min()
}
