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
use crate::stats::{Count, Session};

/// State of an agent's connection.
pub(super) enum Line {
    /// Waits. A refused connection may still be open, but the agent does not read it.
    Resting { until: Duration, then: Next },
    /// Waits for a connection.
    Connecting { until: Duration, tries: Tries },
    /// Has sent the startup message. The first received message must be the ack.
    Greeting { until: Duration, tries: Tries, address: IpAddr },
    /// Waits for a new key.
    Enrolling,
    /// Has a session. If no message arrives until `give_up`, the agent reconnects.
    Online { give_up: Duration, address: IpAddr, _session: Session },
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

impl Line {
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
        matches!(self.line, Line::Resting { then: Next::Process(_), .. } | Line::Ended)
    }

    pub(super) fn move_to(&mut self, server: usize) {
        if self.is_between_processes() {
            return;
        }
        self.server = server % self.config.servers.len();
        self.stats.add(Count::Moves);
        self.reconnect();
    }

    pub(super) fn proceed_with_connecting(&mut self) {
        match self.line {
            Line::Resting { until, then } if self.now >= until => match then {
                Next::Attempt(tries) => self.attempt(tries),
                Next::Process(Cause::Upgrade(release)) if release.uses_https() => {
                    self.line = Line::Ended;
                    self.effects.push_back(Effect::Migrate(release));
                }
                Next::Process(cause) => {
                    if let Cause::Upgrade(release) = cause {
                        self.config = Arc::new(AgentConfig { release, ..(*self.config).clone() });
                        self.packages.finish(true);
                    }
                    self.server = self.first_server;
                    self.process = Process::restarted(cause);
                    self.reconnect();
                }
            },
            Line::Connecting { until, .. } if self.now >= until => self.unreachable(),
            Line::Greeting { until, tries, .. } if self.now >= until => {
                self.stats.add(Count::HandshakeFailures);
                self.failed(tries, true);
            }
            Line::Online { give_up, .. } if self.now >= give_up => {
                self.stats.add(Count::Silences);
                self.reconnect();
            }
            _ => {}
        }
    }

    fn attempt(&mut self, tries: Tries) {
        self.misdeeds.is_frozen = false;
        self.line = Line::Connecting { until: self.now + self.config.pace.handshake, tries };
        self.effects.push_back(Effect::Connect(self.server));
    }

    pub(super) fn connected(&mut self, address: IpAddr) {
        let Line::Connecting { tries, .. } = self.line else { return };
        self.stats.add(Count::Connects);
        self.line = Line::Greeting { until: self.now + self.config.pace.handshake, tries, address };
        let startup = if self.config.tells_version { self.config.release.startup() } else { Startup::Silent };
        self.say(&FromAgent::Startup(startup));
        self.process.sent_message();
    }

    pub(super) fn unreachable(&mut self) {
        let Line::Connecting { tries, .. } = self.line else { return };
        self.stats.add(Count::ConnectFailures);
        self.failed(tries, false);
    }

    pub(super) fn lost(&mut self) {
        match self.line {
            Line::Greeting { tries, .. } => {
                self.stats.add(Count::HandshakeFailures);
                self.failed(tries, false);
            }
            Line::Online { .. } => {
                self.stats.add(Count::ClosedByManager);
                self.reconnect();
            }
            _ => {}
        }
    }

    pub(super) fn received(&mut self, envelope: &[u8]) {
        match self.line {
            Line::Greeting { tries, address, .. } => {
                let payload = self.voice.open(envelope);
                match payload.as_deref().map(ToAgent::decode) {
                    Some(ToAgent::Ack) => self.accepted(address),
                    told => {
                        if matches!(told, Some(ToAgent::Refused { .. })) {
                            self.stats.add(Count::Refused);
                        }
                        self.stats.add(Count::HandshakeFailures);
                        self.failed(tries, true);
                    }
                }
            }
            Line::Online { .. } if !self.misdeeds.is_frozen => match self.voice.open(envelope) {
                Some(payload) => self.hear(&payload),
                None => self.stats.add(Count::Undecryptable),
            },
            _ => {}
        }
    }

    fn accepted(&mut self, address: IpAddr) {
        self.stats.add(Count::Acks);
        self.process.acked(self.now);
        let session = self.stats.open_session(self.server);
        let give_up = self.now + self.config.pace.longest_silence();
        self.line = Line::Online { give_up, address, _session: session };
        if !self.process.announced {
            self.announce();
        }
    }

    /// Handles a failed attempt. A refused connection stays open until the next attempt.
    fn failed(&mut self, mut tries: Tries, is_held: bool) {
        tries.failed += 1;
        let was_last = tries.is_last || tries.failed >= self.config.pace.attempts;
        if was_last && !tries.is_last && self.config.enroller.is_some() {
            self.effects.push_back(Effect::Close);
            self.effects.push_back(Effect::Enroll(self.server, self.identity.clone()));
            self.line = Line::Enrolling;
            return;
        }
        if !is_held {
            self.effects.push_back(Effect::Close);
        }
        let tries = if was_last { self.next_server() } else { tries };
        self.rest(tries);
    }

    pub(super) fn enrolled(&mut self, identity: Option<ClientKeyLine>) {
        let Line::Enrolling = self.line else { return };
        let Some(identity) = identity else {
            self.stats.add(Count::EnrollmentFailures);
            let tries = self.next_server();
            return self.rest(tries);
        };
        self.stats.add(Count::Reenrolled);
        self.voice.adopt(&identity);
        self.identity = Arc::new(identity);
        let tries = Tries { failed: 0, is_last: true };
        self.line = Line::Resting { until: self.now + self.config.pace.enroll_delay, then: Next::Attempt(tries) };
    }

    fn next_server(&mut self) -> Tries {
        self.server = (self.server + 1) % self.config.servers.len();
        Tries::default()
    }

    fn rest(&mut self, tries: Tries) {
        self.line = Line::Resting { until: self.now + self.config.pace.retry, then: Next::Attempt(tries) };
    }

    /// Starts a restart that is due. Without a session, the agent sends no shutdown message. A process restarts only
    /// after its first ack, so each accepted restart leads to one new process.
    pub(super) fn proceed_with_restarts(&mut self) {
        if !self.process.announced || self.is_between_processes() {
            return;
        }
        let Some(cause) = self.restarts.pop(self.now) else { return };
        if matches!(self.line, Line::Online { .. }) && !self.misdeeds.is_frozen {
            self.say_shutdown();
        }
        self.effects.push_back(Effect::Close);
        self.line = Line::Resting { until: self.now + self.config.pace.gap, then: Next::Process(cause) };
        if self.quirks.on_restart == RestartFault::NeverReturn {
            self.end();
        }
    }
}
