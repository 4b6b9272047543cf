//! A valid request for each operation of the API that writes.
//!
//! Texts have variables in braces. `{name}` and `{number}` are unique for each write. A variable of [`OBJECTS`] creates its
//! object, and `{change}` is the log index of the request that `after` names.

/// An operation that writes, and how to request it.
#[derive(Clone, Copy)]
pub(super) struct Kind {
    /// Method and path, as in the OpenAPI document.
    pub(super) operation: &'static str,
    pub(super) query: &'static str,
    pub(super) body: &'static str,
    /// Text whose Base64 is the variable `{content}`.
    pub(super) content: &'static str,
    /// A further variable, and its value.
    pub(super) variable: Option<(&'static str, &'static str)>,
    /// Operation that must precede it, with the same objects.
    pub(super) after: Option<&'static str>,
    /// Whether `{agent_id}` must be connected. `{node_id}` then is the name of its node.
    pub(super) needs_agent: bool,
    pub(super) takes_key: bool,
    pub(super) ends_logins: bool,
    /// Whether it can succeed without an effect, for example after another write of the same setting. The audit log only
    /// counts such requests if there are many.
    pub(super) may_change_nothing: bool,
    pub(super) proof: Proof,
}

/// What shows that a write was applied.
#[derive(Clone, Copy)]
pub(super) enum Proof {
    /// The record that the entry of the change adds.
    AuditRecord,
    /// A delivery to the agent. The node writes the record of a scan, so it only repeats the response.
    Delivery,
    /// A change of the ruleset can use the part. Parts have no record.
    StoredPart,
}

const fn kind(operation: &'static str) -> Kind {
    Kind {
        operation,
        query: "",
        body: "",
        content: "",
        variable: None,
        after: None,
        needs_agent: false,
        takes_key: true,
        ends_logins: false,
        may_change_nothing: false,
        proof: Proof::AuditRecord,
    }
}

const fn command(operation: &'static str) -> Kind {
    Kind { needs_agent: true, ..kind(operation) }
}

const fn scan(operation: &'static str) -> Kind {
    Kind { takes_key: false, proof: Proof::Delivery, ..command(operation).query(AGENT) }
}

const fn end_of_logins(operation: &'static str) -> Kind {
    Kind { ends_logins: true, ..kind(operation) }
}

impl Kind {
    /// Returns the request that prepares another one.
    pub(super) fn of(operation: &str) -> &'static Self {
        PREPARATIONS.iter().chain(KINDS).find(|kind| kind.operation == operation).expect("the operation is listed")
    }

    const fn query(self, query: &'static str) -> Self {
        Self { query, ..self }
    }

    const fn body(self, body: &'static str) -> Self {
        Self { body, ..self }
    }

    const fn content(self, content: &'static str) -> Self {
        Self { content, ..self }
    }

    const fn with(self, variable: &'static str, value: &'static str) -> Self {
        Self { variable: Some((variable, value)), ..self }
    }

    const fn or_unchanged(self) -> Self {
        Self { may_change_nothing: true, ..self }
    }

    const fn after(self, operation: &'static str) -> Self {
        Self { after: Some(operation), ..self }
    }
}

/// Variables, the operation that creates their object, and the place of its id in the response. Without a place, the id is
/// `{name}`.
pub(super) const OBJECTS: [(&str, &str, Option<&str>); 11] = [
    ("agent_id", "POST /agents", Some("/data/id")),
    ("group_id", "POST /groups", None),
    ("token_id", "POST /agents/enrollment-tokens", Some("/data/id")),
    ("command_id", "POST /v1/commands", Some("/command")),
    ("version_id", "POST /v1/groups/{group_id}/versions", Some("/based_on")),
    ("user_id", "POST /security/users", FIRST_ID),
    ("role_id", "POST /security/roles", FIRST_ID),
    ("policy_id", "POST /security/policies", FIRST_ID),
    ("rule_id", "POST /security/rules", FIRST_ID),
    ("key_id", "POST /v1/api-keys", Some("/key/id")),
    ("plan", "POST /v1/config/plan", Some("/id")),
];

const FIRST_ID: Option<&str> = Some("/data/affected_items/0/id");
const AGENT: &str = "?agents_list={agent_id}";
const MEMBER: &str = "?agents_list={agent_id}&group_id={group_id}";
const NAME: &str = r#"{"name": "{name}"}"#;
const NEW_NAME: &str = r#"{"name": "new-{name}"}"#;
const ASSIGN: &str = "PUT /agents/{agent_id}/group/{group_id}";
const RETENTION: &str = "PUT /v1/agents/retention/{group_id}";
const IMPORT: &str = r#"{"through": "000", "groups": ["{name}"]}"#;
const PART: &str = "?import={import}&part=0";
const EDITS: &str = r#"{"edits": [{"action": "create", "path": "rules/{name}.xml", "content": "{content}"}]}"#;
const RETENTION_FILE: &str = "[{group_id}]\ndisconnected_for = \"30d\"\n";

/// A directory whose manifest names only the part `retention`. A request for a plan ignores the field `plan`.
const DIRECTORY: &str = r#"{"plan": "{reviewed}", "files": [
    {"path": "muster-config.toml", "content_base64": "Zm9ybWF0ID0gMQpwYXJ0cyA9IFsicmV0ZW50aW9uIl0K"},
    {"path": "retention.toml", "content_base64": "{content}"}]}"#;

/// Requests that only prepare others.
const PREPARATIONS: &[Kind] = &[
    kind("POST /v1/import/agents").query(PART).body(IMPORT),
    Kind { takes_key: false, ..kind("POST /v1/config/plan").body(DIRECTORY).content(RETENTION_FILE) },
];

/// All kinds of writes, except those of the members.
pub(super) const KINDS: &[Kind] = &[
    // Agents
    kind("POST /agents").body(NAME),
    kind("POST /agents/insert").body(NAME),
    kind("POST /agents/insert/quick").query("?agent_name={name}"),
    kind("DELETE /agents").query("?agents_list={agent_id}&status=all&older_than=0s"),
    kind("PUT /v1/agents/{agent_id}/name").body(NEW_NAME),
    kind("PUT /v1/agents/reenrollment").query(AGENT),
    kind("POST /agents/enrollment-tokens").body(r#"{"address": "127.0.0.1"}"#),
    kind("DELETE /agents/enrollment-tokens/{token_id}"),
    kind("DELETE /agents/enrollment-tokens").after("DELETE /agents/enrollment-tokens/{token_id}").or_unchanged(),
    kind(RETENTION).body(r#"{"disconnected_for": "30d"}"#),
    kind("POST /v1/agents/retention/{group_id}/confirm").after(RETENTION).or_unchanged(),
    kind("DELETE /v1/agents/retention/{group_id}").after(RETENTION),
    // Commands
    command("PUT /agents/node/{node_id}/restart").or_unchanged(),
    command("PUT /agents/restart").query(AGENT),
    command("PUT /agents/{agent_id}/restart"),
    command("PUT /agents/group/{group_id}/restart").after(ASSIGN).or_unchanged(),
    command("PUT /agents/reconnect").query(AGENT),
    command("PUT /agents/upgrade").query("?agents_list={agent_id}&force=true"),
    command("PUT /agents/upgrade_custom").query("?agents_list={agent_id}&file_path=/custom.wpk"),
    command("PUT /active-response").query(AGENT).body(r#"{"command": "!firewall-drop"}"#),
    scan("PUT /syscheck"),
    scan("PUT /rootcheck"),
    kind("POST /v1/commands").body(r#"{"kind": "restart", "selector": {"agents": ["{agent_id}"]}, "offline": "wait"}"#),
    kind("POST /v1/commands/{command_id}/{steering}").with("steering", "cancel"),
    kind("POST /v1/commands/{command_id}/retry")
        .query("?cancelled=true")
        .after("POST /v1/commands/{command_id}/{steering}"),
    // Groups
    kind("POST /groups").body(r#"{"group_id": "{name}"}"#),
    kind("DELETE /groups").query("?groups_list={group_id}"),
    kind(ASSIGN),
    kind("PUT /agents/group").query(MEMBER),
    kind("DELETE /agents/group").query(MEMBER).after(ASSIGN),
    kind("DELETE /agents/{agent_id}/group").query("?groups_list={group_id}").after(ASSIGN),
    kind("DELETE /agents/{agent_id}/group/{group_id}").after(ASSIGN),
    kind("POST /v1/group-changes/{change}/undo").after("PUT /groups/{group_id}/configuration"),
    kind("PUT /groups/{group_id}/configuration").body(r#"<agent_config name="{name}"></agent_config>"#),
    kind("PUT /v1/groups/{group_id}/files/{path}").body("a text"),
    kind("DELETE /v1/groups/{group_id}/files/{path}").after("PUT /v1/groups/{group_id}/files/{path}"),
    kind("POST /v1/groups/{group_id}/versions").body(r#"{"files": [{"path": "{path}", "text": "a text"}]}"#),
    kind("POST /v1/groups/{group_id}/versions/{version_id}/restore").body("{}"),
    kind("DELETE /v1/groups/{group_id}/versions").after("POST /v1/groups/{group_id}/versions"),
    kind("PUT /v1/groups/{group_id}/staging").body(r#"{"required": true}"#),
    kind("PUT /v1/groups/{group_id}/rule").body(r#"{"rule": "name={name}"}"#),
    kind("DELETE /v1/groups/{group_id}/rule").after("PUT /v1/groups/{group_id}/rule"),
    kind("PUT /v1/groups/{group_id}/windows").body(r#"{"time_zone": "UTC", "windows": ["sat,sun"]}"#),
    kind("DELETE /v1/groups/{group_id}/windows").after("PUT /v1/groups/{group_id}/windows"),
    // Ruleset
    kind("PUT /rules/files/{filename}").with("filename", "{name}.xml").body("a rule"),
    kind("PUT /decoders/files/{filename}").with("filename", "{name}.xml").body("a decoder"),
    kind("PUT /lists/files/{filename}").with("filename", "{name}").body("key:value\n"),
    kind("DELETE /rules/files/{filename}").after("PUT /rules/files/{filename}"),
    kind("DELETE /decoders/files/{filename}").after("PUT /decoders/files/{filename}"),
    kind("DELETE /lists/files/{filename}").after("PUT /lists/files/{filename}"),
    kind("POST /v1/ruleset/changes").body(EDITS).content("a rule"),
    Kind { proof: Proof::StoredPart, ..kind("POST /v1/ruleset/parts").query(PART).body(EDITS).content("a rule") },
    // Security
    kind("POST /security/users").body(r#"{"username": "{name}", "password": "{password}"}"#),
    kind("PUT /security/users/{user_id}").body(r#"{"password": "new-{password}"}"#),
    kind("PUT /security/users/{user_id}/run_as").query("?allow_run_as=true"),
    kind("DELETE /security/users").query("?user_ids={user_id}"),
    kind("POST /security/roles").body(NAME),
    kind("PUT /security/roles/{role_id}").body(NEW_NAME),
    kind("DELETE /security/roles").query("?role_ids={role_id}"),
    kind("POST /security/policies").body(
        r#"{"name": "{name}",
            "policy": {"actions": ["group:read"], "resources": ["group:id:{name}"], "effect": "allow"}}"#,
    ),
    kind("PUT /security/policies/{policy_id}").body(NEW_NAME),
    kind("DELETE /security/policies").query("?policy_ids={policy_id}"),
    kind("POST /security/rules").body(r#"{"name": "{name}", "rule": {"FIND": {"team": "{name}"}}}"#),
    kind("PUT /security/rules/{rule_id}").body(NEW_NAME),
    kind("DELETE /security/rules").query("?rule_ids={rule_id}"),
    kind("POST /security/users/{user_id}/roles").query("?role_ids={role_id}"),
    kind("DELETE /security/users/{user_id}/roles")
        .query("?role_ids={role_id}")
        .after("POST /security/users/{user_id}/roles"),
    kind("POST /security/roles/{role_id}/policies").query("?policy_ids={policy_id}"),
    kind("DELETE /security/roles/{role_id}/policies")
        .query("?policy_ids={policy_id}")
        .after("POST /security/roles/{role_id}/policies"),
    kind("POST /security/roles/{role_id}/rules").query("?rule_ids={rule_id}"),
    kind("DELETE /security/roles/{role_id}/rules")
        .query("?rule_ids={rule_id}")
        .after("POST /security/roles/{role_id}/rules"),
    kind("POST /v1/api-keys").body(r#"{"name": "{name}", "permissions": [{"actions": ["agent:read"]}]}"#),
    kind("DELETE /v1/api-keys/{key_id}"),
    kind("PUT /v1/security/config").body(r#"{"strict_permissions": false}"#).or_unchanged(),
    kind("PUT /v1/audit/retention").body(r#"{"days": 400, "size_mib": 64}"#).or_unchanged(),
    end_of_logins("PUT /security/config").body(r#"{"auth_token_exp_timeout": 1800}"#),
    end_of_logins("DELETE /security/config"),
    end_of_logins("DELETE /v1/token"),
    end_of_logins("DELETE /security/user/authenticate"),
    end_of_logins("PUT /security/user/revoke"),
    end_of_logins("POST /v1/cluster/signing-key"),
    // Imports
    kind("POST /v1/import/agents").body(IMPORT),
    kind("POST /v1/import/security")
        .body(r#"{"roles": [{"id": {number}, "name": "{name}", "policies": [], "rules": []}]}"#),
    kind("POST /v1/imports/{import}").query("?parts=1").after("POST /v1/import/agents"),
    kind("DELETE /v1/imports/{import}").after("POST /v1/import/agents"),
    kind("POST /v1/config/apply").body(DIRECTORY).content(RETENTION_FILE).with("reviewed", "{plan}"),
    // Nodes
    kind("PUT /v1/cluster/members/{node_id}/draining").with("node_id", "3").or_unchanged(),
    kind("DELETE /v1/cluster/members/{node_id}/draining").with("node_id", "3").or_unchanged(),
    kind("PUT /v1/cluster/rebalance").or_unchanged(),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::Value;

    use super::*;
    use crate::consistency::every_write::members::STEPS;

    const READS: &str = "it changes nothing";
    const LOGIN: &str = "it returns a token, and a second one does no harm";
    const MANAGER: &str = "its effect is in a Wazuh manager, and needs no quorum";
    const RESTART: &str = "it ends the processes that the scenario stops and resumes";

    /// Operations that the scenario does not send, with the reason.
    const EXCLUDED: &[(&str, &str)] = &[
        ("POST /v1/agent-conf/check", READS),
        ("POST /v1/config/plan", READS),
        ("POST /v1/cluster/node-certificate", READS),
        ("POST /v1/login/sso/start", READS),
        ("POST /v1/login/sso/finish", LOGIN),
        ("POST /security/user/authenticate", LOGIN),
        ("POST /security/user/authenticate/run_as", LOGIN),
        ("POST /v1/token", LOGIN),
        ("PUT /v1/password", "it replaces the password with which the scenario logs in"),
        ("POST /v1/cluster/join-tokens", LOGIN),
        ("POST /v1/cluster/join", "a repeated step has no further effect"),
        ("PUT /cluster/analysisd/reload", MANAGER),
        ("PUT /cluster/{node_id}/configuration", MANAGER),
        ("PUT /manager/analysisd/reload", MANAGER),
        ("PUT /manager/configuration", MANAGER),
        ("PUT /cluster/restart", RESTART),
        ("PUT /manager/restart", RESTART),
        ("PUT /v1/cluster/leader", "the fault causes elections, so a new leader does not prove a transfer"),
    ];

    /// Paths below which a node forwards all other operations. The reason is [`MANAGER`].
    const FORWARDED: [&str; 11] = [
        "/ciscat",
        "/decoders",
        "/events",
        "/lists",
        "/logtest",
        "/mitre",
        "/rootcheck",
        "/rules",
        "/sca",
        "/syscheck",
        "/syscollector",
    ];

    #[test]
    fn every_write_is_covered_or_excluded() {
        let document: Value = serde_json::from_str(&muster_http::openapi_document()).unwrap();
        let mut writes = BTreeSet::new();
        for (path, methods) in document["paths"].as_object().unwrap() {
            for (method, operation) in methods.as_object().unwrap().iter().filter(|(method, _)| *method != "get") {
                let is_own = operation["parameters"].to_string().contains("Idempotency-Key");
                if is_own || !FORWARDED.contains(&path.trim_end_matches("/{rest}")) {
                    writes.insert(format!("{} {path}", method.to_uppercase()));
                }
            }
        }
        let covered = KINDS.iter().map(|kind| kind.operation).chain(STEPS.map(|(operation, _)| operation));
        for operation in covered.chain(EXCLUDED.iter().map(|(operation, _)| *operation)) {
            assert!(writes.remove(operation), "{operation} is no write, or is listed twice");
        }
        assert!(writes.is_empty(), "add these to KINDS, or to EXCLUDED with a reason: {writes:#?}");
    }
}
