//! Connections of an agent: attempts, change of servers, enrollment, and the time between two processes
//! (`docs/internals/agent-protocol.md`, sections 1.9, 4.2 and 6.6).

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_wazuh::v4::{ClientKeyLine, FromAgent, Startup, ToAgent};

use super::process::Process;
use super::restarts::Cause;
use super::{Behaviour, Effect};
use crate::config::AgentConfig;
use crate::faults::RestartFault;
use crate::stats::{Count, ProcessStart, Session};

/// State of an agent's connection.
pub(super) enum ConnectionState {
    /// Waits. A refused connection may still be open, but the agent does not read it.
    Resting { until: Duration, then: Next },
    /// Waits for a connection.
    Connecting { until: Duration, tries: Tries },
    /// Has sent the startup message. The first received message must be the ack.
    AwaitingAck { until: Duration, tries: Tries, address: IpAddr },
    /// Waits for a new key.
    Enrolling,
    /// Has a session. If no message arrives until `deadline`, the agent reconnects.
    Online { deadline: Duration, address: IpAddr, _session: Session },
    /// Has ended permanently.
    Ended,
}

/// Step after a wait.
#[derive(Clone, Copy)]
pub(super) enum Next {
    /// Connection attempt.
    Attempt(Tries),
    /// Start of a new process.
    Process(Cause),
}

/// Connection attempts on one server.
#[derive(Clone, Copy, Default)]
pub(super) struct Tries {
    failed: u32,
    /// Whether this is the only attempt with a new key. After it, the agent uses the next server.
    is_last: bool,
}

impl ConnectionState {
    pub(super) fn first(begins: Duration) -> Self {
        Self::Resting { until: begins, then: Next::Attempt(Tries::default()) }
    }
}

impl Behaviour {
    /// Closes the connection, and connects to the current server at once.
    pub(super) fn reconnect(&mut self) {
        self.attempt(Tries::default());
    }

    pub(super) fn is_between_processes(&self) -> bool {
        matches!(self.connection, ConnectionState::Resting { then: Next::Process(_), .. } | ConnectionState::Ended)
    }

    pub(super) fn move_to(&mut self, server: usize) {
        if self.is_between_processes() {
            return;
        }
        self.server = server % self.config.servers.len();
        self.stats.add(Count::Moves);
        self.reconnect();
    }

    pub(super) fn restart_at(&mut self, server: usize) {
        if matches!(self.connection, ConnectionState::Online { .. }) {
            self.send_shutdown();
            self.effects.push_back(Effect::Close);
            self.first_server = server % self.config.servers.len();
            self.connection = ConnectionState::Resting { until: self.now, then: Next::Process(Cause::Operator) };
        }
    }

    pub(super) fn proceed_with_connecting(&mut self) {
        match self.connection {
            ConnectionState::Resting { until, then } if self.now >= until => match then {
                Next::Attempt(tries) => self.attempt(tries),
                Next::Process(Cause::Upgrade(release)) if release.uses_https() => {
                    self.connection = ConnectionState::Ended;
                    self.effects.push_back(Effect::Migrate(release));
                }
                // All parts of a Windows agent share one process, and the collector is set up before it connects.
                Next::Process(_) if self.files.stops_collector && self.config.is_windows() => self.end(),
                Next::Process(cause) => {
                    self.files.load(self.now);
                    if let Cause::Upgrade(release) = cause {
                        self.config = Arc::new(AgentConfig { release, ..(*self.config).clone() });
                        self.packages.finish(true);
                    }
                    self.server = self.first_server;
                    self.process = Process::restarted(cause);
                    self.stats.process_started(ProcessStart { at: self.now, is_commanded: cause.received().is_some() });
                    self.reconnect();
                }
            },
            ConnectionState::Connecting { until, .. } if self.now >= until => self.unreachable(),
            ConnectionState::AwaitingAck { until, tries, .. } if self.now >= until => {
                self.stats.add(Count::HandshakeFailures);
                self.failed(tries, true);
            }
            ConnectionState::Online { deadline, .. } if self.now >= deadline => {
                self.stats.add(Count::Silences);
                self.reconnect();
            }
            _ => {}
        }
    }

    fn attempt(&mut self, tries: Tries) {
        self.injector.is_frozen = false;
        self.connection = ConnectionState::Connecting { until: self.now + self.config.timings.handshake, tries };
        self.effects.push_back(Effect::Connect(self.server));
    }

    pub(super) fn connected(&mut self, address: IpAddr) {
        let ConnectionState::Connecting { tries, .. } = self.connection else { return };
        self.stats.add(Count::Connects);
        self.connection =
            ConnectionState::AwaitingAck { until: self.now + self.config.timings.handshake, tries, address };
        let startup = if self.config.reports_version { self.config.release.startup() } else { Startup::Silent };
        self.send_message(&FromAgent::Startup(startup));
    }

    pub(super) fn unreachable(&mut self) {
        let ConnectionState::Connecting { tries, .. } = self.connection else { return };
        self.stats.add(Count::ConnectFailures);
        self.failed(tries, false);
    }

    pub(super) fn lost(&mut self) {
        match self.connection {
            ConnectionState::AwaitingAck { tries, .. } => {
                self.stats.add(Count::HandshakeFailures);
                self.failed(tries, false);
            }
            ConnectionState::Online { .. } => {
                self.stats.add(Count::ClosedByManager);
                self.reconnect();
            }
            _ => {}
        }
    }

    pub(super) fn received(&mut self, envelope: &[u8]) {
        match self.connection {
            ConnectionState::AwaitingAck { tries, address, .. } => {
                let payload = self.channel.open(envelope);
                match payload.as_deref().map(ToAgent::decode) {
                    Some(ToAgent::Ack) => self.accepted(address),
                    message => {
                        if matches!(message, Some(ToAgent::Refused { .. })) {
                            self.stats.add(Count::Refused);
                        }
                        self.stats.add(Count::HandshakeFailures);
                        self.failed(tries, true);
                    }
                }
            }
            ConnectionState::Online { .. } if !self.injector.is_frozen => match self.channel.open(envelope) {
                Some(payload) => self.receive_payload(&payload),
                None => self.stats.add(Count::Undecryptable),
            },
            _ => {}
        }
    }

    fn accepted(&mut self, address: IpAddr) {
        self.stats.add(Count::Acks);
        self.process.acked(self.now);
        let session = self.stats.open_session(self.server);
        let deadline = self.now + self.config.timings.reconnect_timeout();
        self.connection = ConnectionState::Online { deadline, address, _session: session };
        if !self.process.announced {
            self.announce();
        }
    }

    /// Handles a failed attempt. A refused connection stays open until the next attempt.
    fn failed(&mut self, mut tries: Tries, is_held: bool) {
        tries.failed += 1;
        let was_last = tries.is_last || tries.failed >= self.config.timings.attempts;
        if was_last && !tries.is_last && self.config.enroller.is_some() {
            self.effects.push_back(Effect::Close);
            self.effects.push_back(Effect::Enroll(self.server, self.identity.clone()));
            self.connection = ConnectionState::Enrolling;
            return;
        }
        if !is_held {
            self.effects.push_back(Effect::Close);
        }
        let tries = if was_last { self.next_server() } else { tries };
        self.rest(tries);
    }

    pub(super) fn enrolled(&mut self, identity: Option<ClientKeyLine>) {
        let ConnectionState::Enrolling = self.connection else { return };
        let Some(identity) = identity else {
            self.stats.add(Count::EnrollmentFailures);
            let tries = self.next_server();
            return self.rest(tries);
        };
        self.stats.add(Count::Reenrolled);
        self.channel.adopt(&identity);
        self.identity = Arc::new(identity);
        let tries = Tries { failed: 0, is_last: true };
        self.connection =
            ConnectionState::Resting { until: self.now + self.config.timings.enroll_delay, then: Next::Attempt(tries) };
    }

    fn next_server(&mut self) -> Tries {
        self.server = (self.server + 1) % self.config.servers.len();
        Tries::default()
    }

    fn rest(&mut self, tries: Tries) {
        self.connection =
            ConnectionState::Resting { until: self.now + self.config.timings.retry, then: Next::Attempt(tries) };
    }

    /// Starts a restart that is due. Without a session, the agent sends no shutdown message. A process restarts only
    /// after its first ack, so each accepted restart leads to one new process.
    pub(super) fn proceed_with_restarts(&mut self) {
        if !self.process.announced || self.is_between_processes() {
            return;
        }
        let Some(cause) = self.restarts.pop(self.now) else { return };
        if self.can_send() {
            self.send_shutdown();
        }
        self.effects.push_back(Effect::Close);
        self.connection =
            ConnectionState::Resting { until: self.now + self.config.timings.gap, then: Next::Process(cause) };
        if self.faults.on_restart == RestartFault::NeverReturn {
            self.end();
        }
    }
}
