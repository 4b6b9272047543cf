//! Operations below `/v1/commands`: commands, their rollouts and their deliveries.

mod affected;
mod canaries;
mod delivery;
mod new_command;
mod rollback;
mod wait;
mod window_wait;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use crate::query::{AGENT, DryRunQuery, PageQuery};
use crate::{ApiTimestamp, Confirmation, Failure};
pub use affected::{AffectedAgent, AffectedAgents};
pub use canaries::PlannedCanaries;
pub use delivery::{
    AgentDeliveries, AgentDelivery, CommandDeliveries, CommandDelivery, CommandProgress, Delivery, DeliveryReason,
    Fallback, ReasonCount, Stage,
};
pub use new_command::{FailureThreshold, NewCommand, NewCommandKind, Offline, PackageType, Targets, UpgradeTo};
pub use rollback::RollbackProgress;
pub use wait::{CommandWait, WaitReason};
pub use window_wait::{WaitingAgents, WindowWait};

operations! {
    /// Lists commands, newest first.
    ListCommands: GET "/v1/commands" query CommandsQuery -> Commands;
    /// Creates a command with an optional rollout plan, or returns its dry run.
    CreateCommand: POST "/v1/commands" query DryRunQuery with NewCommand -> CreateCommandResult;
    /// Returns a command and its delivery to each agent.
    GetCommand(command_id): GET "/v1/commands/{command_id}" query CommandQuery -> CommandDeliveries;
    /// Returns the stages of all deliveries of a command in a compact form, in the order in which they started.
    GetCommandProgress(command_id): GET "/v1/commands/{command_id}/progress" -> CommandProgress;
    /// Repeats a command with its rollout plan for the agents for which it failed, or returns the dry run of this. A
    /// version that was rolled back is staged again for its whole group.
    RetryCommand(command_id): POST "/v1/commands/{command_id}/retry" query RetryQuery -> CreateCommandResult;
    /// Pauses, resumes or cancels a command, or lets it override maintenance windows.
    ControlCommand(command_id, steering): POST "/v1/commands/{command_id}/{steering}" -> Confirmation;
}

/// Parameters of [`ListCommands`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct CommandsQuery {
    /// Return only commands of this kind.
    pub kind: Option<CommandKind>,
    /// Return only finished commands, or only unfinished ones.
    pub finished: Option<bool>,
    /// Return only active responses that rules triggered, or only other commands.
    pub triggered: Option<bool>,
    /// Page of the list.
    #[serde(flatten)]
    pub page: PageQuery,
}

/// Parameters of [`GetCommand`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct CommandQuery {
    /// Return only deliveries in these stages.
    #[serde(default)]
    pub stage: Vec<Stage>,
    /// Return only the deliveries to the agents with these ids or names.
    #[serde(default)]
    #[schemars(inner(pattern(AGENT)))]
    pub agents_list: Vec<String>,
    /// Page of the list.
    #[serde(flatten)]
    pub page: PageQuery,
}

/// Parameters of [`RetryCommand`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RetryQuery {
    /// Return the expected result and change nothing.
    #[serde(default)]
    pub dry_run: bool,
    /// Also repeat the command for agents whose deliveries were cancelled.
    #[serde(default)]
    pub cancelled: bool,
    /// What happens to agents that are not connected. Default: as in the earlier command.
    pub offline: Option<Offline>,
    /// Do not wait for the maintenance windows of groups. The new command does not inherit this.
    #[serde(default)]
    pub override_windows: bool,
}

/// Stored commands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Commands {
    /// One page of the commands, newest first.
    pub commands: Vec<Command>,
    /// Number of items on all pages.
    pub total: usize,
    /// Log index of the state that was read.
    pub index: u64,
}

/// A command without its deliveries. It counts only deliveries to agents that the caller may read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Command {
    /// Id of the command.
    pub id: u64,
    /// What the agents do.
    pub kind: CommandKind,
    /// Program of an active response, without its arguments.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub active_response: Option<String>,
    /// Release that an upgrade installs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Custom package that an upgrade installs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub package: Option<String>,
    /// Version of group files that the command rolls out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configuration: Option<CommandConfiguration>,
    /// How the request named the agents.
    pub selector: CommandSelector,
    /// Groups from which a list or a query selected the agents. When the command was issued, each agent was in one of
    /// these groups. Missing if the caller may not read all of the groups, or if the audit record has been removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_groups: Option<Vec<String>>,
    /// User that requested the command, or analysis daemon that wrote it.
    pub issuer: Option<String>,
    /// Time at which the command was issued.
    pub issued_at: ApiTimestamp,
    /// Time at which unsent deliveries expire.
    pub send_before: ApiTimestamp,
    /// Log index of the last change.
    pub revision: u64,
    /// State of the rollout.
    pub state: CommandState,
    /// What a command in the state `running` waits for, if no delivery is in progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<CommandWait>,
    /// User that cancelled the command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancelled_by: Option<String>,
    /// Cause that stopped the command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped_by: Option<StopCause>,
    /// Whether all deliveries have ended.
    pub finished: bool,
    /// Result of the command, after all deliveries have ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<CommandOutcome>,
    /// Rollout plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,
    /// Number of deliveries in progress, for a command with a rollout plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_flight: Option<usize>,
    /// Number of failed deliveries, for a command with a rollout plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failures: Option<usize>,
    /// Number of deliveries.
    pub deliveries: usize,
    /// Number of selected agents that got no delivery, for example because they were offline. Missing if there are none,
    /// or if the caller may not read all agents. The outcome is not `succeeded` in that case either.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skipped: Option<u32>,
    /// Number of deliveries in each stage.
    #[schemars(with = "BTreeMap<String, u32>")]
    pub stages: BTreeMap<Stage, u32>,
}

impl Command {
    /// Returns the number of deliveries in a stage.
    pub fn count(&self, stage: &Stage) -> u32 {
        self.stages.get(stage).copied().unwrap_or(0)
    }
}

/// Staged version of the files of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CommandConfiguration {
    /// Name of the group, if the caller may read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// Number of the version.
    pub version: u32,
    /// Reason that the author gave, if the caller may read the group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Time for which an agent must stay connected with the new files, in seconds.
    pub soak_seconds: u64,
    /// Whether the command has stopped, so that the agents get the previous version again.
    pub rolled_back: bool,
}

keywords! {
    /// Kind of a command.
    CommandKind {
        /// Restarts the agent's processes.
        Restart = "restart",
        /// Makes the agent connect again.
        Reconnect = "reconnect",
        /// Runs a program on the agent.
        ActiveResponse = "active_response",
        /// Installs a package on the agent.
        Upgrade = "upgrade",
        /// Gives the agent a staged version of the files of its group.
        Configuration = "configuration",
    }
}

keywords! {
    /// State of a command.
    CommandState {
        /// Deliveries are open.
        Running = "running",
        /// No further deliveries start until the command is resumed.
        Paused = "paused",
        /// No further deliveries start.
        Stopped = "stopped",
        /// All deliveries have ended.
        Finished = "finished",
    }
}

keywords! {
    /// Result of a command whose deliveries have ended.
    CommandOutcome {
        /// No delivery failed, and no selected agent was skipped.
        Succeeded = "succeeded",
        /// Some deliveries succeeded, and others failed or selected agents were skipped.
        PartlyFailed = "partly_failed",
        /// Deliveries failed, and none succeeded. Or no selected agent could get the command.
        Failed = "failed",
        /// No delivery failed, but the command was stopped, or all its agents were removed. Or a later change took over
        /// its staged version.
        Cancelled = "cancelled",
        /// The command of a staged version was stopped, and the agents get the previous version again.
        RolledBack = "rolled_back",
    }
}

keywords! {
    /// Cause that stopped a command.
    StopCause {
        /// The failure threshold was reached.
        TooManyFailures = "too_many_failures",
        /// A canary failed.
        CanaryFailed = "canary_failed",
        /// A user cancelled the command.
        Cancelled = "cancelled",
        /// Connected agents still waited for a staged version at the deadline.
        DeadlinePassed = "deadline_passed",
        /// No agent has confirmed a staged version.
        NoneConfirmed = "none_confirmed",
        /// Too few agents had confirmed a staged version at the deadline.
        TooFewConfirmed = "too_few_confirmed",
        /// A later change took over a staged version that waited only for offline members.
        Superseded = "superseded",
    }
}

/// Selector of a command. It has exactly one field. Groups and nodes that the caller may not read are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CommandSelector {
    /// `true` for all agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub all: Option<bool>,
    /// Number of listed agents. The deliveries contain their ids.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agents: Option<usize>,
    /// Number of agents that matched a query.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub among: Option<usize>,
    /// Name of a group. `null` if the caller may not read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(default, deserialize_with = "nullable")]
    #[schemars(extend("nullable" = true))]
    pub group: Option<Option<String>>,
    /// Name of a node. `null` if the caller may not read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(default, deserialize_with = "nullable")]
    #[schemars(extend("nullable" = true))]
    pub node: Option<Option<String>>,
    /// Names of groups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<String>>,
    /// Names of nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Vec<String>>,
}

/// Reads a field for which `null` differs from a missing field.
fn nullable<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

/// Rollout plan, with the field names of the request. The deadline is `send_before` of the command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Rollout {
    /// Maximum number of deliveries in progress at a time.
    pub max_in_flight: Option<u32>,
    /// Failures that stop the command.
    pub stop_after_failures: Option<FailureThreshold>,
    /// Number of agents that receive the command first. A staged change or an upgrade has this many of each kind.
    pub canary: u32,
    /// Time at which the command starts.
    pub not_before: Option<ApiTimestamp>,
    /// What happens to agents that are not connected.
    pub offline: Offline,
    /// Whether the command also reaches agents outside their maintenance windows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub override_windows: bool,
}

/// The new command, or the result of a dry run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum CreateCommandResult {
    /// The command is issued.
    Issued(CommandIssued),
    /// Response with `dry_run=true`.
    DryRun(CommandDryRun),
}

/// The new command, and the listed agents that it does not reach.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CommandIssued {
    /// Id of the command.
    pub command: u64,
    /// Number of agents that the command reaches.
    pub targets: usize,
    /// Number of listed agents that the command does not reach.
    pub total_failed_items: usize,
    /// These agents, grouped by cause.
    pub failed_items: Vec<Failure>,
    /// Agents that cannot move, for an upgrade to Wazuh 5.x.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacles: Option<Vec<Obstacle>>,
    /// Log index of the change.
    pub index: u64,
}

/// Agents that a command would reach, and listed agents that it would not. Agents that the caller may not read count
/// only in `targets`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CommandDryRun {
    /// Number of agents that the command would reach.
    pub targets: usize,
    /// Number of connected targets.
    pub connected: usize,
    /// Targets by node.
    pub nodes: Vec<TargetCount>,
    /// Targets by group.
    pub groups: Vec<TargetCount>,
    /// Targets by version.
    pub versions: Vec<TargetCount>,
    /// Targets by operating system.
    pub systems: Vec<TargetCount>,
    /// Number of listed agents that the command would not reach.
    pub total_failed_items: usize,
    /// These agents, grouped by cause.
    pub failed_items: Vec<Failure>,
    /// Targets for which the command may fail, grouped by cause. For example, their node has no package yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<Failure>>,
    /// Agents that cannot move, for an upgrade to Wazuh 5.x.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacles: Option<Vec<Obstacle>>,
    /// Agents that wait for their maintenance windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub windows: Option<WindowWait>,
    /// Canaries of an upgrade or a staged change, if the caller may read all agents.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub canaries: Vec<PlannedCanaries>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Number of targets with the same value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TargetCount {
    /// The value. `null` for agents without one.
    pub name: Option<String>,
    /// Number of agents.
    pub agents: usize,
}

/// Agents that cannot move to Wazuh 5.x for the same reason. An agent can have several reasons.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Obstacle {
    /// Description of the reason.
    pub reason: String,
    /// Ids of the agents.
    pub agents: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hidden_group_differs_from_a_missing_one() {
        for text in [r#"{"group":null}"#, r#"{"group":"web"}"#, r#"{"all":true}"#] {
            let selector: CommandSelector = serde_json::from_str(text).unwrap();
            assert_eq!(serde_json::to_string(&selector).unwrap(), text);
        }
    }

    #[test]
    fn stages_have_the_order_of_the_state_machine() {
        let stages = muster_control::Stage::ALL.map(|stage| Stage::from(stage.as_str()));
        assert!(stages.is_sorted() && !stages.iter().any(|stage| matches!(stage, Stage::Other(_))), "{stages:?}");
    }
}
