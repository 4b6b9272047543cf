//! A model of a Wazuh agent (`docs/internals/agent-protocol.md`, sections 4.2 to 4.8). It knows what has really happened.

use std::collections::VecDeque;

use muster_control::{
    CollectorProcess, Daemon, DaemonReport, Daemons, LogIndex, MessageCounter, ProcessAge, StateReply, Timestamp,
};

use super::search::FIRST_NUMBER;

/// Number of ticks that an agent can run with a restart that it has read. The sixth would complete 60 s.
const TICKS_TO_STOP: u8 = 5;

/// The same for [`Variant::StopsSlowly`], which needs up to 300 s.
const TICKS_TO_STOP_SLOWLY: u8 = 29;

/// Soak time of the staged version, in ticks.
pub(super) const SOAK_TICKS: u8 = 2;

/// One attempt of a command. Commands are counted from 0, in the order in which they were issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Attempt {
    pub(super) command: usize,
    pub(super) number: u32,
    pub(super) gets_reply: bool,
}

/// A message from a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Down {
    Ack,
    Probe(LogIndex),
    StateRequest(LogIndex),
    Marker,
    Command(Attempt),
    /// Confirms the result of an upgrade.
    ForgetResult,
    /// Asks the daemons at this time, or for the baseline.
    Survey(Option<Timestamp>),
    Files,
}

/// A message from the agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Up {
    Startup(MessageCounter),
    Started(MessageCounter),
    Keepalive { has_files: bool },
    ProbeReply(StateReply),
    State(StateReply),
    MarkerReply,
    Ok(Attempt),
    Err(Attempt, &'static str),
    Upgraded,
    Daemons(DaemonReport),
    Shutdown,
}

/// What kind of agent it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Variant {
    /// Its process has run for a long time.
    Established,
    /// Its process has just started.
    Young,
    /// Its message counter wraps directly after the reply to the first probe.
    AtWrap,
    /// It is older than 4.14.1, and its stop script waits for hung daemons in turn.
    StopsSlowly,
    /// It is older than 4.2, so it has no shutdown message and reports no state.
    Old,
    /// The staged files end its log collector, just before the end of the soak time.
    HarmedByFiles,
    /// It stores the staged files, but loads them only at its next start.
    SkipsReload,
}

#[derive(Clone, Debug)]
pub(super) struct Agent {
    variant: Variant,
    /// Number of the last message, across processes.
    number: u64,
    /// Number of the last reply to a probe.
    probed_at: u64,
    pub(super) process: Process,
    /// Commands that it has read and will execute, each with the ticks that it has run since.
    pub(super) pending: Vec<(usize, u8)>,
    /// Commands that have restarted it.
    pub(super) executed: Vec<usize>,
    pub(super) is_asleep: bool,
    /// Whether it repeats the result of an upgrade on each connection.
    pub(super) has_result: bool,
    /// Ticks since it has stored the staged files, up to the soak time.
    files_age: Option<u8>,
    /// Number of starts of its log collector, and whether the present one has loaded the staged files.
    pub(super) collector: (u64, bool),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Process {
    /// Number of commands that were issued before it started.
    pub(super) started_after: usize,
    /// Requests that it has read and not answered. It is `None` while the process answers each request at once.
    pub(super) backlog: Option<VecDeque<Down>>,
    messages_sent: u64,
    /// The upper limit for its first message number, which a node derives from a state reply.
    first_number: u64,
    has_sent_keepalive: bool,
    has_announced: bool,
}

impl Agent {
    pub(super) fn new(variant: Variant) -> Self {
        let (position, messages_sent) = match variant {
            Variant::Young => (0, 0),
            Variant::AtWrap => (9_994, 400),
            _ => (500, 400),
        };
        let (number, has_sent_keepalive) = (FIRST_NUMBER + position, messages_sent > 0);
        let process = Process {
            messages_sent,
            first_number: next(number - messages_sent),
            has_sent_keepalive,
            ..Process::default()
        };
        let (pending, executed, collector) = (Vec::new(), Vec::new(), (1, false));
        Self {
            variant,
            number,
            probed_at: number,
            process,
            pending,
            executed,
            is_asleep: false,
            has_result: false,
            files_age: None,
            collector,
        }
    }

    /// Counts a message, and returns its number.
    pub(super) fn send(&mut self) -> MessageCounter {
        self.number = next(self.number);
        self.process.messages_sent += 1;
        MessageCounter::new(self.number)
    }

    /// Notes that the last message could not be written. It keeps its number, but does not count as sent.
    pub(super) fn fail_write(&mut self) {
        self.process.messages_sent -= 1;
        self.process.first_number = next(self.process.first_number);
    }

    pub(super) fn version(&self) -> &'static str {
        match self.variant {
            Variant::StopsSlowly => "Wazuh v4.12.0",
            Variant::Old => "Wazuh v4.1.5",
            _ => "Wazuh v4.14.7",
        }
    }

    /// Returns a keepalive. The caller decides whether it counts as a message.
    pub(super) fn keepalive(&mut self) -> Up {
        self.process.has_sent_keepalive = true;
        Up::Keepalive { has_files: self.files_age.is_some() }
    }

    /// Handles any message but a command, and returns the replies.
    pub(super) fn read(&mut self, message: Down) -> Vec<Up> {
        let mut replies = Vec::new();
        match message {
            Down::Ack => {
                if !std::mem::replace(&mut self.process.has_announced, true) {
                    replies.push(Up::Started(self.send()));
                }
                if self.has_result {
                    self.send();
                    replies.push(Up::Upgraded);
                }
            }
            Down::Probe(asked_at) => {
                replies.push(Up::ProbeReply(self.state(asked_at)));
                self.probed_at = self.number;
            }
            Down::StateRequest(asked_at) => replies.push(Up::State(self.state(asked_at))),
            Down::Marker => {
                self.send();
                replies.push(Up::MarkerReply);
            }
            Down::ForgetResult => self.has_result = false,
            Down::Survey(asked_at) => replies.push(Up::Daemons(self.daemons(asked_at))),
            Down::Files => {
                self.files_age.get_or_insert(0);
                if self.variant != Variant::SkipsReload {
                    self.collector = (self.collector.0 + 1, true);
                }
            }
            Down::Command(_) => unreachable!("the world decides how the agent reacts"),
        }
        replies
    }

    fn state(&mut self, asked_at: LogIndex) -> StateReply {
        let Process { messages_sent, has_sent_keepalive, first_number, .. } = self.process;
        let (number, first_number) = (self.send(), Some(MessageCounter::new(first_number)));
        let process = Some(ProcessAge { messages_sent, has_sent_keepalive, first_number });
        StateReply { asked_at, number, process: process.filter(|_| self.variant != Variant::Old), received: None }
    }

    fn daemons(&self, asked_at: Option<Timestamp>) -> DaemonReport {
        let (answered, process) = if self.variant == Variant::HarmedByFiles && self.files_age == Some(SOAK_TICKS) {
            (Daemons::ALL.without(Daemons::NONE.with(Daemon::Logcollector)), CollectorProcess::Stopped)
        } else {
            (Daemons::ALL, CollectorProcess::Started(self.collector.0))
        };
        match asked_at {
            None => DaemonReport::Before(answered, Some(process)),
            Some(asked_at) => DaemonReport::After { answered, asked_at, collector: Some(process) },
        }
    }

    /// Returns whether the agent has had the staged files for the whole soak time without harm.
    pub(super) fn has_soaked(&self) -> bool {
        self.variant != Variant::HarmedByFiles && self.files_age == Some(SOAK_TICKS)
    }

    /// Returns the shutdown message, if the agent has one.
    pub(super) fn shut_down(&mut self) -> Option<Up> {
        (self.variant != Variant::Old).then(|| self.send()).map(|_| Up::Shutdown)
    }

    pub(super) fn start(&mut self, started_after: usize) {
        self.process = Process { started_after, first_number: next(self.number), ..Process::default() };
        self.collector = (self.collector.0 + 1, self.files_age.is_some());
    }

    pub(super) fn lose_counter(&mut self) {
        self.number = FIRST_NUMBER;
    }

    pub(super) fn rewind_counter(&mut self) {
        self.number = self.probed_at;
    }

    /// Checks the only assumption about time: the agent does not run for longer than its stop time with a restart that it has read.
    pub(super) fn may_wait(&self) -> bool {
        let limit = if self.variant == Variant::StopsSlowly { TICKS_TO_STOP_SLOWLY } else { TICKS_TO_STOP };
        self.is_asleep || self.pending.iter().all(|(_, ticks)| *ticks < limit)
    }

    /// Returns the agent without the values that no later step of this search depends on.
    pub(super) fn without_history(&self, may_rewind: bool) -> Self {
        let pending = self.pending.iter().map(|(command, _)| (*command, 0)).collect();
        Self { pending, probed_at: if may_rewind { self.probed_at } else { 0 }, ..self.clone() }
    }

    pub(super) fn tick(&mut self) {
        if !self.is_asleep {
            self.pending.iter_mut().for_each(|(_, ticks)| *ticks += 1);
        }
        self.files_age = self.files_age.map(|ticks| SOAK_TICKS.min(ticks + 1));
    }
}

/// Returns the message number after this one. The last four digits run from 0001 to 9997.
fn next(number: u64) -> u64 {
    number + if number % 10_000 == 9_997 { 4 } else { 1 }
}
