//! Summaries and responses of all operations: what the OpenAPI document cannot derive from types.

use super::responses::{Answer, CHECKED, DONE, items, only, plain};

/// Operation, summary and response, in the order of the routes.
const OPERATIONS: &[(&str, &str, Answer)] = &[
    ("GET /v1/commands", "Lists commands, newest first.", plain("Commands")),
    (
        "POST /v1/commands",
        "Creates a command with an optional rollout plan, or returns its dry run.",
        plain("CommandIssued or CommandForetold"),
    ),
    ("GET /v1/commands/{command_id}", "Returns a command and its delivery to each agent.", plain("CommandDeliveries")),
    ("POST /v1/commands/{command_id}/{steering}", "Pauses, resumes or cancels a command.", DONE),
    (
        "PUT /v1/agents/reenrollment",
        "Permits agents to enroll again and to keep their ids, groups and histories.",
        items("text"),
    ),
    ("GET /v1/agents/retention", "Lists the policies that remove agents.", plain("RetentionPolicies")),
    (
        "GET /v1/agents/retention/{group_id}",
        "Returns a retention policy and the agents that it removes within 7 days.",
        plain("RetentionPreview"),
    ),
    (
        "PUT /v1/agents/retention/{group_id}",
        "Sets a retention policy, or returns its preview.",
        plain("RetentionPreview or Confirmation"),
    ),
    ("DELETE /v1/agents/retention/{group_id}", "Removes a retention policy.", DONE),
    (
        "POST /v1/agents/retention/{group_id}/confirm",
        "Lets a paused retention policy remove the agents that are due.",
        DONE,
    ),
    ("PUT /v1/agents/{agent_id}/name", "Renames an agent.", DONE),
    (
        "GET /v1/agents/{agent_id}/history",
        "Lists the changes of an agent's owner and status, oldest first.",
        plain("AgentHistory"),
    ),
    (
        "GET /v1/agents/{agent_id}/deliveries",
        "Lists what stored commands did to an agent, the newest command first.",
        plain("AgentDeliveries"),
    ),
    (
        "POST /v1/agent-conf/check",
        "Checks a configuration for agents, and stores nothing.",
        plain("ConfigurationFindings"),
    ),
    (
        "GET /v1/problems",
        "Lists lost nodes, rejected group files, stopped commands, and agents with a problem, the most serious first.",
        plain("Problems"),
    ),
    (
        "GET /v1/notifications",
        "Lists notifications, newest first, and the receivers that accept none.",
        plain("Notifications"),
    ),
    ("POST /v1/token", "Returns a new token for the caller's login, up to 12 h after it.", plain("RenewedToken")),
    ("DELETE /v1/token", "Ends the caller's login, with all its tokens. Other logins of the user stay.", DONE),
    ("GET /v1/audit", "Lists audit records of changes, logins and reads of keys, newest first.", plain("Audit")),
    ("GET /v1/audit/chain", "Lists audit records in the order of their hash chain.", plain("AuditChain")),
    ("GET /v1/audit/retention", "Returns how long audit records stay, and their size.", plain("AuditRetention")),
    ("PUT /v1/audit/retention", "Sets how long audit records stay, and their largest size.", DONE),
    (
        "GET /v1/security/config",
        "Returns the security settings that only muster has.",
        plain("OwnSecurityConfiguration"),
    ),
    ("PUT /v1/security/config", "Turns strict permissions on or off.", DONE),
    ("GET /v1/watch", "Streams changes of the state as server-sent events.", only(&["text/event-stream"])),
    (
        "GET /v1/cluster",
        "Returns the members, the leader, the term, the log indexes and the lag of the nodes.",
        plain("Cluster"),
    ),
    ("GET /v1/cluster/state", "Returns a hash of the state of this node, to compare nodes.", plain("StateHash")),
    ("GET /v1/cluster/members", "Returns the members, as the leader knows them.", plain("Members")),
    (
        "PUT /v1/cluster/members/{node_id}",
        "Adds a node as a learner. The node must have been started to join.",
        plain("Members"),
    ),
    (
        "DELETE /v1/cluster/members/{node_id}",
        "Removes a node permanently, or blocks the id of a node that has not joined.",
        plain("Members"),
    ),
    (
        "PUT /v1/cluster/members/{node_id}/vote",
        "Makes a learner a voter, or replaces a voter with it.",
        plain("Members"),
    ),
    ("PUT /v1/cluster/leader", "Transfers the leadership to another node.", plain("Members")),
    ("POST /v1/cluster/signing-key", "Replaces the key that signs tokens, and revokes all tokens.", DONE),
    (
        "GET /v1/cluster/snapshot",
        "Returns a snapshot of the whole state, as seed state for a new cluster. It contains agent keys and password \
         hashes.",
        only(&["application/octet-stream"]),
    ),
    ("PUT /v1/groups/{group_id}/files/{path}", "Writes a file of a group.", CHECKED),
    ("DELETE /v1/groups/{group_id}/files/{path}", "Removes a file of a group.", DONE),
    (
        "GET /v1/group-changes",
        "Lists the last changes of group files and memberships, newest first, and whether they can be undone.",
        plain("GroupChanges"),
    ),
    ("POST /v1/group-changes/{change}/undo", "Restores the files or memberships that a change replaced.", DONE),
    ("GET /v1/ruleset", "Lists the rules, decoders and lists, and what each host has loaded.", plain("Ruleset")),
    ("GET /v1/ruleset/files/{path}", "Returns a file of the ruleset.", only(&["application/octet-stream"])),
    ("POST /v1/ruleset/parts", "Stores edits as a part of a change of the ruleset, or of an import.", DONE),
    ("POST /v1/ruleset/changes", "Starts a change of the ruleset. One host tries it.", plain("RulesetChange").early()),
    ("GET /v1/ruleset/changes/{change}", "Returns the result of a change of the ruleset.", plain("RulesetChange")),
    ("POST /v1/import/agents", "Imports agents of a Wazuh manager.", plain("AgentImport")),
    (
        "POST /v1/import/security",
        "Imports users, roles, policies and rules of a Wazuh manager.",
        plain("SecurityImport"),
    ),
    ("POST /v1/imports/{import}", "Commits all parts of an import, or none of them.", plain("ImportCommit")),
    ("DELETE /v1/imports/{import}", "Discards the stored parts of an import.", DONE),
    (
        "GET /v1/export/client-keys",
        "Returns all agents with their keys, in the format of `client.keys`.",
        only(&["text/plain"]),
    ),
    ("GET /healthz", "Checks whether this process has a fatal error.", plain("Verdict")),
    ("GET /readyz", "Checks whether this node is ready for requests.", plain("Verdict")),
    ("GET /metrics", "Returns the metrics of this process.", only(&["application/openmetrics-text"])),
];

/// Returns the summary and the response of an operation such as `GET /agents`.
pub(crate) fn told(operation: &str) -> Option<(&'static str, Answer)> {
    OPERATIONS.iter().find(|(known, ..)| *known == operation).map(|(_, summary, answer)| (*summary, *answer))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_table_has_every_operation_and_no_other() {
        let document: serde_json::Value = serde_json::from_str(&crate::openapi_document()).unwrap();
        let mut served = BTreeSet::new();
        for (path, methods) in document["paths"].as_object().unwrap() {
            let here = methods.as_object().unwrap().iter().filter(|(_, operation)| operation["tags"][0] != "absent");
            served.extend(here.map(|(method, _)| format!("{} {path}", method.to_uppercase())));
        }
        let declared = muster_api::declarations().map(muster_api::Declaration::name);
        let told: BTreeSet<String> = OPERATIONS.iter().map(|(name, ..)| (*name).to_owned()).chain(declared).collect();
        assert_eq!(told, served);
        assert_eq!(told.len(), OPERATIONS.len() + muster_api::declarations().count(), "duplicate operation");
    }
}
