//! Behaviour of an agent, without a socket, a clock or a runtime. Inputs arrive with their time, and effects are
//! returned.
//!
//! An agent has at most one request in progress. `exchange` implements requests in general. `control` implements the
//! messages about the agent itself and its tasks, `identity` its enrollment, `reporting` its events, and `downloads`
//! group files and packages.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_wazuh::v4::ClientKeyLine;
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::identity::Enrolled;
use super::process::{Attempts, Cause, Process};
use super::task::TaskMemory;
use crate::config::AgentConfig;
use crate::faults::{InjectedFaults, RestartFault};
use crate::https::request::{HttpsRequest, HttpsResponse};
use crate::operator_action::OperatorAction;
use crate::stats::{AgentStats, Count};

/// Input for an agent.
#[derive(Debug)]
pub(super) enum HttpsInput {
    /// Result of the current request. `None`: there was no response.
    Responded(Option<HttpsResponse>),
    /// Result of an enrollment.
    Enrolled(Enrolled),
    /// Order from the user of the simulation.
    OperatorAction(OperatorAction),
    /// The requested wake-up time may have passed.
    Woken,
}

/// Action of an agent.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum HttpsEffect {
    /// Sends a request. It replaces the current one.
    Send(HttpsRequest),
    /// Requests a new key. The request contains the current key.
    Enroll(Arc<ClientKeyLine>),
    /// Ends the agent permanently.
    End,
}

/// Purpose of a request, in the order in which the agent sends them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Work {
    /// Shutdown message. The process then ends.
    Shutdown,
    /// New key.
    Enrollment,
    /// Startup or notify message.
    Control,
    /// Download of group files.
    Files,
    /// Download of an upgrade package.
    Package,
    /// Batch of events.
    Events,
}

/// State of the agent's process.
#[derive(Clone, Copy, Debug)]
enum State {
    /// The process starts at this time.
    Down { until: Duration, cause: Option<Cause> },
    /// The process runs.
    Up,
    /// The agent has ended permanently.
    Ended,
}

/// Simulated agent of version 5.0 or later.
///
/// Times are durations since the Unix epoch, and never decrease. The driver passes inputs, executes all
/// [`HttpsEffect`]s in order, and passes [`HttpsInput::Woken`] at [`HttpsBehaviour::wake_at`].
pub(crate) struct HttpsBehaviour {
    /// Configuration. An upgrade changes it.
    pub(super) config: Arc<AgentConfig>,
    pub(super) identity: Arc<ClientKeyLine>,
    pub(super) stats: Arc<AgentStats>,
    pub(super) faults: InjectedFaults,
    pub(super) random: StdRng,
    pub(super) now: Duration,
    pub(super) effects: VecDeque<HttpsEffect>,
    /// Index of the server for the next request.
    pub(super) server: usize,
    /// Own address, which the agent reports.
    pub(super) address: Option<IpAddr>,
    /// Correction of the clock in seconds.
    pub(super) clock_offset: i64,
    /// Whether the agent compresses its requests.
    pub(super) compresses: bool,
    /// Purpose of the current request.
    pub(super) current: Option<Work>,
    /// SHA-256 of the stored group files.
    pub(super) files: Option<String>,
    /// Tasks that the agent has accepted.
    pub(super) tasks: TaskMemory,
    pub(super) process: Process,
    state: State,
    /// Whether the agent ends after its shutdown message.
    is_stopping: bool,
}

impl HttpsBehaviour {
    /// Creates an agent with this `identity`, whose first process starts at the time `begins`. `cause` is the restart
    /// that leads to it. `seed` determines all random decisions.
    pub(crate) fn new(
        config: Arc<AgentConfig>,
        identity: Arc<ClientKeyLine>,
        server: usize,
        seed: u64,
        (begins, cause): (Duration, Option<Cause>),
        stats: Arc<AgentStats>,
    ) -> Self {
        Self {
            config,
            identity,
            stats,
            faults: InjectedFaults::default(),
            random: StdRng::seed_from_u64(seed),
            now: Duration::ZERO,
            effects: VecDeque::new(),
            server,
            address: None,
            clock_offset: 0,
            compresses: true,
            current: None,
            files: None,
            tasks: TaskMemory::default(),
            process: Process::default(),
            state: State::Down { until: begins, cause },
            is_stopping: false,
        }
    }

    /// Sets the faults of the agent.
    pub(crate) fn with_faults(self, faults: InjectedFaults) -> Self {
        Self { faults, ..self }
    }

    /// Processes an input, and everything that is due.
    pub(super) fn handle(&mut self, now: Duration, input: HttpsInput) {
        self.now = self.now.max(now);
        match input {
            HttpsInput::Responded(response) => {
                if let Some(work) = self.current.take() {
                    self.on_response(work, response);
                }
            }
            HttpsInput::Enrolled(result) => {
                self.current = None;
                self.enrolled(result);
            }
            HttpsInput::OperatorAction(action) => self.obey(action),
            HttpsInput::Woken => {}
        }
        self.proceed();
    }

    /// Returns the next effect.
    pub(super) fn next_effect(&mut self) -> Option<HttpsEffect> {
        self.effects.pop_front()
    }

    /// Returns the time of the next wake-up without further inputs. It may be in the past.
    pub(super) fn wake_at(&self) -> Option<Duration> {
        match self.state {
            State::Ended => None,
            State::Down { until, .. } => Some(until),
            State::Up if self.current.is_some() => None,
            State::Up => self.plan().into_iter().filter_map(|(_, due)| due).chain(self.process.event_due).min(),
        }
    }

    /// Returns the requests that the agent has to send, and when.
    fn plan(&self) -> [(Work, Option<Duration>); 6] {
        let process = &self.process;
        let can_send = process.enrollment.is_none() && !process.is_barred;
        let (files, package) = (process.files.as_ref(), process.package.as_ref());
        let has_events = process.session.is_some() && !process.events.is_empty();
        [
            (Work::Shutdown, process.restart.map(|(at, _)| at)),
            (Work::Enrollment, process.enrollment.map(|attempts| attempts.due)),
            (Work::Control, can_send.then_some(process.control.due)),
            (Work::Files, files.filter(|_| can_send).map(|(_, attempts)| attempts.due)),
            (Work::Package, package.filter(|_| can_send).map(|(_, attempts)| attempts.due)),
            (Work::Events, (can_send && has_events).then_some(process.events.attempts.due)),
        ]
    }

    fn proceed(&mut self) {
        if let State::Down { until, cause } = self.state
            && self.now >= until
        {
            self.start(cause);
        }
        if matches!(self.state, State::Up) {
            self.collect_events();
        }
        while self.current.is_none() && matches!(self.state, State::Up) {
            let is_due = |(_, due): &(Work, Option<Duration>)| due.is_some_and(|due| self.now >= due);
            let Some((work, _)) = self.plan().into_iter().find(is_due) else { return };
            self.begin(work);
        }
    }

    fn begin(&mut self, work: Work) {
        match work {
            Work::Shutdown if self.process.session.is_none() || self.faults.omit_shutdown => self.end_process(),
            Work::Shutdown => self.say_shutdown(),
            Work::Enrollment => {
                self.current = Some(work);
                self.effects.push_back(HttpsEffect::Enroll(self.identity.clone()));
            }
            Work::Control => self.say_control_message(),
            Work::Files => self.request_files(),
            Work::Package => self.request_package(),
            Work::Events => self.send_events(),
        }
    }

    fn obey(&mut self, action: OperatorAction) {
        let is_up = matches!(self.state, State::Up);
        match action {
            OperatorAction::MoveTo(server) if is_up => {
                self.stats.add(Count::Moves);
                self.server = server;
            }
            OperatorAction::Event(payload) if is_up && self.process.is_configured => self.add_event(&payload),
            OperatorAction::Restart | OperatorAction::RestartAt(_) if is_up => self.restart(Cause::Operator),
            // The process does not run, or collects no events yet.
            OperatorAction::MoveTo(_)
            | OperatorAction::Event(_)
            | OperatorAction::Restart
            | OperatorAction::RestartAt(_) => {}
            OperatorAction::PauseLog(_) | OperatorAction::ResumeLog => {} // only 4.x agents pause their logs
            OperatorAction::SetFaults(faults) => self.faults = faults,
            OperatorAction::Stop if self.process.session.is_some() && !self.faults.omit_shutdown => {
                self.is_stopping = true;
                self.say_shutdown();
            }
            OperatorAction::Stop => self.end(),
        }
    }

    /// Plans a restart, unless there is one.
    pub(super) fn restart(&mut self, cause: Cause) {
        let at = self.now + self.config.timings.reaction;
        self.process.restart = self.process.restart.or(Some((at, cause)));
    }

    fn start(&mut self, cause: Option<Cause>) {
        if let Some(Cause::Upgrade(release)) = cause {
            self.config = Arc::new(AgentConfig { release, ..(*self.config).clone() });
        }
        let control = Attempts::at(self.now);
        self.process = Process { cause, started_at: self.clock(), control, ..Process::default() };
        self.state = State::Up;
    }

    /// Ends the process, after its shutdown message.
    pub(super) fn end_process(&mut self) {
        let cause = self.process.restart.map(|(_, cause)| cause);
        self.process = Process::default();
        if self.is_stopping || self.faults.on_restart == RestartFault::NeverReturn {
            return self.end();
        }
        self.state = State::Down { until: self.now + self.config.timings.gap, cause };
    }

    /// Ends the agent permanently.
    pub(super) fn end(&mut self) {
        self.state = State::Ended;
        self.process = Process::default();
        self.effects.push_back(HttpsEffect::End);
    }
}
