//! One attempt to send a queue item, from its send permit to its result.

mod stored;

use crate::base::{Epoch, LogIndex, MessageCounter, Millis, ShortText, Timestamp};
use crate::command::{EffectWindow, MessageFormat, Probe, ProcessState, RestartProof, StateReply};

/// Known facts about one attempt, which may have reached the agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// Epoch of the session that was used.
    pub epoch: Epoch,
    /// Log index of the send permit.
    pub index: LogIndex,
    /// End of the time for evidence.
    pub prove_by: Timestamp,
    /// Message format. It is `None` in logs from before a command could have a second format.
    pub(crate) format: Option<MessageFormat>,
    /// Highest message number that the agent had sent in this session before the send.
    pub(crate) heard: Option<MessageCounter>,
    /// Whether the agent already reported the version that the upgrade installs. A further report of it then proves
    /// nothing.
    pub(crate) had_version: bool,
    /// Whether the agent has announced its shutdown since the send.
    pub(crate) shutdown_seen: bool,
    /// The rules that the attempt follows, and what they have recorded.
    pub(crate) proof: Proof,
}

/// The way in which an attempt gets its result. The send permit selects the variant, and it never changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Proof {
    /// A restart whose probe the agent has answered: see `command::restart`.
    Restart(RestartProof),
    /// A reconnect, an upgrade, or a restart with an unanswered probe: see `apply::evidence`.
    Startup {
        /// The probe. An upgrade has none, because the agent has just replied to the transfer of its package.
        probe: Option<Probe>,
        /// Whether the agent has opened a connection after the one that carried the command.
        has_later_startup: bool,
    },
    /// A task for an agent without a connection: see `apply::task_offer`.
    Offer {
        /// Whether the agent may have the whole package of its upgrade. It is `None` if nodes do not report this. It needs
        /// [`FeatureLevel::V0_3`](crate::FeatureLevel::V0_3).
        is_downloaded: Option<bool>,
        /// Facts for the report of a start, and for an agent that returns with a connection.
        arrivals: Arrivals,
    },
    /// An active response, or any message below [`FeatureLevel::V0_7`](crate::FeatureLevel::V0_7): see
    /// `apply::legacy_restarts`.
    Unprobed(Arrivals),
}

/// Evidence about an attempt without a probe, inferred from the order in which the agent's messages arrived.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Arrivals {
    /// Whether the process that received the message is known to have sent a keepalive.
    pub(crate) kept_alive: bool,
    /// Whether the agent has sent a message in this session. A process reports its start only once, directly after the
    /// ack. After any message, a report of a start therefore belongs to a new process.
    pub(crate) was_heard: bool,
    /// Time in which the agent may still execute a restart. It is `None` if an earlier version sent the message.
    pub(crate) window: Option<EffectWindow>,
    /// Log index of the newest startup, if the startup arrived before the send but its session was opened afterwards.
    /// The agent had then already left the session of the send, and its messages in the new session prove nothing about
    /// the send.
    pub(crate) late_startup: Option<LogIndex>,
    /// Log index at which a later session first showed that the process which was to be restarted still runs.
    pub(crate) survived_at: Option<LogIndex>,
    /// Log index at which the agent reported a process state that proves nothing, after the end of the effect window.
    /// No later state can prove more. It needs
    /// [`FeatureLevel::LIMITS_AND_AUDIT`](crate::FeatureLevel::LIMITS_AND_AUDIT).
    pub(crate) undecided_at: Option<LogIndex>,
}

/// Something that happens to an open attempt. An [`Epoch`] names the session in which the agent's message arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Input<'a> {
    /// The owner wrote nothing.
    Unwritten,
    /// The agent replied `ok` to this attempt.
    Accepted(Epoch),
    /// The agent replied `err` to this attempt.
    Refused(&'a ShortText),
    /// The agent announced its shutdown.
    Shutdown,
    /// The agent opened a session with a startup that has this message number.
    Startup(Option<MessageCounter>),
    /// The agent reported "Agent started" with this message number. Logs below level 11 have no number.
    Started(Option<MessageCounter>, Epoch),
    /// The agent replied to a request for its state.
    StateReplied(&'a StateReply, Epoch),
    /// [`Input::StateReplied`] in logs below level 11.
    LegacyState(ProcessState, Epoch),
    /// The agent reported the result of its upgrade.
    Installed(Result<(), &'a ShortText>),
    /// The attempt's timer fired in the entry with this log index.
    Timer(LogIndex),
}

impl Attempt {
    /// Returns an attempt with the send permit at this log index, of which nothing else is known.
    pub(crate) fn new(
        epoch: Epoch,
        index: LogIndex,
        prove_by: Timestamp,
        format: Option<MessageFormat>,
        proof: Proof,
    ) -> Self {
        debug_assert_eq!(matches!(proof, Proof::Offer { .. }), format == Some(MessageFormat::Task));
        Self { epoch, index, prove_by, format, heard: None, had_version: false, shutdown_seen: false, proof }
    }

    /// Returns the number of markers that the owner must write directly before the message.
    pub fn markers(&self) -> u8 {
        if let Proof::Restart(proof) = &self.proof { proof.markers.unwrap_or(0) } else { 0 }
    }

    /// Returns whether the agent gets the command as a task.
    pub(crate) fn is_offer(&self) -> bool {
        matches!(self.proof, Proof::Offer { .. })
    }

    /// Returns what the order of arrival suggests, unless the attempt takes the order from message numbers.
    pub(crate) fn arrivals(&self) -> Option<&Arrivals> {
        match &self.proof {
            Proof::Offer { arrivals, .. } | Proof::Unprobed(arrivals) => Some(arrivals),
            Proof::Restart(_) | Proof::Startup { .. } => None,
        }
    }

    pub(crate) fn arrivals_mut(&mut self) -> Option<&mut Arrivals> {
        match &mut self.proof {
            Proof::Offer { arrivals, .. } | Proof::Unprobed(arrivals) => Some(arrivals),
            Proof::Restart(_) | Proof::Startup { .. } => None,
        }
    }

    /// Returns the effect window of a restart without a probe.
    pub(crate) fn window(&self) -> Option<&EffectWindow> {
        self.arrivals()?.window.as_ref()
    }

    pub(crate) fn window_mut(&mut self) -> Option<&mut EffectWindow> {
        self.arrivals_mut()?.window.as_mut()
    }

    /// Returns when the timer of the attempt is due.
    pub(crate) fn due(&self) -> Timestamp {
        match &self.proof {
            Proof::Restart(proof) => proof.watch.request_at.min(self.prove_by),
            _ => self.prove_by,
        }
    }

    /// Moves every timestamp after `now` back to `now`.
    pub(crate) fn rewind(&mut self, now: Timestamp) {
        let soon = now.plus(Millis::new(1)); // only a later time gets a timer
        soon.cap([&mut self.prove_by]);
        if let Proof::Restart(proof) = &mut self.proof {
            soon.cap([&mut proof.watch.request_at]);
        }
        if let Some(window) = self.window_mut() {
            window.rewind(now);
        }
    }
}
