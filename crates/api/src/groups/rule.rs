//! Operations for the rules that select members of groups.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Confirmation;
use crate::commands::AffectedAgent;
use crate::query::PageQuery;

operations! {
    /// Lists the rules of groups.
    ListGroupRules: GET "/v1/group-rules" -> GroupRules { actions: &["group:read"] };
    /// Returns the rule of a group.
    GetGroupRule(group_id): GET "/v1/groups/{group_id}/rule" -> GroupRuleStatus { actions: &["group:read"] };
    /// Returns the agents that would join and leave a group with another rule, or without one.
    PreviewGroupRule(group_id): GET "/v1/groups/{group_id}/rule/preview" query RulePreviewQuery -> GroupRulePreview {
        actions: &["agent:modify_group", "agent:read", "group:modify_assignments"],
    };
    /// Sets the rule of a group. The agents that it selects become members.
    SetGroupRule(group_id): PUT "/v1/groups/{group_id}/rule" with NewGroupRule -> Confirmation {
        actions: &["agent:modify_group", "group:modify_assignments"],
    };
    /// Removes the rule of a group. Only the manual members stay.
    RemoveGroupRule(group_id): DELETE "/v1/groups/{group_id}/rule" -> Confirmation {
        actions: &["agent:modify_group", "group:modify_assignments"],
    };
}

/// Parameters of [`PreviewGroupRule`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RulePreviewQuery {
    /// New rule of the group, a query like `q`. Without it, the preview is that of the removal of the rule.
    pub rule: Option<String>,
    /// Page of the list.
    #[serde(flatten)]
    pub page: PageQuery,
}

/// A rule for a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewGroupRule {
    /// A query like the parameter `q` of `GET /agents`, such as `os.platform=windows;name=dc-*`. It may use `name`, `ip`,
    /// `registerIP`, `version` and the fields of `os`. After `=` and `!=`, `*` stands for any text, and a network for its
    /// addresses.
    pub rule: String,
}

/// The rules of the groups that the caller may read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupRules {
    /// The rules, in the order of the names of their groups.
    pub rules: Vec<GroupRule>,
    /// Progress of the last change of a rule. `null` if all agents follow the rules.
    pub progress: Option<GroupRuleProgress>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// The rule of one group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupRuleStatus {
    /// The rule. `null` if the group has none.
    pub rule: Option<GroupRule>,
    /// Progress of the last change of a rule of any group. `null` if all agents follow the rules.
    pub progress: Option<GroupRuleProgress>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// A rule, with the members of its group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupRule {
    /// Name of the group.
    pub group: String,
    /// The query.
    pub rule: String,
    /// Number of agents that are members only because of the rule.
    pub automatic_members: usize,
    /// Number of agents that are members also without the rule.
    pub manual_members: usize,
    /// Warning about a rule of an earlier release whose text is now refused, or has another meaning.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// Progress of the pass that applies changed rules to all agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupRuleProgress {
    /// Number of agents that were checked.
    pub checked: u64,
    /// Number of all agents.
    pub total: u64,
}

/// Effect of another rule on the members of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupRulePreview {
    /// Name of the group.
    pub group: String,
    /// The new rule. `null` for the removal of the rule.
    pub rule: Option<String>,
    /// Agents that would join the group.
    pub joining: GroupRuleAgents,
    /// Agents that would leave the group.
    pub leaving: GroupRuleAgents,
    /// Number of automatic members that would stay.
    pub staying: usize,
    /// Number of manual members. They stay with any rule.
    pub manual_members: usize,
    /// Number of agents that the rule selects, but that have too many groups for this one.
    pub over_limit: usize,
    /// What the author of a rule must know about its security.
    pub warning: String,
    /// Findings that do not prevent the rule, such as that it selects no agent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Agents that join or leave a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupRuleAgents {
    /// Number of agents on all pages.
    pub total: usize,
    /// One page of the agents, in the order of their ids.
    pub agents: Vec<AffectedAgent>,
}
