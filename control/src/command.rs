//! Commands to agents: restarts, reconnects, active responses, upgrades and staged group versions.
//!
//! A [`Command`] has one [`Delivery`] for each target agent, and the delivery's [`Stage`] is what users see. An agent's open
//! deliveries wait in its [`DeliveryQueue`], and only the head of the queue is sent. Each try to send the head is an
//! [`Attempt`]. The agent's owner may write the message only after the log has committed a *send permit* under the epoch of
//! the agent's session. So two nodes never send the same attempt, even if both still have a connection to the agent.
//!
//! # Example
//!
//! A user restarts agents 001 and 002 with `max_in_flight: Some(1)`. Node 1 owns agent 001 in epoch 7:
//!
//! | entry | delivery to 001 | delivery to 002 |
//! | --- | --- | --- |
//! | [`RollOut`] | `Queued`, and an event tells node 1 | `Held` |
//! | [`MarkSent`] from node 1, with epoch 7 and the reply to a [`Probe`] | `Sent`, and node 1 now writes `com restart` | `Held` |
//! | [`Receipts`] with [`Evidence::Replied`] | `Acknowledged` | `Held` |
//! | `CloseSessions`, because the agent announced its shutdown | `Acknowledged` | `Held` |
//! | `OpenSessions` from node 2, because the new process connected there | `Confirmed` | `Queued` |
//!
//! If the agent had moved before the second entry, `apply` would refuse the permit as `StaleEpoch`, and the new owner would request
//! its own. The last entry also releases the next delivery, because `apply::rollout` runs at the end of each entry. A rollout
//! therefore needs no task on the leader, and continues after an election.
//!
//! # Files
//!
//! - `restart.rs` says what proves a restart, and when a restart is sent again. Read it first.
//! - `commands.rs` stores commands, queues and timers, and keeps them consistent.
//! - `apply/` has the transitions: `delivery.rs` for permits, `evidence.rs` for receipts, and `rollout.rs` for releases.
//! - Staged versions (`apply/configuration.rs`) and responses that a rule triggered (`apply/triggered_response.rs`) bypass the queue.

mod active_response;
mod apply;
mod attempt;
mod canaries;
mod change;
mod commands;
mod configuration;
mod daemons;
mod deliveries;
mod delivery;
mod delivery_queue;
mod effect_window;
mod message_format;
mod migration;
mod outcome;
mod payload;
mod proof;
mod restart;
mod rollout;
mod stats;
mod task_offer;
mod triggered_response;
mod upgrade;

use std::ops::Bound;

use minicbor::{Decode, Encode};

use crate::base::{Action, AgentId, CommandId, LogIndex, Millis, Selector, Shared, Timestamp, UserName, levels};

pub use active_response::{ActiveResponse, ResponseProgram};
pub use attempt::Attempt;
use attempt::{Arrivals, Input, Proof};
pub(crate) use canaries::{AgentKind, CanaryRound, FURTHER_CANARIES, KindSearch};
pub use canaries::{Canaries, PlannedCanaries};
pub use change::{
    ControlRollout, Evidence, IssueCommand, MarkSent, ProcessNumbers, ProcessState, Receipt, Receipts, RollOut,
    RolloutAction, Send,
};
pub(crate) use commands::Commands;
#[cfg(test)]
pub(crate) use commands::{DELIVERIES_LIMIT, REMEMBERED_DELIVERIES, ROLLOUTS_LIMIT, ROLLOUTS_OF_ONE};
pub use configuration::Configuration;
pub use daemons::{CollectorBaseline, CollectorProcess, Daemon, DaemonCheck, DaemonReport, Daemons, StagedTest};
pub use deliveries::Deliveries;
pub use delivery::{Delivery, Reason, Stage};
use delivery_queue::{Added, HeadLoss, TakenOut};
pub use delivery_queue::{DeliveryQueue, DeliveryQueueItem, SendState};
#[cfg(test)]
pub(crate) use effect_window::CARRIED_OUT_WITHIN;
use effect_window::EffectWindow;
pub use effect_window::WRITE_WITHIN;
pub use message_format::MessageFormat;
pub use outcome::{Issued, IssuedUnderKey};
pub use payload::Payload;
use proof::{PROVE_WITHIN, ReplyWatch, RestartProof, SLOWEST_STOP, USUAL_STOP};
pub use proof::{Probe, ProcessAge, REQUEST_INTERVAL, ReceivedMessages, StateReply};
use rollout::RolloutCursor;
pub use rollout::{FailureThreshold, Offline, Rollout, RolloutPlan, RolloutState, StopCause};
use stats::CommandStats;
pub use task_offer::TaskOffer;
pub use triggered_response::{DirectDelivery, DirectResult, TriggeredMessage, TriggeredResponse};
pub use upgrade::{PackageFile, PackageKind, Release, Upgrade};

/// Time for which a command counts as recently stopped: 24 h.
const STOP_COUNTS_FOR: Millis = Millis::from_secs(86_400);

/// Kind of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum CommandKind {
    /// Restarts the agent's processes.
    #[n(0)]
    Restart,
    /// Closes the agent's connection, so that the agent connects again.
    #[n(1)]
    Reconnect,
    /// Runs a program on the agent: see [`ActiveResponse`].
    #[n(2)]
    ActiveResponse,
    /// Installs a package on the agent: see [`Upgrade`].
    #[n(3)]
    Upgrade,
    /// Gives the agent the staged version of a group: see [`Configuration`]. Only a change of files issues it.
    #[n(4)]
    Configuration,
}
levels! { enum CommandKind { FIRST: Restart, Reconnect, ActiveResponse, Upgrade; V0_3: Configuration } }

impl CommandKind {
    /// All kinds.
    pub const ALL: [Self; 5] =
        [Self::Restart, Self::Reconnect, Self::ActiveResponse, Self::Upgrade, Self::Configuration];

    /// Returns the message format that is tried first. Agents before 4.2.0 get an active response as
    /// [`MessageFormat::ExecdText`]. A configuration has no message, so its format is never used.
    pub const fn format(self) -> MessageFormat {
        match self {
            Self::Restart => MessageFormat::ComRestart,
            Self::Reconnect => MessageFormat::ForceReconnect,
            Self::ActiveResponse => MessageFormat::ExecdJson,
            Self::Upgrade | Self::Configuration => MessageFormat::Install,
        }
    }

    /// Returns whether the owner sends a [`Probe`] before the command.
    pub const fn needs_probe(self) -> bool {
        matches!(self, Self::Restart | Self::Reconnect)
    }

    /// Returns the name of the kind in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Restart => "restart",
            Self::Reconnect => "reconnect",
            Self::ActiveResponse => "active_response",
            Self::Upgrade => "upgrade",
            Self::Configuration => "configuration",
        }
    }

    /// Returns the permission that the author needs for each agent, or for the group of a configuration.
    pub const fn action(self) -> Action {
        match self {
            Self::Restart => Action::AgentRestart,
            Self::Reconnect => Action::AgentReconnect,
            Self::ActiveResponse => Action::ActiveResponse,
            Self::Upgrade => Action::AgentUpgrade,
            Self::Configuration => Action::GroupUpdateConfig,
        }
    }
}

/// A command, with the state of its deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// Properties of the command as a whole.
    pub head: CommandHead,
    /// Deliveries by agent.
    pub deliveries: Deliveries,
    /// Number of deliveries in each stage, by [`Stage::index`].
    counts: [u32; Stage::ALL.len()],
    /// Position of the rollout, if the command has one.
    cursor: RolloutCursor,
}

/// A command without its deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandHead {
    /// Id: the log index of the entry that issued the command.
    pub id: CommandId,
    /// Kind of the command, with the data of that kind.
    pub payload: Payload,
    /// Selected agents. If the request listed ids, they are not stored, and [`listed`](CommandHead::listed) is their
    /// number.
    pub selector: Shared<Selector>,
    /// User that requested the command, or the analysis daemon that wrote it. It is `None` if the cluster issued it.
    pub issuer: Option<UserName>,
    /// Time when the command was issued.
    pub issued_at: Timestamp,
    /// Time at which unsent deliveries expire.
    pub send_before: Timestamp,
    /// Log index of the last change of the command or its deliveries.
    pub revision: LogIndex,
    /// Plan and progress, if this is a rollout.
    pub rollout: Option<Rollout>,
    /// Whether the command is running, paused or stopped.
    pub state: RolloutState,
    /// Number of ids that the request listed.
    pub listed: u32,
    /// Number of selected agents that needed the command and got no delivery, for example because they were offline. It is
    /// counted from [`FeatureLevel::V0_8`](crate::FeatureLevel::V0_8) on.
    pub skipped: u32,
    /// User that cancelled the command. It is stored from [`FeatureLevel::V0_4`](crate::FeatureLevel::V0_4) on.
    pub cancelled_by: Option<UserName>,
}

impl CommandHead {
    /// Checks whether the deliveries do not wait in the queues of their agents: see `apply::triggered_response`.
    pub(crate) fn is_sent_directly(&self) -> bool {
        matches!(&self.payload, Payload::Triggered { program, .. } if !program.may_restart_agent())
    }

    /// Checks whether the command sends nothing more, because it expired or was stopped.
    pub(crate) fn is_over(&self, now: Timestamp) -> bool {
        self.send_before <= now || matches!(self.state, RolloutState::Stopped(_))
    }

    /// Checks whether deliveries that were sent get no second message format. An expired command without a plan still
    /// gets one, because logs of earlier versions have this meaning.
    pub(crate) fn ends_with_what_was_sent(&self, now: Timestamp) -> bool {
        match self.state {
            RolloutState::Stopped(_) => true,
            RolloutState::Running | RolloutState::Paused => self.rollout.is_some() && self.is_over(now),
        }
    }

    /// Returns the final stage and reason of an unsent delivery after the end of the command. `reason` is the agent's
    /// last refusal, if there is one.
    pub(crate) fn end_of_unsent(&self, reason: Option<Reason>) -> (Stage, Reason) {
        match (self.state, reason) {
            (RolloutState::Stopped(cause), _) => (Stage::Cancelled, Reason::Stopped(cause)),
            (_, Some(reason @ Reason::Refused(_))) => (Stage::Failed, reason),
            _ => (Stage::Expired, Reason::NotSentInTime),
        }
    }
}

impl Command {
    pub(crate) fn new(head: CommandHead, deliveries: Deliveries) -> Self {
        let mut counts = [0; Stage::ALL.len()];
        deliveries.values().for_each(|delivery| counts[delivery.stage.index()] += 1);
        let mut command = Self { head, deliveries, counts, cursor: RolloutCursor::default() };
        command.clear_content();
        command
    }

    /// Removes the input of an active response after the last delivery has ended.
    fn clear_content(&mut self) {
        if self.head.payload.has_content() && self.is_finished() {
            self.head.payload.clear_content();
        }
    }

    /// Changes one delivery. Returns `None` if the command has none for this agent.
    pub(crate) fn update<R>(
        &mut self,
        agent: AgentId,
        revision: LogIndex,
        change: impl FnOnce(&mut Delivery) -> R,
    ) -> Option<R> {
        let delivery = self.deliveries.get_mut(&agent)?;
        self.counts[delivery.stage.index()] -= 1;
        let result = change(delivery);
        delivery.revision = revision;
        self.counts[delivery.stage.index()] += 1;
        self.head.revision = revision;
        self.clear_content();
        Some(result)
    }

    /// Returns the next held delivery whose agent is not awaited.
    pub(crate) fn take_next_held(&mut self) -> Option<AgentId> {
        let looked_at = self.cursor.looked_at.unwrap_or(AgentId::MANAGER);
        let further = self.deliveries.starting_at(Bound::Excluded(looked_at));
        let mut next = None;
        for (agent, delivery) in further {
            if delivery.stage == Stage::Held {
                next = Some(*agent);
                break;
            }
            self.cursor.looked_at = Some(*agent);
        }
        while let Some(connected) =
            self.cursor.connected.get_min().copied().filter(|connected| next.is_none_or(|next| *connected <= next))
        {
            self.cursor.connected.remove(&connected);
            if self.deliveries.get(&connected).is_some_and(|delivery| delivery.stage == Stage::Held) {
                return Some(connected);
            }
        }
        self.cursor.looked_at = next.or(self.cursor.looked_at);
        next
    }

    /// Gives an awaited agent its turn.
    pub(crate) fn agent_connected(&mut self, agent: AgentId) {
        self.cursor.connected.insert(agent);
    }

    /// Returns the number of deliveries in `stage`.
    pub fn count(&self, stage: Stage) -> u32 {
        self.counts[stage.index()]
    }

    /// Returns the number of deliveries that were released and have not ended.
    pub fn in_flight(&self) -> u32 {
        self.sum(Stage::is_in_flight)
    }

    /// Returns the number of failed deliveries: see [`Stage::is_failure`].
    pub fn failures(&self) -> u32 {
        self.sum(Stage::is_failure)
    }

    fn sum(&self, is_counted: impl Fn(Stage) -> bool) -> u32 {
        Stage::ALL.into_iter().filter(|stage| is_counted(*stage)).map(|stage| self.count(stage)).sum()
    }

    /// Returns whether all deliveries have ended.
    pub fn is_finished(&self) -> bool {
        Stage::ALL.iter().all(|stage| stage.is_final() || self.count(*stage) == 0)
    }

    /// Returns whether the command was stopped within the last 24 h. The state does not contain this time, but deliveries
    /// change when their command stops.
    pub fn was_stopped_recently(&self, now: Timestamp) -> bool {
        let is_recent = |at: Timestamp| now.since(at) < STOP_COUNTS_FOR;
        let head = &self.head;
        matches!(head.state, RolloutState::Stopped(_))
            && is_recent(head.send_before)
            && (is_recent(head.issued_at) || self.deliveries.values().any(|delivery| is_recent(delivery.since)))
    }
}
