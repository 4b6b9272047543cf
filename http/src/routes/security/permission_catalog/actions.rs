//! The actions and the kinds of resources.

type Kinds = &'static [&'static str];

const AGENTS: Kinds = &["agent:id", "agent:group"];
const DECODERS: Kinds = &["decoder:file"];
const GROUPS: Kinds = &["group:id"];
const LISTS: Kinds = &["list:file"];
const NODES: Kinds = &["node:id"];
const NOTHING: Kinds = &[super::NOTHING];
const RULES: Kinds = &["rule:file"];
const SECURITY: Kinds = &["policy:id", "role:id", "rule:id", "user:id"];

/// Name, description and kinds of resources, in the order of Wazuh's response. The actions of muster are last.
pub(super) const ACTIONS: &[(&str, &str, Kinds)] = &[
    ("active-response:command", "Run active responses on agents", AGENTS),
    ("agent:delete", "Remove agents", AGENTS),
    ("agent:read", "Read agents and the information that they report", AGENTS),
    ("agent:create", "Register agents", NOTHING),
    ("agent:modify_group", "Change the groups of agents", AGENTS),
    ("group:modify_assignments", "Change the members of groups", GROUPS),
    ("agent:restart", "Restart agents", AGENTS),
    ("agent:upgrade", "Upgrade agents, and read the results", AGENTS),
    ("agent:uninstall", "Uninstall agents that check this permission", NOTHING),
    ("cluster:read", "Read the state and the configuration of nodes", NODES),
    ("agent:reconnect", "Make agents reconnect", AGENTS),
    ("group:delete", "Remove groups", GROUPS),
    ("group:read", "Read groups and their files", GROUPS),
    ("group:create", "Create groups", NOTHING),
    ("group:update_config", "Change the files of groups", GROUPS),
    ("ciscat:read", "Read CIS-CAT results", AGENTS),
    ("cluster:status", "Read whether the cluster is enabled and running", NOTHING),
    ("cluster:read_api_config", "Read the API configuration of nodes", NODES),
    ("cluster:update_config", "Change the configuration of nodes", NODES),
    ("cluster:restart", "Restart nodes", NODES),
    ("lists:read", "Read CDB lists and their files", LISTS),
    ("lists:update", "Write CDB list files", NOTHING),
    ("lists:delete", "Remove CDB list files", LISTS),
    ("logtest:run", "Test rules with log lines", NOTHING),
    ("manager:read", "Read the state and the configuration of a manager", NOTHING),
    ("manager:update_config", "Change the configuration of a manager", NOTHING),
    ("manager:read_api_config", "Read the API configuration of a manager", NOTHING),
    ("manager:restart", "Restart a manager", NOTHING),
    ("mitre:read", "Read MITRE ATT&CK data", NOTHING),
    ("rootcheck:run", "Run rootcheck on agents", AGENTS),
    ("rootcheck:read", "Read rootcheck results", AGENTS),
    ("rootcheck:clear", "Clear rootcheck results", AGENTS),
    ("rules:read", "Read analysis rules and their files", RULES),
    ("rules:update", "Write files of analysis rules", NOTHING),
    ("rules:delete", "Remove files of analysis rules", RULES),
    ("sca:read", "Read results of the security configuration assessment", AGENTS),
    ("syscheck:run", "Run the file integrity monitoring on agents", AGENTS),
    ("syscheck:read", "Read results of the file integrity monitoring", AGENTS),
    ("syscheck:clear", "Clear results of the file integrity monitoring", AGENTS),
    ("decoders:read", "Read decoders and their files", DECODERS),
    ("decoders:update", "Write decoder files", NOTHING),
    ("decoders:delete", "Remove decoder files", DECODERS),
    ("event:ingest", "Send events to the analysis", NOTHING),
    ("syscollector:read", "Read the inventory of agents", AGENTS),
    ("security:revoke", "Revoke all tokens", NOTHING),
    ("security:edit_run_as", "Allow or forbid users to log in with an authorization context", NOTHING),
    ("security:read", "Read users, roles, policies and rules", SECURITY),
    ("security:create_user", "Create users", NOTHING),
    ("security:delete", "Remove users, roles, policies and rules, and links between them", SECURITY),
    ("security:update", "Change users, roles, policies and rules, and link them", SECURITY),
    ("security:create", "Create roles, policies and rules", NOTHING),
    ("security:read_config", "Read the RBAC mode and the lifetime of tokens", NOTHING),
    ("security:update_config", "Change the RBAC mode and the lifetime of tokens", NOTHING),
    ("task:status", "Read tasks", NOTHING),
    ("agent:export", "Export the keys of all agents. Only in muster", NOTHING),
    ("agent:import", "Import agents of a Wazuh manager. Only in muster", NOTHING),
    ("cluster:snapshot", "Save the whole state, including agent keys and password hashes. Only in muster", NOTHING),
    ("security:import", "Import users, roles, policies and rules of a Wazuh manager. Only in muster", NOTHING),
];

/// Name, example and description, in the order of Wazuh's response.
pub(super) const RESOURCES: &[(&str, &str, &str)] = &[
    (super::NOTHING, "*:*:*", "No specific resource"),
    ("agent:group", "agent:group:web", "Agents, by the name of their group"),
    ("agent:id", "agent:id:001", "Agents, by id"),
    ("group:id", "group:id:default", "Groups of agents, by name"),
    ("node:id", "node:id:node01", "Nodes of the cluster, by name"),
    ("decoder:file", "decoder:file:local_decoder.xml", "Decoder files, by name"),
    ("list:file", "list:file:audit-keys", "CDB list files, by name"),
    ("rule:file", "rule:file:local_rules.xml", "Files of analysis rules, by name"),
    ("policy:id", "policy:id:100", "Policies, by id"),
    ("role:id", "role:id:100", "Roles, by id"),
    ("rule:id", "rule:id:100", "Rules that give roles, by id"),
    ("user:id", "user:id:100", "Users, by id"),
];
