//! Deliveries: the state of a command for one agent.

use minicbor::{Decode, Encode};

use crate::base::{CommandId, Epoch, LogIndex, Shared, ShortText, Timestamp};
use crate::command::{CollectorBaseline, Daemons, DirectDelivery, DirectResult, MessageFormat, StopCause};

/// State of one command for one agent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Delivery {
    /// Stage of the delivery.
    #[n(0)]
    pub stage: Stage,
    /// Reason for the end of the delivery, or for its next attempt.
    #[n(1)]
    pub reason: Option<Reason>,
    /// Earlier command that shares its send with this one. The agent had not received it yet.
    #[n(2)]
    pub coalesced_into: Option<CommandId>,
    /// Epoch of the session of the last attempt.
    #[n(3)]
    pub epoch: Option<Epoch>,
    /// Time of the last send permit.
    #[n(4)]
    pub sent_at: Option<Timestamp>,
    /// Number of attempts. If the agent disconnected before the next attempt, this field holds the number of the last attempt in
    /// the agent's queue, which may have belonged to another command.
    #[n(5)]
    pub attempts: u32,
    /// Time when the delivery entered its stage.
    #[n(6)]
    pub since: Timestamp,
    /// Log index of the last change.
    #[n(7)]
    pub revision: LogIndex,
    /// Message format of the last attempt.
    #[n(8)]
    pub format: Option<MessageFormat>,
    /// Reason for the second message format: the agent refused the first one, or it had no effect.
    #[n(9)]
    pub fallback_reason: Option<Reason>,
    /// Baseline of a configuration: the daemons that answered before the agent got the files.
    #[n(10)]
    pub daemons_before: Option<Daemons>,
    /// Daemons that answered in the last check after the soak time.
    #[n(11)]
    pub daemons_after: Option<Daemons>,
    /// `Some(true)` once the agent has reported the checksum of a staged version. It needs
    /// [`FeatureLevel::V0_4`](crate::FeatureLevel::V0_4).
    #[n(12)]
    pub has_reported: Option<bool>,
    /// `Some(true)` if the agent tests the command for its kind: see [`Canaries`](crate::Canaries).
    #[n(13)]
    pub is_canary: Option<bool>,
    /// Process of the log collector before the agent got the files of a configuration.
    #[n(14)]
    pub collector: Option<Shared<CollectorBaseline>>,
}

/// Stage of a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Stage {
    /// The delivery waits in the queue of its agent.
    #[n(0)]
    Queued,
    /// The owner has the send permit, and may have sent the message.
    #[n(1)]
    Sent,
    /// The agent accepted the command. This does not prove that it executed it.
    #[n(2)]
    Acknowledged,
    /// The agent has proved that it executed the command.
    #[n(3)]
    Confirmed,
    /// The agent refused the command until the retries ended, or it reported a failure.
    #[n(4)]
    Failed,
    /// The message was sent, but it is unknown whether the agent executed the command.
    #[n(5)]
    Unproven,
    /// The delivery was not sent in time, or the agent was offline.
    #[n(6)]
    Expired,
    /// The agent was removed, or the command was stopped.
    #[n(7)]
    Cancelled,
    /// The owner wrote the whole message, or nodes offered the task in several responses. Agents do not report the
    /// result of such commands.
    #[n(8)]
    Written,
    /// The delivery waits for its turn in the rollout.
    #[n(9)]
    Held,
}

impl Stage {
    /// All stages, in order of [`Stage::index`].
    pub const ALL: [Self; 10] = [
        Self::Queued,
        Self::Sent,
        Self::Acknowledged,
        Self::Confirmed,
        Self::Failed,
        Self::Unproven,
        Self::Expired,
        Self::Cancelled,
        Self::Written,
        Self::Held,
    ];

    /// Returns the position in [`Stage::ALL`].
    pub const fn index(self) -> usize {
        self as usize
    }

    /// Returns whether the delivery has ended.
    pub const fn is_final(self) -> bool {
        !matches!(self, Self::Held) && !self.is_in_flight()
    }

    /// Returns whether the delivery was released and has not ended.
    pub const fn is_in_flight(self) -> bool {
        matches!(self, Self::Queued | Self::Sent | Self::Acknowledged)
    }

    /// Returns whether the delivery has failed. Confirmed, written and cancelled deliveries have not.
    pub const fn is_failure(self) -> bool {
        matches!(self, Self::Failed | Self::Unproven | Self::Expired)
    }

    /// Returns the name of the stage in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Sent => "sent",
            Self::Acknowledged => "acknowledged",
            Self::Confirmed => "confirmed",
            Self::Failed => "failed",
            Self::Unproven => "unproven",
            Self::Expired => "expired",
            Self::Cancelled => "cancelled",
            Self::Written => "written",
            Self::Held => "held",
        }
    }
}

/// Reason for the stage of a delivery.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Reason {
    /// Confirmed: a new process of the agent reported its start.
    #[n(0)]
    Started,
    /// Confirmed: the agent announced its shutdown and then sent a startup.
    #[n(1)]
    ShutdownThenStartup,
    /// Confirmed: the agent reported the state of a new process.
    #[n(2)]
    NewProcess,
    /// Confirmed: the agent connected again. Only for reconnects.
    #[n(3)]
    Reconnected,
    /// The agent replied `err` with this text: it did nothing. Or it cannot execute the command, for this reason.
    #[n(4)]
    Refused(#[n(0)] ShortText),
    /// The owner could not write to the connection: it sent nothing.
    #[n(5)]
    Unwritten,
    /// No evidence arrived before the timeout.
    #[n(6)]
    NoEvidence,
    /// The agent was offline or had earlier deliveries until the command expired.
    #[n(7)]
    NotSentInTime,
    /// The agent was removed.
    #[n(8)]
    AgentRemoved,
    /// Written: the owner wrote the message, or nodes offered the task to the agent in several responses. Agents do not
    /// reply to it.
    #[n(9)]
    NoReplyExpected,
    /// The agent was offline at its turn, and the rollout does not wait for offline agents. For a configuration, it was
    /// offline until all other deliveries had ended.
    #[n(10)]
    NotConnected,
    /// The command was stopped before the delivery was sent.
    #[n(11)]
    Stopped(#[n(0)] StopCause),
    /// Queued, for an upgrade: the owner is sending the package to the agent.
    #[n(12)]
    TransferringPackage,
    /// Confirmed: the agent reported the upgrade or the new version.
    #[n(13)]
    Upgraded,
    /// Failed, for an upgrade, with this reason.
    #[n(14)]
    UpgradeFailed(#[n(0)] ShortText),
    /// Queued again: the agent has proved that it did not execute the message, and it no longer can. Usually its node
    /// failed before it wrote the message.
    #[n(15)]
    NotReceived,
    /// Confirmed, for a configuration: the agent reported the new files, and stayed connected for the soak time.
    /// This is weaker than [`Reason::DaemonsAnswered`]: nothing shows that all its daemons run with the files.
    #[n(16)]
    Soaked,
    /// Failed, for a configuration: the agent rejected this part of the files.
    #[n(17)]
    FilesRejected(#[n(0)] ShortText),
    /// Failed, for a configuration: the agent stayed away, or interrupted the soak time too often.
    #[n(18)]
    Disappeared,
    /// Cancelled, for a configuration: the agent is no longer a member of the group.
    #[n(19)]
    LeftGroup,
    /// Cancelled, for a configuration: later groups of the agent replace all files that the version changes.
    #[n(20)]
    Unaffected,
    /// Cancelled, for a configuration: the maintenance windows of the agent's groups are never open together.
    #[n(120)]
    WindowsConflict,
    /// Confirmed, for a configuration: the agent stayed connected, and all its daemons answered after the soak time.
    /// From [`FeatureLevel::V0_5`](crate::FeatureLevel::V0_5) on, they have also started again since it got the files.
    #[n(21)]
    DaemonsAnswered,
    /// Failed, for a configuration: these daemons answered before the agent got the files, and not afterwards.
    #[n(22)]
    DaemonsSilent(#[n(0)] Daemons),
    /// Unproven, for a restart: the agent announced its shutdown, and has not connected again. It needs
    /// [`FeatureLevel::V0_8`](crate::FeatureLevel::V0_8).
    #[n(23)]
    NotReturned,
}

impl Delivery {
    pub(crate) fn queued(at: Timestamp, revision: LogIndex, coalesced_into: Option<CommandId>) -> Self {
        Self { coalesced_into, ..Self::new(Stage::Queued, at, revision) }
    }

    pub(crate) fn held(at: Timestamp, revision: LogIndex) -> Self {
        Self::new(Stage::Held, at, revision)
    }

    /// Returns a delivery that ended before its command entered the log at the time `now`.
    pub(crate) fn direct(
        direct: DirectDelivery,
        format: Option<MessageFormat>,
        now: Timestamp,
        revision: LogIndex,
    ) -> Self {
        let at = direct.at.min(now); // a node without a quorum may have had a wrong clock
        let (stage, reason) = match direct.result {
            DirectResult::Written => (Stage::Written, Reason::NoReplyExpected),
            DirectResult::Unproven => (Stage::Unproven, Reason::NoEvidence),
            DirectResult::Expired => (Stage::Expired, Reason::NotSentInTime),
        };
        let ended = Self { reason: Some(reason), ..Self::new(stage, at, revision) };
        if stage == Stage::Expired { ended } else { Self { sent_at: Some(at), attempts: 1, format, ..ended } }
    }

    /// Returns the daemons of the baseline that have not answered after the soak time.
    pub(crate) fn silent_daemons(&self) -> Daemons {
        self.daemons_before.unwrap_or_default().without(self.daemons_after.unwrap_or_default())
    }

    /// Checks whether this delivery is a failed canary. A canary that was offline before the send has tested nothing, and does not
    /// count.
    pub(crate) fn is_failed_canary(&self) -> bool {
        self.is_canary.is_some() && self.stage.is_failure() && self.reason != Some(Reason::NotConnected)
    }

    /// Records an attempt: the delivery may now be sent in this session. `fallback_reason` is the reason for the second
    /// message format.
    pub(crate) fn mark_sent(
        &mut self,
        epoch: Epoch,
        at: Timestamp,
        format: Option<MessageFormat>,
        fallback_reason: Option<&Reason>,
    ) {
        self.stage = Stage::Sent;
        self.reason = None;
        self.epoch = Some(epoch);
        self.sent_at = Some(at);
        self.attempts += 1;
        self.format = format;
        self.fallback_reason = fallback_reason.cloned();
    }

    fn new(stage: Stage, at: Timestamp, revision: LogIndex) -> Self {
        Self {
            stage,
            reason: None,
            coalesced_into: None,
            epoch: None,
            sent_at: None,
            attempts: 0,
            since: at,
            revision,
            format: None,
            fallback_reason: None,
            daemons_before: None,
            daemons_after: None,
            has_reported: None,
            is_canary: None,
            collector: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_attempt_replaces_the_fields_of_the_previous_one() {
        let (first, second) = (Timestamp::from_secs(1), Timestamp::from_secs(2));
        let format = Some(MessageFormat::ExecdJson);
        let mut delivery = Delivery::queued(first, LogIndex::new(1), Some(CommandId::new(7)));
        delivery.mark_sent(Epoch::new(3), first, format, Some(&Reason::NoEvidence));
        assert_eq!((delivery.format, &delivery.fallback_reason), (format, &Some(Reason::NoEvidence)));
        delivery.reason = Some(Reason::Unwritten);
        delivery.mark_sent(Epoch::new(4), second, None, None);
        let queued = Delivery::queued(first, LogIndex::new(1), Some(CommandId::new(7)));
        let (epoch, sent_at) = (Some(Epoch::new(4)), Some(second));
        assert_eq!(delivery, Delivery { stage: Stage::Sent, epoch, sent_at, attempts: 2, ..queued });
    }
}
