//! `GET /v1/problems`: conditions that need the attention of an operator.

use muster_control::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ApiTimestamp;

operations! {
    /// Lists lost nodes, rejected group files, stopped commands, and agents with a problem, the most serious first.
    ListProblems: GET "/v1/problems" -> Problems;
}

/// Current problems of the cluster and its agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Problems {
    /// One page of the problems, the most serious first.
    pub problems: Vec<ClusterProblem>,
    /// Number of items on all pages.
    pub total: usize,
    /// Log index of the state that was read.
    pub index: u64,
}

/// One problem, with the object that it concerns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterProblem {
    /// Kind of the problem.
    pub kind: ProblemKind,
    /// How urgent the problem is. Nodes before version 0.3.0 do not send it.
    pub severity: Option<Severity>,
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
}

impl ClusterProblem {
    /// Creates a problem without an object.
    pub fn new(kind: ProblemKind, severity: Severity, since: Option<Timestamp>, detail: String) -> Self {
        let (severity, since) = (Some(severity), since.map(ApiTimestamp::millis));
        Self {
            kind,
            severity,
            since,
            count: None,
            node: None,
            interface: None,
            group: None,
            command: None,
            agent: None,
            detail,
        }
    }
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

keywords! {
    /// Kind of a problem.
    ProblemKind {
        /// A node has no lease.
        LostNode = "lost_node",
        /// The data directory of a node is an older copy.
        RestoredNode = "restored_node",
        /// The clock of a node differs from the cluster clock.
        WrongClock = "wrong_clock",
        /// The cluster clock is ahead of the clocks of most voters.
        ClusterClockAhead = "cluster_clock_ahead",
        /// A certificate of a node has expired, or expires soon.
        ExpiringCertificate = "expiring_certificate",
        /// A node refuses changed certificate files, and still uses the previous ones.
        RefusedCertificate = "refused_certificate",
        /// The last attempt of a node to write a scheduled backup has failed.
        FailedBackup = "failed_backup",
        /// The newest backup of a node is older than its interval.
        OldBackup = "old_backup",
        /// A node with scheduled backups has none.
        MissingBackup = "missing_backup",
        /// Agents reject the `agent.conf` of a group.
        RejectedFile = "rejected_file",
        /// Failures have stopped a command.
        StoppedCommand = "stopped_command",
        /// A staged change of a group was rolled back, and no later change has replaced it.
        RolledBackChange = "rolled_back_change",
        /// Agents are in groups whose maintenance windows are never open together.
        WindowsConflict = "windows_conflict",
        /// Agents have refused their group files.
        RefusedFiles = "refused_files",
        /// Two machines use the key of an agent.
        KeyConflict = "key_conflict",
        /// Agents connect again and again.
        FlappingAgent = "flapping_agent",
        /// A retention policy waits for a confirmation.
        PausedRetention = "paused_retention",
        /// An interface of a node to a Wazuh manager has a fault.
        ManagerInterface = "manager_interface",
        /// Active agents do not accept their group files.
        OutstandingFiles = "outstanding_files",
        /// Machines can enroll without a password at an address that is or may be public.
        OpenEnrollment = "open_enrollment",
        /// Role mappings apply both to single sign-on and to `run_as` logins.
        MappingWithoutSource = "mapping_without_source",
    }
}
