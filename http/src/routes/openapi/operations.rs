//! Summaries and responses of all operations: what the OpenAPI document cannot derive from types.

use super::responses::{Answer, CHECKED, DONE, items, object, only, plain};

/// Operation, summary and response, in the order of the routes.
const OPERATIONS: &[(&str, &str, Answer)] = &[
    ("GET /", "Returns the title and the version of this API.", object("Api")),
    ("POST /security/user/authenticate", "Returns a token for a user name and a password.", TOKEN),
    ("GET /security/user/authenticate", "Returns a token. Deprecated: use `POST`.", TOKEN.deprecated()),
    ("DELETE /security/user/authenticate", "Revokes all tokens of the caller.", DONE),
    (
        "POST /security/user/authenticate/run_as",
        "Returns a token with the roles that an authorization context gives.",
        TOKEN,
    ),
    ("PUT /security/user/revoke", "Revokes all tokens of all users.", DONE),
    ("GET /security/users/me", "Returns the caller's user and the roles of its token.", items("Me")),
    ("GET /security/users/me/policies", "Returns the effective permissions of the caller.", plain("MyPolicies")),
    ("GET /security/users", "Lists users.", items("User")),
    ("POST /security/users", "Creates a user without roles.", items("User")),
    ("DELETE /security/users", "Removes users.", items("User")),
    ("PUT /security/users/{user_id}", "Changes the password of a user.", items("User")),
    (
        "PUT /security/users/{user_id}/run_as",
        "Allows or forbids a user to log in with an authorization context.",
        items("User"),
    ),
    ("POST /security/users/{user_id}/roles", "Adds roles to a user.", items("User")),
    ("DELETE /security/users/{user_id}/roles", "Removes roles from a user.", items("User")),
    ("GET /security/roles", "Lists roles.", items("Role")),
    ("POST /security/roles", "Creates a role without policies and rules.", items("Role")),
    ("DELETE /security/roles", "Removes roles.", items("Role")),
    ("PUT /security/roles/{role_id}", "Renames a role.", items("Role")),
    ("POST /security/roles/{role_id}/policies", "Adds policies to a role.", items("Role")),
    ("DELETE /security/roles/{role_id}/policies", "Removes policies from a role.", items("Role")),
    ("POST /security/roles/{role_id}/rules", "Adds rules to a role.", items("Role")),
    ("DELETE /security/roles/{role_id}/rules", "Removes rules from a role.", items("Role")),
    ("GET /security/policies", "Lists policies.", items("Policy")),
    ("POST /security/policies", "Creates a policy.", items("Policy")),
    ("DELETE /security/policies", "Removes policies.", items("Policy")),
    ("PUT /security/policies/{policy_id}", "Changes the name or the content of a policy.", items("Policy")),
    ("GET /security/rules", "Lists rules.", items("Rule")),
    ("POST /security/rules", "Creates a rule without roles.", items("Rule")),
    ("DELETE /security/rules", "Removes rules.", items("Rule")),
    ("PUT /security/rules/{rule_id}", "Changes the name or the conditions of a rule.", items("Rule")),
    ("GET /security/actions", "Lists the actions that policies can allow or deny.", object("Actions")),
    ("GET /security/resources", "Lists the kinds of resources that policies can name.", object("Resources")),
    ("GET /security/config", "Returns the RBAC mode and the lifetime of tokens.", object("SecurityConfiguration")),
    ("PUT /security/config", "Changes the RBAC mode or the lifetime of tokens.", DONE),
    ("DELETE /security/config", "Resets the RBAC mode and the lifetime of tokens.", DONE),
    ("GET /agents", "Lists agents.", items("Agent")),
    ("POST /agents", "Registers an agent and returns its key.", object("AgentKey")),
    ("DELETE /agents", "Removes agents.", items("text")),
    ("POST /agents/insert", "Registers an agent with a given id and key.", object("AgentKey")),
    ("POST /agents/insert/quick", "Registers an agent by its name only.", object("AgentKey")),
    (
        "GET /agents/enrollment-tokens",
        "Lists the tokens with which agents of Wazuh 5.x enroll.",
        items("EnrollmentToken"),
    ),
    (
        "POST /agents/enrollment-tokens",
        "Creates a token with which agents of Wazuh 5.x enroll.",
        object("NewEnrollmentToken"),
    ),
    ("DELETE /agents/enrollment-tokens/{token_id}", "Revokes an enrollment token. Its agents stay registered.", DONE),
    ("GET /agents/{agent_id}/key", "Returns the key of an agent.", items("AgentKey")),
    (
        "GET /agents/{agent_id}/config/{component}/{configuration}",
        "Requests a section of the active configuration from an agent.",
        object("Anything"),
    ),
    (
        "GET /agents/{agent_id}/stats/{component}",
        "Requests the statistics of a component from an agent.",
        items("Anything"),
    ),
    (
        "GET /agents/{agent_id}/daemons/stats",
        "Reports that the statistics of manager daemons are not available.",
        items("Anything"),
    ),
    ("GET /agents/summary", "Counts agents by status, platform and group.", object("AgentSummary")),
    ("GET /agents/summary/status", "Counts agents by status.", object("AgentStatusSummary")),
    ("GET /agents/summary/os", "Lists the platforms of agents.", items("text")),
    ("GET /agents/stats/distinct", "Counts agents by combinations of their fields.", items("AgentCombination")),
    ("GET /overview/agents", "Returns all agent counts together.", object("AgentOverview")),
    ("GET /agents/no_group", "Lists agents without a group.", items("Agent")),
    ("GET /agents/outdated", "Lists agents with an earlier version than the manager.", items("Agent")),
    ("GET /agents/uninstall", "Checks whether the caller may uninstall agents.", DONE),
    ("PUT /agents/restart", "Restarts the listed agents, or all active ones.", items("text")),
    ("PUT /agents/{agent_id}/restart", "Restarts an agent.", items("text")),
    ("PUT /agents/group/{group_id}/restart", "Restarts the active members of a group.", items("text")),
    ("PUT /agents/node/{node_id}/restart", "Restarts the active agents of a node.", items("text")),
    ("PUT /agents/reconnect", "Makes the listed agents, or all active ones, reconnect.", items("text")),
    ("PUT /agents/upgrade", "Upgrades agents to a release.", items("UpgradeTask")),
    ("PUT /agents/upgrade_custom", "Upgrades agents with a custom package.", items("UpgradeTask")),
    ("GET /agents/upgrade_result", "Returns the state of the last upgrade of each agent.", items("UpgradeResult")),
    ("GET /tasks/status", "Lists upgrade tasks, one for each agent.", items("Task")),
    ("PUT /active-response", "Runs an active response on the listed agents, or on all active ones.", items("text")),
    ("PUT /agents/group", "Adds the listed agents, or all, to a group.", items("text")),
    ("DELETE /agents/group", "Removes the listed agents, or all, from a group.", items("text")),
    ("DELETE /agents/{agent_id}/group", "Removes an agent from the listed groups, or from all.", items("text")),
    (
        "GET /agents/{agent_id}/group/is_sync",
        "Checks whether an agent has the current files of its groups. Deprecated: use `GET /agents`.",
        items("AgentSync").deprecated(),
    ),
    ("PUT /agents/{agent_id}/group/{group_id}", "Adds an agent to a group.", items("text")),
    ("DELETE /agents/{agent_id}/group/{group_id}", "Removes an agent from a group.", DONE),
    ("GET /groups", "Lists groups.", items("Group")),
    ("POST /groups", "Creates a group.", DONE),
    ("DELETE /groups", "Removes groups. Their members leave them.", items("text")),
    ("GET /groups/{group_id}/agents", "Lists the members of a group.", items("Agent")),
    ("GET /groups/{group_id}/configuration", "Returns the configuration of a group.", object("GroupConfiguration")),
    ("PUT /groups/{group_id}/configuration", "Replaces the configuration of a group.", CHECKED),
    ("GET /groups/{group_id}/files", "Lists the files of a group.", items("GroupFile")),
    (
        "GET /groups/{group_id}/files/{file_name}",
        "Returns a file of a group as a parsed configuration, or its bytes with `raw=true`.",
        object("GroupConfiguration").or(&["application/xml", "text/plain"]),
    ),
    ("GET /cluster/status", "Checks whether the cluster is running.", object("ClusterStatus")),
    ("GET /cluster/nodes", "Lists the nodes.", items("ClusterNode")),
    ("GET /cluster/healthcheck", "Returns the health of the nodes.", items("NodeHealth")),
    ("GET /cluster/local/info", "Returns the name and the role of this node.", items("LocalNode")),
    ("GET /cluster/local/config", "Returns the cluster settings of this node.", items("LocalConfiguration")),
    ("GET /cluster/api/config", "Returns the API settings of the nodes.", items("ApiConfiguration")),
    ("PUT /cluster/restart", "Restarts the listed nodes, or all, one after the other.", items("text").early()),
    ("GET /cluster/ruleset/synchronization", "Checks which nodes are synchronized.", items("NodeSync")),
    ("GET /cluster/configuration/validation", "Checks the configuration of the nodes.", items("NodeValidation")),
    ("GET /cluster/{node_id}/status", "Returns the state of the daemons of a node.", items("NodeDaemons")),
    ("GET /cluster/{node_id}/info", "Returns the version and the settings of a node.", items("NodeInfo")),
    ("GET /cluster/{node_id}/logs", "Lists the log lines of a node, newest first.", items("LogLine")),
    ("GET /cluster/{node_id}/logs/summary", "Counts the log lines of a node by tag and level.", items("LogCounts")),
    ("GET /manager/logs", "Lists the log lines of this node, newest first.", items("LogLine")),
    ("GET /manager/logs/summary", "Counts the log lines of this node by tag and level.", items("LogCounts")),
    ("GET /manager/status", "Returns the state of the daemons of this node.", items("NodeDaemons")),
    ("GET /manager/info", "Returns the version and the settings of this node.", items("NodeInfo")),
    ("GET /manager/api/config", "Returns the API settings of this node.", items("ApiConfiguration")),
    ("GET /manager/configuration/validation", "Checks the configuration of this node.", items("NodeValidation")),
    ("PUT /manager/restart", "Restarts this node.", items("text").early()),
    ("GET /manager/version/check", "Reports that muster does not check for updates.", object("UpdateCheck")),
    (
        "GET /cluster/{node_id}/configuration",
        "Returns the settings of a node in the format of a Wazuh manager.",
        items("Anything").or(&["application/xml"]),
    ),
    ("PUT /cluster/{node_id}/configuration", "Replaces the configuration of the upstream manager.", items("text")),
    (
        "GET /cluster/{node_id}/configuration/{component}/{configuration}",
        "Returns the settings of a node for one component of a Wazuh manager.",
        items("Anything"),
    ),
    ("GET /cluster/{node_id}/daemons/stats", "Returns what a node received from agents.", items("Anything")),
    ("GET /cluster/{node_id}/stats", "Returns the events of one day, by hour.", items("Anything")),
    ("GET /cluster/{node_id}/stats/hourly", "Returns the average number of events per hour.", items("Anything")),
    (
        "GET /cluster/{node_id}/stats/weekly",
        "Returns the average number of events per hour and weekday.",
        items("Anything"),
    ),
    ("GET /cluster/{node_id}/stats/analysisd", "Returns counts of the analysis.", items("Anything")),
    ("GET /cluster/{node_id}/stats/remoted", "Returns what a node received from agents, in short.", items("Anything")),
    (
        "GET /manager/configuration",
        "Returns the settings of this node in the format of a Wazuh manager.",
        items("Anything").or(&["application/xml"]),
    ),
    ("PUT /manager/configuration", "Replaces the configuration of the upstream manager.", items("text")),
    (
        "GET /manager/configuration/{component}/{configuration}",
        "Returns the settings of this node for one component of a Wazuh manager.",
        items("Anything"),
    ),
    ("GET /manager/daemons/stats", "Returns what this node received from agents.", items("Anything")),
    ("GET /manager/stats", "Returns the events of one day, by hour.", items("Anything")),
    ("GET /manager/stats/hourly", "Returns the average number of events per hour.", items("Anything")),
    ("GET /manager/stats/weekly", "Returns the average number of events per hour and weekday.", items("Anything")),
    ("GET /manager/stats/analysisd", "Returns counts of the analysis.", items("Anything")),
    ("GET /manager/stats/remoted", "Returns what this node received from agents, in short.", items("Anything")),
    ("PUT /manager/analysisd/reload", "Reloads the ruleset of the upstream manager.", items("Anything")),
    ("PUT /cluster/analysisd/reload", "Reloads the rulesets of all upstream managers.", items("Anything")),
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
    ("GET /rules/files/{filename}", "Returns a rule file.", items("any").or(&["application/xml"])),
    (
        "PUT /rules/files/{filename}",
        "Writes a rule file on all hosts, after one has accepted it.",
        plain("RulesetUpload"),
    ),
    ("DELETE /rules/files/{filename}", "Removes a rule file from all hosts.", plain("RulesetUpload")),
    ("GET /decoders/files/{filename}", "Returns a decoder file.", items("any").or(&["application/xml"])),
    (
        "PUT /decoders/files/{filename}",
        "Writes a decoder file on all hosts, after one has accepted it.",
        plain("RulesetUpload"),
    ),
    ("DELETE /decoders/files/{filename}", "Removes a decoder file from all hosts.", plain("RulesetUpload")),
    ("GET /lists/files/{filename}", "Returns a list.", items("any").or(&["text/plain"])),
    ("PUT /lists/files/{filename}", "Writes a list on all hosts, after one has accepted it.", plain("RulesetUpload")),
    ("DELETE /lists/files/{filename}", "Removes a list from all hosts.", plain("RulesetUpload")),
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
    ("GET /openapi.json", "Returns this document.", plain("Anything")),
    ("GET /docs", "Returns this document as an HTML page.", only(&["text/html"])),
];

const TOKEN: Answer = object("Token").or(&["text/plain"]);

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
