//! A model of a real agent: how it handles each message of `docs/internals/agent-protocol.md`, section 4.7, depending on its
//! files and its present task.

use std::collections::VecDeque;

use muster_control::{CommandId, MessageCounter, MessageFormat, Millis, ProcessNumbers, ProcessState, Timestamp};

/// Time within which an agent that sends keepalives starts to execute the commands that it has read.
const CARRIES_OUT_WITHIN: Millis = Millis::from_secs(60);

/// A message to the agent.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Downward {
    Ack,
    Attempt(Attempt),
    RequestState(CommandId),
}

/// One attempt of a restart.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    pub(crate) command: CommandId,
    pub(crate) number: u32,
    pub(crate) format: MessageFormat,
    /// Time of the agent's first keepalive after this message was written.
    awake_at: Option<Timestamp>,
}

impl Attempt {
    pub(crate) const fn new(command: CommandId, number: u32, format: MessageFormat) -> Self {
        Self { command, number, format, awake_at: None }
    }
}

/// Reply of the agent to a command. Commands for execd have no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Ok,
    Err,
}

/// Conditions that decide whether a command has an effect.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Condition {
    /// The configuration of the agent disables active response.
    pub(crate) is_response_off: bool,
    /// The agent has never received group files.
    pub(crate) lacks_ar_conf: bool,
    /// The agent applies new group files: execd stops, and ignores commands for a while after its start.
    pub(crate) is_reloading: bool,
    /// During an upgrade or with an invalid configuration, `com restart` has no effect, but the agent replies `ok `.
    pub(crate) is_locked: bool,
}

/// Reason for a restart of the agent.
#[derive(Clone, Copy, Debug)]
enum Cause {
    Attempt(Attempt),
    /// The agent received group files and restarts by itself, as agents up to 4.13 do (`docs/internals/agent-protocol.md`,
    /// section 4.8).
    Files,
}

/// A machine with an agent. Each restart creates a new process.
pub(crate) struct RealAgent {
    pub(crate) condition: Condition,
    pub(crate) reported_start: bool,
    pub(crate) sent_keepalive: bool,
    /// Number of the last message. It continues in the next process.
    pub(crate) number: u64,
    /// Messages that this process counted. It does not count its startups.
    counted: u64,
    /// Restarts that wait for the lock of the agent's control script.
    received: VecDeque<Cause>,
}

impl RealAgent {
    pub(crate) fn new() -> Self {
        let condition =
            Condition { is_response_off: false, lacks_ar_conf: false, is_reloading: false, is_locked: false };
        Self {
            condition,
            reported_start: false,
            sent_keepalive: false,
            number: 100,
            counted: 0,
            received: VecDeque::new(),
        }
    }

    /// Sends a startup.
    pub(crate) fn start_up(&mut self) {
        self.number += 1;
    }

    /// Sends another message.
    pub(crate) fn send(&mut self) {
        self.number += 1;
        self.counted += 1;
    }

    /// Replies to a request for the state of the process.
    pub(crate) fn state(&mut self) -> ProcessState {
        let counted = self.counted;
        self.send();
        let first = MessageCounter::new(self.number - counted);
        let numbers = Some(ProcessNumbers { first, reply: MessageCounter::new(self.number) });
        ProcessState { has_sent_keepalive: self.sent_keepalive, numbers }
    }

    /// Reads a command.
    pub(crate) fn read(&mut self, attempt: Attempt) -> Option<Reply> {
        let Condition { is_response_off, lacks_ar_conf, is_reloading, is_locked } = self.condition;
        let (has_effect, reply) = match attempt.format {
            MessageFormat::ComRestart if is_reloading => (false, Some(Reply::Err)),
            MessageFormat::ComRestart => (!is_locked, Some(Reply::Ok)),
            MessageFormat::ExecdJson | MessageFormat::ExecdText => {
                (!(is_response_off || lacks_ar_conf || is_reloading), None)
            }
            MessageFormat::ForceReconnect | MessageFormat::Install | MessageFormat::Task => {
                panic!("the message is not a restart")
            }
        };
        self.received.extend(has_effect.then_some(Cause::Attempt(attempt)));
        reply
    }

    /// Receives group files, which cause a restart.
    pub(crate) fn take_files(&mut self) {
        self.received.push_back(Cause::Files);
    }

    /// Returns whether the agent received group files and has not restarted since.
    pub(crate) fn has_files(&self) -> bool {
        self.received.iter().any(|cause| matches!(cause, Cause::Files))
    }

    /// Returns whether the agent sends a keepalive now. If it sent one 60 s ago or earlier and still has a command from
    /// before that, it must execute this command first. The function also records the time of the keepalive for all
    /// present commands.
    pub(crate) fn is_free<'a>(&mut self, now: Timestamp, unread: impl Iterator<Item = &'a mut Downward>) -> bool {
        let unread = unread.filter_map(|message| match message {
            Downward::Attempt(attempt) => Some(attempt),
            Downward::Ack | Downward::RequestState(_) => None,
        });
        let received = self.received.iter_mut().filter_map(|cause| match cause {
            Cause::Attempt(attempt) => Some(attempt),
            Cause::Files => None,
        });
        let mut is_free = true;
        for attempt in received.chain(unread) {
            let awake_at = *attempt.awake_at.get_or_insert(now);
            is_free &= now.since(awake_at) < CARRIES_OUT_WITHIN;
        }
        if is_free {
            self.sent_keepalive = true;
            self.send();
        }
        is_free
    }

    /// Executes the first waiting restart, or returns `None` if there is none. The inner value is the command that
    /// caused it.
    pub(crate) fn restart(&mut self) -> Option<Option<CommandId>> {
        let cause = self.received.pop_front()?;
        self.send(); // its shutdown
        (self.reported_start, self.sent_keepalive, self.counted) = (false, false, 0);
        Some(match cause {
            Cause::Attempt(attempt) => Some(attempt.command),
            Cause::Files => None,
        })
    }
}
