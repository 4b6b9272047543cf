//! State of a command for one agent.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Command, CommandKind, RollbackProgress, WindowWait};
use crate::ApiTimestamp;

/// A command with its deliveries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CommandDeliveries {
    /// The command.
    pub command: Command,
    /// One page of the deliveries, sorted by agent.
    pub deliveries: Vec<CommandDelivery>,
    /// Agents that wait for their maintenance windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub windows: Option<WindowWait>,
    /// Agents that got a version which was then rolled back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollback: Option<RollbackProgress>,
    /// Number of agents that confirmed a staged version with the weaker evidence `soaked`, if there are some.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weakly_confirmed: Option<usize>,
    /// Number of items on all pages.
    pub total: usize,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Delivery of a command to one agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Delivery")]
pub struct CommandDelivery {
    /// State of the delivery.
    #[serde(flatten)]
    pub delivery: Delivery,
    /// Name of the agent. It is missing if the agent was removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// End of the time for evidence, if the command was sent and the delivery has not ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prove_by: Option<ApiTimestamp>,
    /// Daemons that have stopped responding since the agent got a staged version, while the delivery has not ended. The delivery
    /// fails at `prove_by` unless they start again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent_daemons: Vec<String>,
    /// Whether the agent had reported the staged files, if they were released to it and then rolled back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub received: Option<bool>,
    /// Whether such an agent reports the current files of its groups again. Missing if it reports a later staged version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored: Option<bool>,
}

/// The stages of all deliveries of a command, with about 7 bytes for each.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CommandProgress {
    /// The command.
    pub command: Command,
    /// Ids of the agents as numbers, in the order in which their deliveries started. The others follow by id.
    pub agents: Vec<u32>,
    /// Number of canaries so far, if each kind of agent has its own. They are the first of `agents`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub canaries: Option<usize>,
    /// One letter for each of these agents: `a` for the first stage in `legend`, `b` for the second, and so on.
    pub stages: String,
    /// The stages that the letters mean.
    pub legend: Vec<Stage>,
    /// Number of deliveries by stage and reason. The reason of a confirmed delivery is its evidence.
    pub reasons: Vec<ReasonCount>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Number of deliveries with the same stage and reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReasonCount {
    /// Stage of the deliveries.
    pub stage: Stage,
    /// Reason for the stage.
    pub reason: DeliveryReason,
    /// Number of deliveries.
    pub agents: usize,
}

/// What stored commands did to an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentDeliveries {
    /// Id of the agent.
    pub agent: String,
    /// One page of the deliveries, the newest command first.
    pub deliveries: Vec<AgentDelivery>,
    /// Number of items on all pages.
    pub total: usize,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Delivery with its command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentDelivery {
    /// Id of the command.
    pub command: u64,
    /// Kind of the command.
    pub kind: CommandKind,
    /// User that requested the command, or analysis daemon that wrote it.
    pub issuer: Option<String>,
    /// Time at which the command was issued.
    pub issued_at: ApiTimestamp,
    /// State of the delivery.
    #[serde(flatten)]
    pub delivery: Delivery,
}

/// State of a delivery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Delivery {
    /// Id of the agent.
    pub agent: String,
    /// How far the delivery is.
    pub stage: Stage,
    /// Reason for the stage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<DeliveryReason>,
    /// Reply of the agent, if it refused the command or reported a failure. For rejected files: the part that it named.
    /// For silent daemons: their names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    /// Message format, such as `com_restart`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub form: Option<String>,
    /// Reason why the fallback format was sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fell_back: Option<Fallback>,
    /// Id of the command whose send this delivery shares.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shares: Option<u64>,
    /// Epoch of the session in which the command was sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    /// Time at which the command was sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sent_at: Option<ApiTimestamp>,
    /// Number of attempts.
    pub attempts: u32,
    /// Time at which the delivery reached its stage.
    pub since: ApiTimestamp,
    /// Log index of the last change.
    pub revision: u64,
}

/// Reason why the fallback format was sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Fallback {
    /// Why the first format had no effect.
    pub reason: DeliveryReason,
    /// Reply of the agent, if it refused the first format.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
}

// The order of the variants is that of the field `stages` of a command.
keywords! {
    /// Stage of a delivery.
    Stage {
        /// The delivery waits in the queue of its agent.
        Queued = "queued",
        /// The node may have sent the message.
        Sent = "sent",
        /// The agent accepted the command.
        Acknowledged = "acknowledged",
        /// The agent has proved that it executed the command.
        Confirmed = "confirmed",
        /// The agent refused the command, or reported a failure.
        Failed = "failed",
        /// The message was sent, but it is unknown whether the agent executed the command.
        Unproven = "unproven",
        /// The delivery was not sent in time, or the agent was offline.
        Expired = "expired",
        /// The agent was removed, or the command was stopped.
        Cancelled = "cancelled",
        /// The node wrote a message whose result agents do not report.
        Written = "written",
        /// The delivery waits for its turn in the rollout.
        Held = "held",
    }
}

keywords! {
    /// Reason for the stage of a delivery.
    DeliveryReason {
        /// The agent reported that it started.
        Started = "started",
        /// The agent reported its shutdown, and connected again.
        ShutdownThenStartup = "shutdown_then_startup",
        /// A new process of the agent connected.
        NewProcess = "new_process",
        /// The agent connected again.
        Reconnected = "reconnected",
        /// The agent refused the command.
        Refused = "refused",
        /// The node did not write the message.
        Unwritten = "unwritten",
        /// No evidence arrived in time.
        NoEvidence = "no_evidence",
        /// The deadline passed before the command was sent.
        NotSentInTime = "not_sent_in_time",
        /// The agent was removed.
        AgentRemoved = "agent_removed",
        /// Agents do not reply to this message.
        NoReplyExpected = "no_answer_expected",
        /// The agent was not connected.
        NotConnected = "not_connected",
        /// The failure threshold stopped the command.
        TooManyFailures = "too_many_failures",
        /// A failed canary stopped the command.
        CanaryFailed = "canary_failed",
        /// A user cancelled the command.
        Cancelled = "cancelled",
        /// The agent is receiving the package.
        PackageInTransfer = "package_on_its_way",
        /// The agent installed the package.
        Upgraded = "upgraded",
        /// The upgrade failed.
        NoEffect = "came_to_nothing",
        /// The agent did not receive the command.
        NotReceived = "not_received",
        /// The agent stopped for the restart, and has not connected again.
        NotReturned = "not_returned",
        /// The agent reported the staged files, and stayed connected for the soak time. This is weaker evidence:
        /// nothing shows that all its daemons run with these files.
        Soaked = "soaked",
        /// The agent stayed connected and has loaded the staged files. All its daemons answered after the soak time.
        DaemonsAnswered = "daemons_answered",
        /// Daemons that answered before the agent got the staged files did not answer afterwards.
        DaemonsSilent = "daemons_silent",
        /// The agent rejected the staged files.
        FilesRejected = "files_rejected",
        /// The agent did not stay connected after it got the staged files.
        Disappeared = "disappeared",
        /// The agent left the group.
        LeftGroup = "left_group",
        /// A later group of the agent replaces all changed files.
        Unaffected = "unaffected",
        /// The maintenance windows of the agent's groups are never open together.
        WindowsConflict = "windows_conflict",
        /// The deadline stopped the command.
        DeadlinePassed = "deadline_passed",
        /// The command stopped, because no agent confirmed it.
        NoneConfirmed = "none_confirmed",
        /// The command stopped, because too few agents had confirmed it at the deadline.
        TooFewConfirmed = "too_few_confirmed",
        /// A later change took over the staged version.
        Superseded = "superseded",
    }
}
