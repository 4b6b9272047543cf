//! `GET /v1/problems`: conditions that need the attention of an operator.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ApiTimestamp;
use crate::query::PageQuery;

operations! {
    /// Lists what needs attention, with advice, the most serious first.
    ListProblems: GET "/v1/problems" query PageQuery -> Problems;
}

/// Current problems of the cluster and its agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Problems {
    /// One page of the problems, the most serious first.
    pub problems: Vec<ClusterProblem>,
    /// Number of items on all pages.
    pub total: usize,
    /// Whether the caller may read all objects that can have a problem.
    pub complete: bool,
    /// Log index of the state that was read.
    pub index: u64,
}

/// One problem, with the object that it concerns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterProblem {
    /// Kind of the problem.
    #[schemars(extend("enum" = kind_names()))]
    pub kind: String,
    /// How urgent the problem is.
    pub severity: Severity,
    /// Time at which the problem began, if it is known.
    pub since: Option<ApiTimestamp>,
    /// Number of agents or nodes, if the problem can concern several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<usize>,
    /// Name of the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Interface of the node to a Wazuh manager.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interface: Option<String>,
    /// Name of the group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// Id of the command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<u64>,
    /// Id of the agent, or of the first of several agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<String>,
    /// Description of the problem, as a sentence.
    pub detail: String,
    /// What to do.
    pub advice: ProblemAdvice,
}

/// What an operator can do about a problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProblemAdvice {
    /// The remedy in a few words.
    pub action: String,
    /// The steps, in their order.
    pub steps: Vec<AdviceStep>,
    /// Page of the console on which the problem can be solved: its address after `#/`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<String>,
}

/// One step of the advice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AdviceStep {
    /// The instruction.
    pub text: String,
    /// Its commands, or a setting. Words in capitals have to be replaced.
    pub command: String,
}

fn kind_names() -> Vec<&'static str> {
    muster_problems::kinds().map(|kind| kind.name).collect()
}

keywords! {
    /// How urgent a problem is.
    Severity {
        /// Fault tolerance, security or the analysis of events is affected. Act now.
        Critical = "critical",
        /// Some agents are affected, or the cluster will be. Act soon.
        Warning = "warning",
    }
}
