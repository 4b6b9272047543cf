//! Operations below `/v1/agents`: history, labels, name, re-enrollment and retention of agents.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::commands::AgentDeliveries;
use crate::query::{AGENT, DURATION, PageQuery};
use crate::wazuh::agents::Agent;
use crate::{ApiTimestamp, Confirmation, Items};

operations! {
    /// Permits agents to enroll again and to keep their ids, groups and histories.
    ApproveReenrollment: PUT "/v1/agents/reenrollment" query ReenrollmentQuery -> Items<String> {
        actions: &["agent:create", "agent:delete"],
    };
    /// Lists the policies that remove agents.
    ListRetentionPolicies: GET "/v1/agents/retention" -> RetentionPolicies { actions: &["agent:read"] };
    /// Returns a retention policy and the agents that it removes within 7 days.
    GetRetentionPolicy(group_id): GET "/v1/agents/retention/{group_id}" query PageQuery -> RetentionPreview {
        actions: &["agent:read"],
    };
    /// Sets a retention policy, or returns its preview.
    SetRetentionPolicy(group_id): PUT "/v1/agents/retention/{group_id}" query SetRetentionQuery
        with NewPolicy -> SetRetentionResult {
        actions: &["agent:delete"],
    };
    /// Removes a retention policy.
    RemoveRetentionPolicy(group_id): DELETE "/v1/agents/retention/{group_id}" -> Confirmation {
        actions: &["agent:delete"],
    };
    /// Lets a paused retention policy remove the agents that are due.
    ConfirmRetentionPolicy(group_id): POST "/v1/agents/retention/{group_id}/confirm" -> Confirmation {
        actions: &["agent:delete"],
    };
    /// Lists the labels that agents report, the most frequent one first.
    ListAgentLabels: GET "/v1/agents/labels" query LabelsQuery -> LabelCounts { actions: &["agent:read"] };
    /// Renames an agent.
    RenameAgent(agent_id): PUT "/v1/agents/{agent_id}/name" with NewName -> Confirmation {
        actions: &["agent:create", "agent:delete"],
    };
    /// Lists the changes of an agent's owner and status, oldest first.
    GetAgentHistory(agent_id): GET "/v1/agents/{agent_id}/history" query AgentHistoryQuery -> AgentHistory;
    /// Lists what stored commands did to an agent, the newest command first.
    ListAgentDeliveries(agent_id): GET "/v1/agents/{agent_id}/deliveries" query PageQuery -> AgentDeliveries;
}

/// Parameters of [`ApproveReenrollment`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ReenrollmentQuery {
    /// Ids or names of the agents.
    #[schemars(inner(pattern(AGENT)))]
    pub agents_list: Vec<String>,
    /// Time for which the agents may enroll again, at most `30d`. `0s` withdraws the permission. Default: `1d`.
    #[schemars(pattern(DURATION))]
    pub valid_for: Option<String>,
    /// Address or network that the agents must enroll from, such as `10.0.0.0/24`. Default: any address.
    #[schemars(pattern("^[0-9A-Fa-f.:]+(/[0-9]{1,3})?$"))]
    pub address: Option<String>,
}

/// Parameters of [`SetRetentionPolicy`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct SetRetentionQuery {
    /// Return the agents that the policy would remove, and change nothing.
    #[serde(default)]
    pub dry_run: bool,
    /// Page of the list.
    #[serde(flatten)]
    pub page: PageQuery,
}

/// Parameters of [`ListAgentLabels`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct LabelsQuery {
    /// Return only labels whose `key=value` contains this text. No character has a special meaning.
    pub contains: Option<String>,
    /// Page of the list.
    #[serde(flatten)]
    pub page: PageQuery,
}

/// Parameters of [`GetAgentHistory`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct AgentHistoryQuery {
    /// Return only the entry that was valid at this time, such as `2026-01-31T12:00:00Z`.
    pub at: Option<String>,
}

/// Labels that agents report, without hidden ones. Only agents that the caller may read count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LabelCounts {
    /// One page of the labels.
    pub labels: Vec<LabelCount>,
    /// Number of items on all pages.
    pub total: usize,
    /// Log index of the state that was read.
    pub index: u64,
}

/// A label, and the number of agents that report it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LabelCount {
    /// Key, such as `env`.
    pub key: String,
    /// Value, such as `prod`.
    pub value: String,
    /// Number of agents.
    pub agents: u32,
}

/// A new name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewName {
    /// New name of the agent, at most 128 characters.
    pub name: String,
}

/// The last changes of an agent's owner and status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentHistory {
    /// Id of the agent.
    pub agent: String,
    /// The agent with its labels, from the same state as the changes.
    pub record: Agent,
    /// The present status and its reason in plain English, with a next step where there is one. The wording may change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<String>,
    /// The changes, oldest first.
    pub history: Vec<AgentTransition>,
    /// Whether the list starts with the registration of the agent.
    pub complete: bool,
    /// `true` if the node saw the agent's connection close, and the agent keeps its status because it may still reconnect.
    /// Otherwise the field is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_closed: Option<bool>,
    /// Problems of the agent.
    #[serde(flatten)]
    pub warnings: AgentWarnings,
    /// Set while the agent is active and reports other group files than its current ones, unless it has refused them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outstanding_files: Option<OutstandingFiles>,
    /// Staged versions of the agent's groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub staged_versions: Vec<AgentStagedVersion>,
    /// Name in the agent's own key file, if it differs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub own_name: Option<String>,
    /// Time until which the agent may enroll again and keep its registration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub may_enroll_until: Option<ApiTimestamp>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Staged version of a group of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentStagedVersion {
    /// Name of the group.
    pub group: String,
    /// Number of the version.
    pub version: u32,
    /// Id of the command that rolls it out.
    pub command: u64,
    /// Stage of the delivery to the agent. It is missing if the agent joined the group after the start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stage: Option<crate::commands::Stage>,
}

/// Owner and status of an agent from a log index on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentTransition {
    /// Log index of the change.
    pub index: u64,
    /// Time of the change.
    pub at: ApiTimestamp,
    /// Connection status, such as `active`.
    pub status: String,
    /// Status that lists show, if it differs: commands reach a new agent, but it is `pending` until its first keepalive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shown_status: Option<String>,
    /// Name of the node that owns the session.
    pub node: Option<String>,
    /// Epoch of the session.
    pub epoch: u64,
    /// Reason for the end of a session, such as `shutdown` or `node_lost`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// Problems of an agent for which Wazuh has no fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentWarnings {
    /// Another machine that uses the agent's key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_conflict: Option<KeyConflict>,
    /// Group files that the agent has and refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused_files: Option<RefusedFiles>,
    /// `true` if the agent is connected, and its log collector was found not to run. Otherwise the field is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped_collector: Option<bool>,
    /// Id of the restart command for which the agent stopped, if it has not connected since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped_by_command: Option<u64>,
}

/// Group files that an active agent does not have yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OutstandingFiles {
    /// Start of the agent's session, or the last change of its groups or their files if that is later.
    pub since: ApiTimestamp,
    /// Whether 5 minutes have passed since then. The agent then counts as one that does not accept its files.
    pub overdue: bool,
}

/// Another machine that uses the key of an agent. Its connections are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeyConflict {
    /// Time of the first refused connection.
    pub since: ApiTimestamp,
    /// Time of the last refused connection.
    pub last_refused_at: ApiTimestamp,
    /// Address and port of the refused machine.
    pub refused_peer: String,
}

/// Group files that an agent refused. It keeps its previous settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RefusedFiles {
    /// Part of the configuration that the agent refused.
    pub part: String,
    /// Checksum of the files.
    pub sum: String,
}

/// A retention policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPolicy {
    /// Time since the disconnection after which an agent is removed, with a unit, such as `30d`. Default: disconnected
    /// agents stay.
    pub disconnected_for: Option<String>,
    /// Time since the registration after which an agent that never connected is removed, with a unit, such as `7d`.
    /// Default: these agents stay.
    pub never_connected_for: Option<String>,
    /// Share of all agents, in percent, from 1 to 100. If the policy would remove more agents, and more than 20, within
    /// a day, it pauses until you confirm it. Default: 10.
    pub max_percent: Option<u8>,
}

/// The retention policies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RetentionPolicies {
    /// Policies for agents that the caller may read.
    pub policies: Vec<RetentionPolicy>,
    /// Time of the next check. Agents that are due are removed then.
    pub next_check: Option<ApiTimestamp>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// A policy, with the number of agents that it will remove. Only agents that the caller may read count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RetentionPolicy {
    /// Group of the policy. `null` for the policy for all agents.
    pub group: Option<String>,
    /// Time since the disconnection after which an agent is removed, such as `30d`.
    pub disconnected_for: Option<String>,
    /// Time since the registration after which an agent that never connected is removed.
    pub never_connected_for: Option<String>,
    /// Share of all agents that the policy removes within a day without a confirmation, in percent.
    pub max_percent: u8,
    /// Time since which the policy waits for a confirmation.
    pub paused_since: Option<ApiTimestamp>,
    /// Number of agents whose time is over.
    pub due: usize,
    /// Number of agents whose time is over, or ends within 7 days.
    pub due_within_7_days: usize,
}

/// A policy, and the agents that it removes within 7 days.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RetentionPreview {
    /// The policy.
    pub policy: RetentionPolicy,
    /// One page of the agents, in the order of their removal.
    pub agents: Vec<DueAgent>,
    /// Time until which no agent is removed, because all nodes started recently.
    pub waits_until: Option<ApiTimestamp>,
    /// Number of items on all pages.
    pub total: usize,
    /// Log index of the state that was read.
    pub index: u64,
}

/// An agent that a policy will remove.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DueAgent {
    /// Id of the agent.
    pub id: String,
    /// Name of the agent.
    pub name: String,
    /// Connection status, such as `disconnected`.
    pub status: String,
    /// Time from which the agent is removed, unless the policy is paused. It has not passed: an agent whose time is
    /// over is removed at the next check.
    pub due_at: ApiTimestamp,
}

/// A confirmation, or the preview of a dry run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum SetRetentionResult {
    /// Response with `dry_run=true`.
    DryRun(RetentionPreview),
    /// The policy is set.
    Set(Confirmation),
}
