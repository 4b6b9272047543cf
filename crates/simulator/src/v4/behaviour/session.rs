//! Messages that an agent receives and sends in a session (`docs/internals/agent-protocol.md`, sections 4.2 to 4.8).

use std::time::Duration;

use muster_wazuh::agent_conf::is_block_for;
use muster_wazuh::refused_files;
use muster_wazuh::v4::{FromAgent, RequestNumber, ToAgent};
use rand::RngExt;

use super::connecting::ConnectionState;
use super::files::Taken;
use super::packages::Step;
use super::process::keepalive_body;
use super::process::uname;
use super::replies;
use super::replies::PROFILE;
use super::replies::{execd_restart, is_response, is_restart};
use super::requests::{QueuedRequest, Task};
use super::restarts::Cause;
use super::{Behaviour, Effect};
use crate::config::{ReceivedResponse, Transport};
use crate::faults::RestartFault;
use crate::release::Release;
use crate::stats::Count;

/// Messages for database synchronization. Agents forward them to other daemons, so the simulation ignores them.
const SYNCHRONISATION: [&[u8]; 4] = [b"#!-syscheck ", b"#!-fim_", b"#!-syscollector_", b"#!-sca-dump "];

/// Reply to the installation request: the installer ended with exit code 0.
const INSTALLED: &[u8] = br#"{"error":0,"message":"0","data":[]}"#;

impl Behaviour {
    /// Handles the first ack of a process. Sends "Agent started", which later connections of the process do not repeat.
    pub(super) fn announce(&mut self) {
        let (timings, release) = (self.config.timings, self.config.release);
        self.process.announced = true;
        self.process.upgrades_from = self.now + timings.upgrade_wait;
        let delay = if release.delays_first_keepalive() { timings.notify } else { Duration::ZERO };
        self.process.keepalive_due = Some(self.now + delay);
        self.restarts.hold(self.now + timings.settle);
        self.begin_log();
        match self.process.by {
            Some(Cause::Files) => self.stats.add(Count::SelfRestarts),
            Some(Cause::Upgrade(_)) => self.stats.add(Count::Upgrades),
            Some(_) => self.stats.add(Count::RestartsDone),
            None => {}
        }
        self.report_upgrade();
        if take_one(&mut self.faults.lose_started) {
            // The agent has written the message, so it counts as sent.
            self.channel.skip_number();
            self.process.sent_message();
            self.stats.add(Count::LostStartedEvents);
            return;
        }
        self.stats.add(Count::StartedEvents);
        let payload = release.started(self.identity.name.as_str(), &self.identity.address.without_mask());
        self.send_message(&FromAgent::decode(&payload));
    }

    /// Sends the result of the last upgrade, until the manager acknowledges it.
    pub(super) fn report_upgrade(&mut self) {
        let is_reported =
            matches!(self.connection, ConnectionState::Online { .. }) && self.config.release.reports_upgrade();
        if let Some(report) = self.packages.report.filter(|_| is_reported) {
            self.send_message(&FromAgent::decode(report));
        }
    }

    pub(super) fn keep_alive_if_due(&mut self) {
        let ConnectionState::Online { address, .. } = self.connection else { return };
        if self.process.keepalive_due.is_none_or(|due| self.now < due) {
            return;
        }
        self.process.sent_keepalive(self.now, self.config.timings.notify);
        self.stats.add(Count::Keepalives);
        let noise = self.random.random();
        let body = keepalive_body(self.identity.name.as_str(), &self.config, &mut self.files, Some(address), noise);
        self.send_message(&FromAgent::Keepalive(&body));
    }

    /// Sends the shutdown message, unless the version or a fault prevents it.
    pub(super) fn send_shutdown(&mut self) {
        if self.config.release.announces_shutdown() && !self.faults.omit_shutdown {
            self.stats.add(Count::Shutdowns);
            self.send_message(&FromAgent::Shutdown);
        }
    }

    /// Processes a message from the manager.
    pub(super) fn receive_payload(&mut self, payload: &[u8]) {
        let message = ToAgent::decode(payload);
        let is_control = !matches!(message, ToAgent::Content(_));
        if let ConnectionState::Online { deadline, .. } = &mut self.connection
            && (is_control || self.files.is_open())
        {
            *deadline = self.now + self.config.timings.reconnect_timeout();
        }
        match message {
            ToAgent::Ack => {
                self.stats.add(Count::Acks);
                self.process.acked(self.now);
            }
            ToAgent::ForceReconnect if self.config.release.obeys_reconnect() => {
                self.stats.add(Count::ReconnectsReceived);
                self.reconnect();
            }
            ToAgent::Request { number, component, command } => self.take_request(number, component, command),
            ToAgent::RequestAck(number) => self.process.requests.acked(number.as_str()),
            ToAgent::Execd(command) => self.take_execd(command),
            ToAgent::FileOpen { md5, .. } => {
                self.abort_file();
                self.stats.add(Count::Pushes);
                self.files.open(md5);
            }
            ToAgent::Content(bytes) => self.files.feed(bytes),
            ToAgent::FileClose => self.take_files(),
            ToAgent::Other(text) if SYNCHRONISATION.iter().any(|known| text.starts_with(known)) => {}
            ToAgent::ForceReconnect | ToAgent::Refused { .. } | ToAgent::Other(_) => {
                self.stats.add(Count::Unknown);
                self.abort_file();
            }
        }
    }

    fn abort_file(&mut self) {
        if self.files.interrupt() {
            self.stats.add(Count::PushesRefused);
        }
    }

    /// Handles a complete file. Agents before 4.14 and those on Windows restart to load it, later ones reload.
    fn take_files(&mut self) {
        match self.files.close(!self.faults.rejects_files) {
            Taken::Nothing => {}
            Taken::Refused => self.stats.add(Count::PushesRefused),
            Taken::Stored(bundle) => {
                self.stats.files_stored(&bundle, self.now);
                if let Some(part) = bundle.rejected {
                    return self.send_message(&FromAgent::decode(&refused_files::payload(part)));
                }
                let (name, version) = (self.identity.name.as_str(), self.config.release.version());
                let system = format!("{} - Wazuh {version}", uname(name, &self.config));
                self.files.stops_collector =
                    bundle.stops_collector(|block| is_block_for(block, name, &system, PROFILE));
                if self.config.release.reloads_for_files() && !self.config.is_windows() {
                    self.reload();
                } else {
                    self.restarts.push(Cause::Files, self.now + self.config.timings.reaction);
                }
            }
        }
    }

    /// Starts a reload. Restarts wait for its end.
    fn reload(&mut self) {
        self.stats.add(Count::Reloads);
        self.files.load(self.now);
        let ends = self.process.reload(self.now, self.config.timings.reload);
        self.restarts.hold(ends);
    }

    /// Handles an active response command.
    fn take_execd(&mut self, command: &[u8]) {
        if let Some(responses) = &self.config.responses {
            let agent = self.identity.id.clone();
            // The receiver is gone after the end of a test.
            _ = responses.send(ReceivedResponse { agent, at: self.now, command: command.to_vec() });
        }
        let reads_json = self.config.release.reads_json_commands();
        let restart = execd_restart(command, reads_json, &self.files);
        if self.faults.active_response_disabled {
            self.stats.add(Count::ResponsesIgnored);
        } else if self.process.is_reloading(self.now, self.config.timings.execd_away()) {
            self.stats.add(Count::ResponsesLost);
        } else if let Some(cause) = restart {
            self.stats.add(Count::RestartsReceived);
            self.count_format(cause);
            self.restarts.push(cause, self.now + self.config.timings.reaction);
        } else if is_response(command, reads_json, &self.files) {
            self.stats.add(Count::Responses);
        } else {
            self.stats.add(Count::ResponsesIgnored);
        }
    }

    fn count_format(&self, cause: Cause) {
        if let Some(count) = cause.received() {
            self.stats.add(count);
        }
    }

    /// Handles a request. Over UDP, the agent acknowledges every copy, but executes a pending request only once.
    fn take_request(&mut self, number: RequestNumber<'_>, component: &str, command: &[u8]) {
        let is_udp = self.config.transport == Transport::Udp;
        if is_udp {
            self.send_message(&FromAgent::RequestAck(number));
        }
        if self.process.requests.is_pending(number.as_str()) {
            self.stats.add(Count::RequestsRepeated);
            return;
        }
        self.stats.add(Count::Requests);
        if is_restart(component, command) {
            self.stats.restart_requested(number.as_str());
            self.count_format(Cause::Request);
        }
        if self.faults.never_answers {
            return;
        }
        let queued = QueuedRequest {
            number: number.as_str().to_owned(),
            component: component.to_owned(),
            command: command.to_vec(),
            due: self.now + self.faults.answer_after,
        };
        if let Err(queued) = self.process.requests.push(queued) {
            self.reply(&queued.number, b"err Too many requests".to_vec());
        }
    }

    /// Executes requests in order. Like real agents, it does so without a connection too: the reply then uses a message number,
    /// and is lost.
    pub(super) fn proceed_with_requests(&mut self) {
        while !self.is_between_processes() && !self.injector.is_frozen {
            match self.process.requests.pop(self.now) {
                Some(Task::Serve(queued)) => self.serve(queued),
                Some(Task::Resend(number, body)) => self.send_reply(&number, &body),
                None => return,
            }
        }
    }

    fn serve(&mut self, queued: QueuedRequest) {
        if is_restart(&queued.component, &queued.command) {
            return self.take_restart(&queued.number);
        }
        if !self.faults.answer_after.is_zero() {
            self.stats.add(Count::LateAnswers);
        }
        self.packages.is_starting = self.now < self.process.upgrades_from;
        match self.packages.take(&queued.component, &queued.command) {
            Some(Step::Replied(body)) => return self.reply(&queued.number, body),
            Some(Step::Installs(release)) => {
                if release.uses_https() {
                    let root_ca = self.packages.take_root_ca();
                    self.effects.push_back(Effect::Probe(release, root_ca));
                } else {
                    self.install(release);
                }
                return self.reply(&queued.number, INSTALLED.to_vec());
            }
            None => {}
        }
        let responder = replies::Responder {
            process: &self.process,
            config: &self.config,
            name: self.identity.name.as_str(),
            active_response_disabled: self.faults.active_response_disabled,
            collector: self.files.collector,
            now: self.now,
        };
        let body = responder.reply(&queued.component, &queued.command);
        if queued.component == "com" && queued.command == b"reload" && body == b"ok " {
            self.reload();
        }
        self.reply(&queued.number, body);
    }

    /// Plans the restart after which the agent has this version.
    fn install(&mut self, release: Release) {
        let release = if self.faults.installs_nothing { self.config.release } else { release };
        self.restarts.push(Cause::Upgrade(release), self.now + self.config.timings.reaction);
    }

    /// Handles the result of the check before an upgrade to version 5.0 or later. If no node answered, the agent keeps
    /// its version (`docs/internals/agent-protocol-5.md`, section 7.2).
    pub(super) fn probed(&mut self, release: Release, is_reachable: bool) {
        if is_reachable {
            return self.install(release);
        }
        self.stats.add(Count::UpgradeFailures);
        self.packages.finish(false);
        self.report_upgrade();
    }

    /// Handles a restart request with the agent's faults.
    fn take_restart(&mut self, number: &str) {
        let is_away = self.process.is_reloading(self.now, self.config.timings.com_away());
        if is_away || take_one(&mut self.faults.refuse_restarts) {
            self.stats.add(Count::RestartsRefused);
            return self.reply(number, b"err Connection refused".to_vec());
        }
        let reaction = self.faults.on_restart;
        if matches!(reaction, RestartFault::Obey | RestartFault::ObeySilently | RestartFault::NeverReturn) {
            // Queue the restart before the reply: an accepted restart is executed even if the reply gets lost.
            let earliest = self.now + self.config.timings.reaction;
            self.restarts.push(Cause::Request, earliest.max(self.process.reload_end()));
            self.stats.restart_accepted(number);
        }
        match reaction {
            RestartFault::Obey | RestartFault::AnswerOnly | RestartFault::NeverReturn => {
                self.reply(number, b"ok ".to_vec())
            }
            RestartFault::ObeySilently => {
                self.channel.skip_number();
                self.process.sent_message();
            }
            RestartFault::Ignore => {}
            RestartFault::Die => self.end(),
        }
    }

    fn reply(&mut self, number: &str, body: Vec<u8>) {
        if body.starts_with(b"err ") {
            self.stats.add(Count::ErrAnswers);
        }
        self.send_reply(number, &body);
        if self.config.transport == Transport::Udp {
            self.process.requests.await_ack(number.to_owned(), body, self.now);
        }
    }

    fn send_reply(&mut self, number: &str, body: &[u8]) {
        let number = RequestNumber::new(number).expect("it was one when it came");
        self.send_message(&FromAgent::Reply { number, body });
    }

    /// Sends bytes that are not a valid message.
    pub(super) fn send_raw(&mut self, bytes: Vec<u8>) {
        self.effects.push_back(Effect::SendRaw(bytes));
    }
}

/// Decrements a counter. Returns whether it was greater than 0.
fn take_one(left: &mut u32) -> bool {
    let taken = *left > 0;
    *left = left.saturating_sub(1);
    taken
}
