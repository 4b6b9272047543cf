//! The proof of a restart.
//!
//! **A restart is confirmed only if the agent's present process started after the command was issued. One command never
//! makes an agent restart twice.**
//!
//! The network may delay any message for any time, so the order of arrival proves nothing. The order comes from the agent
//! instead. The owner first sends a *probe*, `agent getstate`, and requests the send permit with the reply. The process that
//! replied was running after the command was issued, so every later process started after the command.
//!
//! | evidence for a later process | [`Reason`] |
//! | --- | --- |
//! | The agent announced its shutdown on the connection of the probe, and a later startup followed. | `ShutdownThenStartup` |
//! | "Agent started" has a higher message number than the probe's reply. | `Started` |
//! | The reply to a later request shows a younger process than the probe's reply. | `NewProcess` |
//!
//! An agent executes every restart that it reads (`docs/internals/agent-protocol.md`, section 4.7). So there is another attempt
//! only if the previous one had no effect, and can no longer have one:
//!
//! - The owner wrote nothing, or the agent replied with one of the [`HARMLESS_ERRORS`].
//! - The agent's message numbers show that it never read the restart. This *counting proof* needs no clock.
//! - No reply to the restart has arrived, and the process of the probe still replies when the `ReplyWatch` ends. This *slow
//!   proof* makes the only assumption about time: an agent stops within [`Restart::stop_time`] of reading a restart.
//!
//! A restart whose `ok` has arrived is never repeated. The agent's stop script waits for each hung daemon in turn, so the old
//! process can answer requests for minutes.
//!
//! The first format is `com restart`, which works with any configuration and gets a reply. If the agent refuses it for
//! [`RETRY_FOR`], the next attempt is an active response. In all other cases the delivery ends as unproven. So does a
//! restart whose probe got no reply: it is sent as an active response, and nothing can prove it.
//! `control/tests/log/proofs.rs` checks these rules against a model of an agent, with the faults that it lists.
//!
//! # The counting proof
//!
//! An agent replies once to each request that it reads, in order. Each reply uses a message number, even if its write fails.
//! The owner writes some *markers*, which are harmless requests, directly before the restart. So an agent that has read the
//! restart uses `markers + 1` numbers before it replies to any later request.
//!
//! When the agent connects again, its owner requests the state, and counts the messages of the new connection that are not
//! replies. The other numbers between the probe's reply and the state reply are *unseen*. If **`unseen <= markers`**, and the
//! process is still that of the probe, the agent never read the restart. It never will, because it has closed that connection.
//!
//! Each lost or uncounted message raises `unseen`, so a fault can prevent this proof but cannot fake it. The markers only add
//! tolerance: without them, one lost keepalive would look like the reply to the restart.
//!
//! # Example
//!
//! [`Restart::on`] has the rules, and `apply::restart` carries out its decisions. Here the probe's reply has the message number
//! 100, and the owner's host fails before its two markers and the restart reach the agent:
//!
//! | the agent sends | [`Input`] | [`Decision`] |
//! | --- | --- | --- |
//! | 101: a keepalive, which is lost | | |
//! | 102: a startup, to another node | `Startup` | `RequestState`: a reconnect and a restart both cause a startup. |
//! | 103: an event | | |
//! | 104: its state | `StateReplied`, with 2 received messages | `SendAgain`: only 101 is unseen. |
//! | 105 to 108: replies to a new probe, two markers and the restart | `Accepted` | `Acknowledge` |
//! | 109: its shutdown | `Shutdown` | `Wait` |
//! | 110: a startup | `Startup` | `End`: confirmed by `ShutdownThenStartup`. |
//!
//! If the agent had read the first restart, its three replies would have been lost with the keepalive. With four unseen numbers,
//! the decision is `Wait`, and the owner requests the state every 10 s until a new process replies or the slow proof ends.

use crate::agent::{Agent, RETURN_WITHIN};
use crate::base::{AgentVersion, Epoch, FeatureLevel, LogIndex, MessageCounter, Millis, ShortText, Timestamp};
use crate::command::{
    Attempt, Delivery, DeliveryQueueItem, Input, MessageFormat, PROVE_WITHIN, REQUEST_INTERVAL, Reason, RestartProof,
    SLOWEST_STOP, Stage, StateReply, USUAL_STOP,
};

/// Delay before the next attempt after an `err`.
pub(crate) const RETRY_AFTER: Millis = Millis::from_secs(2);

/// Time for which the first format is tried again, from the first `err` on.
const RETRY_FOR: Millis = Millis::from_secs(15);

/// Longest time from the send to the proof. The agent has to leave a failed node first.
pub(crate) const AWAIT_WITHIN: Millis = Millis::new(RETURN_WITHIN.get() + PROVE_WITHIN.get());

/// First version whose stop script on Unix waits for all daemons at once.
const PARALLEL_STOP_SINCE: AgentVersion = AgentVersion::new(4, 14, 1);

/// Errors that an agent sends before its restart script can have started. After any other error, the script may be running.
const HARMLESS_ERRORS: [&str; 9] = [
    "Connection refused",
    "No such file or directory",
    "Permission denied",
    "Internal error",
    "Too many requests",
    "Send data",
    "Unrecognized command",
    "Cannot fork",
    "Cannot execute restart process",
];

/// Below [`FeatureLevel::V0_8`], all errors but these count as harmless.
const V0_7_UNKNOWN_OUTCOMES: [&str; 3] = ["Receive data", "Empty response", "Disconnected"];

/// The next step of a restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// The input says nothing about this attempt.
    Ignore,
    /// The attempt stays open.
    Wait,
    /// The attempt stays open, and the owner requests the agent's state.
    RequestState,
    /// The attempt stays open, and the agent counts as having accepted the restart.
    Acknowledge,
    /// The attempt had no effect. The next attempt may start at `from`, and the queue item gets the last two values.
    SendAgain { from: Timestamp, reason: Reason, first_refused_at: Option<Timestamp>, fallback_reason: Option<Reason> },
    /// The delivery ends.
    End(Stage, Reason),
}

/// An open attempt of a restart whose probe the agent has answered.
pub(crate) struct Restart<'a> {
    /// What the agent has shown since the send. [`Restart::on`] changes only this field and the next two.
    pub(crate) proof: RestartProof,
    /// Whether the process of the probe has announced its shutdown.
    pub(crate) shutdown_seen: bool,
    /// End of the time for evidence.
    pub(crate) prove_by: Timestamp,
    pub(crate) level: FeatureLevel,
    pub(crate) agent: &'a Agent,
    pub(crate) item: &'a DeliveryQueueItem,
    pub(crate) sent: &'a Attempt,
    pub(crate) delivery: &'a Delivery,
    /// Checks whether a command still allows another attempt. It is a function because thousands can share one send.
    pub(crate) allows_attempt: &'a dyn Fn() -> bool,
}

impl Restart<'_> {
    /// Records an input, and returns the next step.
    pub(crate) fn on(&mut self, input: Input, now: Timestamp) -> Decision {
        match input {
            Input::Unwritten => Decision::SendAgain {
                from: now,
                reason: Reason::Unwritten,
                first_refused_at: self.item.first_refused_at,
                fallback_reason: self.item.fallback_reason.clone(),
            },
            Input::Accepted(_) => Decision::Acknowledge,
            Input::Refused(error) if self.is_harmless(error) => after_harmless_error(self.item, error, now),
            Input::Refused(_) if self.level >= FeatureLevel::V0_8 => Decision::Acknowledge,
            Input::Shutdown => self.on_shutdown(now),
            Input::Startup(number) => self.on_startup(number),
            // On the connection of the probe, it can only be a log line with the same text.
            Input::Started(Some(number), epoch)
                if number > self.proof.probe.number && !self.is_probed_connection(epoch) =>
            {
                Decision::End(Stage::Confirmed, Reason::Started)
            }
            Input::StateReplied(reply, epoch) if reply.asked_at >= self.sent.index => self.on_state(reply, epoch, now),
            Input::Timer(index) => self.on_timer(index, now),
            Input::Refused(_) | Input::Started(..) | Input::StateReplied(..) => Decision::Ignore,
            Input::LegacyState(..) | Input::Installed(_) => Decision::Ignore,
        }
    }

    fn on_shutdown(&mut self, now: Timestamp) -> Decision {
        // Without a startup since the send, the shutdown is from the process of the probe.
        self.shutdown_seen |= self.proof.has_no_startup();
        // A slow stop has used up the time for evidence, but the next process needs just as long to connect.
        if self.shutdown_seen && self.level >= FeatureLevel::V0_8 {
            self.prove_by = now.plus(PROVE_WITHIN);
        }
        Decision::Wait
    }

    fn on_startup(&mut self, number: Option<MessageCounter>) -> Decision {
        // A real agent never repeats a number. Some simulators give all messages the same one.
        if number.is_some_and(|number| number < self.proof.probe.number) {
            self.proof.may_be_renumbered = true;
        } else {
            self.proof.has_later_startup = true;
        }
        if self.shutdown_seen && self.proof.has_later_startup {
            return Decision::End(Stage::Confirmed, Reason::ShutdownThenStartup);
        }
        Decision::RequestState // "Agent started" may get lost
    }

    fn on_state(&mut self, reply: &StateReply, epoch: Epoch, now: Timestamp) -> Decision {
        if reply.is_from_newer_process_than(&self.proof.probe) {
            return Decision::End(Stage::Confirmed, Reason::NewProcess);
        }
        if self.proof.is_unread(reply) {
            return self.repeat_if_lost(now);
        }
        let is_watch_over = self.proof.watch.count(reply, self.stop_time(), now);
        if !is_watch_over {
            return Decision::Wait;
        }
        // Agents before 4.2 report no numbers. Over TCP, a new process cannot be on the same connection.
        let has_survived =
            self.proof.is_from_probed_process(reply) || (reply.process.is_none() && self.is_probed_connection(epoch));
        if !has_survived {
            Decision::End(Stage::Unproven, Reason::NoEvidence)
        } else if self.level >= FeatureLevel::V0_8 {
            self.repeat_if_lost(now)
        } else {
            self.v0_7_attempt_again(epoch, now)
        }
    }

    /// Returns the longest time for which this agent can answer requests after it has read a restart.
    ///
    /// A Windows agent runs the whole restart before it takes the next request, so no restart waits behind a slow stop there.
    fn stop_time(&self) -> Millis {
        let version =
            self.agent.info.version.as_ref().and_then(|version| version.as_str().parse::<AgentVersion>().ok());
        let stops_in_turn =
            version.is_some_and(|version| version < PARALLEL_STOP_SINCE) && !self.agent.info.os.is_windows();
        if stops_in_turn && self.level >= FeatureLevel::V0_8 { SLOWEST_STOP } else { USUAL_STOP }
    }

    /// Continues a restart whose old process still runs. An agent replies to each `com restart` that it reads, so one
    /// without a reply was lost. An active response has no reply, so it may have been accepted.
    fn repeat_if_lost(&self, now: Timestamp) -> Decision {
        if self.delivery.stage == Stage::Sent && self.delivery.format.is_some_and(MessageFormat::gets_reply) {
            let fallback_reason = self.item.fallback_reason.clone();
            Decision::SendAgain { from: now, reason: Reason::NotReceived, first_refused_at: None, fallback_reason }
        } else if self.delivery.sent_at.is_none_or(|sent_at| now.since(sent_at) >= SLOWEST_STOP) {
            Decision::End(Stage::Unproven, Reason::NoEvidence)
        } else {
            Decision::Wait
        }
    }

    /// Like [`Restart::repeat_if_lost`], below [`FeatureLevel::V0_8`]. A restart that the agent has read is followed by an
    /// active response, so an agent that stops slowly restarts twice.
    fn v0_7_attempt_again(&self, epoch: Epoch, now: Timestamp) -> Decision {
        let is_accepted = self.delivery.stage == Stage::Acknowledged;
        // UDP can lose the first message.
        let was_read = is_accepted || (self.is_probed_connection(epoch) && self.item.attempts > 1);
        if was_read && (self.item.format().is_some_and(MessageFormat::is_execd) || !(self.allows_attempt)()) {
            return Decision::End(Stage::Unproven, Reason::NoEvidence);
        }
        let fallback_reason = was_read.then_some(Reason::NoEvidence);
        let reason = fallback_reason.clone().unwrap_or(Reason::NotReceived);
        Decision::SendAgain { from: now, reason, first_refused_at: None, fallback_reason }
    }

    /// Ends or extends the time for evidence, and requests the agent's state when that is due.
    fn on_timer(&mut self, index: LogIndex, now: Timestamp) -> Decision {
        if self.prove_by <= now {
            let is_silent = !self.proof.watch.has_begun() && self.agent.holds(self.sent.epoch);
            if is_silent || !may_still_answer(self.agent, self.delivery, now) || !(self.allows_attempt)() {
                let has_stopped =
                    self.shutdown_seen && self.agent.session.is_none() && self.level >= FeatureLevel::V0_8;
                return Decision::End(
                    Stage::Unproven,
                    if has_stopped { Reason::NotReturned } else { Reason::NoEvidence },
                );
            }
            self.prove_by = now.plus(REQUEST_INTERVAL);
        }
        if self.proof.watch.request_at > now {
            return Decision::Wait;
        }
        self.proof.watch.request(index, now);
        Decision::RequestState
    }

    /// Checks whether an error proves that the agent did nothing.
    fn is_harmless(&self, error: &ShortText) -> bool {
        if self.level >= FeatureLevel::V0_8 {
            HARMLESS_ERRORS.contains(&error.as_str())
        } else {
            !V0_7_UNKNOWN_OUTCOMES.contains(&error.as_str())
        }
    }

    /// Checks whether the session with this epoch is on the connection of the probe. A node whose lease has lapsed resumes
    /// its sessions with new epochs. Every other session begins with a startup.
    fn is_probed_connection(&self, epoch: Epoch) -> bool {
        let is_resumed = self.agent.holds(epoch) && self.proof.has_no_startup();
        epoch == self.sent.epoch || (is_resumed && self.level >= FeatureLevel::V0_8)
    }
}

/// Decides about a restart that the agent has refused. The same format is sent again for [`RETRY_FOR`], then the second format.
pub(crate) fn after_harmless_error(item: &DeliveryQueueItem, error: &ShortText, now: Timestamp) -> Decision {
    let reason = Reason::Refused(error.clone());
    let since = item.first_refused_at.unwrap_or(now);
    let keeps_format = now.since(since) < RETRY_FOR && item.fallback_reason.is_none();
    let (from, fallback_reason) =
        if keeps_format { (now.plus(RETRY_AFTER), None) } else { (now, Some(reason.clone())) };
    Decision::SendAgain { from, reason, first_refused_at: Some(since), fallback_reason }
}

/// Checks whether evidence can still come after its time. The agent has to be connected, or on its way from a failed node.
pub(crate) fn may_still_answer(agent: &Agent, delivery: &Delivery, now: Timestamp) -> bool {
    (agent.session.is_some() || agent.return_by().is_some())
        && delivery.sent_at.is_some_and(|sent_at| now.since(sent_at) < AWAIT_WITHIN)
}
