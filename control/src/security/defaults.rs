//! Reserved roles, policies and rules, which every cluster has from its start (`docs/internals/wazuh-api.md`, section 1.14).
//!
//! Ids follow the order of the tables. The results of log entries depend on these tables, so never change them. Add new
//! objects by a separate change.

use std::sync::LazyLock;

use imbl::OrdMap;

use crate::base::{Action, LogIndex, PolicyId, RoleId, RuleId, Shared, ShortText};
use crate::security::{Policy, PolicyBody, Role, Rule, Security, SecurityHead};

type Words = &'static [&'static str];

const STATIC: Words = &["*:*:*"];
const AGENTS: Words = &["agent:id:*", "agent:group:*"];
const DECODERS: Words = &["decoder:file:*"];
const GROUPS: Words = &["group:id:*"];
const LISTS: Words = &["list:file:*"];
const NODES: Words = &["node:id:*"];
const RULES: Words = &["rule:file:*"];
const SECURITY: Words = &["role:id:*", "policy:id:*", "user:id:*", "rule:id:*"];
const USERS: Words = &["user:id:*"];

/// Name, actions, resources. Wazuh does not have the last policy.
const POLICIES: [(&str, Words, Words); 36] = [
    ("agents_all_resourceless", &["agent:create", "agent:uninstall", "group:create"], STATIC),
    (
        "agents_all_agents",
        &["agent:read", "agent:delete", "agent:modify_group", "agent:reconnect", "agent:restart", "agent:upgrade"],
        AGENTS,
    ),
    ("agents_all_groups", &["group:read", "group:delete", "group:update_config", "group:modify_assignments"], GROUPS),
    ("agents_read_agents", &["agent:read"], AGENTS),
    ("agents_read_groups", &["group:read"], GROUPS),
    ("agents_commands_agents", &["active-response:command"], AGENTS),
    (
        "security_all_resourceless",
        &[
            "security:create",
            "security:create_user",
            "security:read_config",
            "security:update_config",
            "security:revoke",
            "security:edit_run_as",
        ],
        STATIC,
    ),
    ("security_all_security", &["security:read", "security:update", "security:delete"], SECURITY),
    ("users_all_resourceless", &["security:create_user", "security:revoke"], STATIC),
    ("users_all_users", &["security:read", "security:update", "security:delete"], USERS),
    ("users_modify_run_as_flag", &["security:edit_run_as"], STATIC),
    ("ciscat_read_ciscat", &["ciscat:read"], AGENTS),
    ("decoders_read_decoders", &["decoders:read"], DECODERS),
    ("decoders_all_files", &["decoders:read", "decoders:delete"], DECODERS),
    ("decoders_all_resourceless", &["decoders:update"], STATIC),
    ("mitre_read_mitre", &["mitre:read"], STATIC),
    ("lists_read_rules", &["lists:read"], LISTS),
    ("lists_all_rules", &["lists:read", "lists:delete"], LISTS),
    ("lists_all_resourceless", &["lists:update"], STATIC),
    ("rootcheck_read_rootcheck", &["rootcheck:read"], AGENTS),
    ("rootcheck_all_rootcheck", &["rootcheck:clear", "rootcheck:read", "rootcheck:run"], AGENTS),
    ("rules_read_rules", &["rules:read"], RULES),
    ("rules_all_files", &["rules:read", "rules:delete"], RULES),
    ("rules_all_resourceless", &["rules:update"], STATIC),
    ("sca_read_sca", &["sca:read"], AGENTS),
    ("syscheck_read_syscheck", &["syscheck:read"], AGENTS),
    ("syscheck_all_syscheck", &["syscheck:clear", "syscheck:read", "syscheck:run"], AGENTS),
    ("syscollector_read_syscollector", &["syscollector:read"], AGENTS),
    (
        "cluster_all_resourceless",
        &["cluster:status", "manager:read", "manager:read_api_config", "manager:update_config", "manager:restart"],
        STATIC,
    ),
    (
        "cluster_all_nodes",
        &["cluster:read_api_config", "cluster:read", "cluster:restart", "cluster:update_config"],
        NODES,
    ),
    ("cluster_read_resourceless", &["cluster:status", "manager:read", "manager:read_api_config"], STATIC),
    ("cluster_read_nodes", &["cluster:read_api_config", "cluster:read"], NODES),
    ("logtest_all_logtest", &["logtest:run"], STATIC),
    ("task_status_task", &["task:status"], STATIC),
    ("events_ingest_resourceless", &["event:ingest"], STATIC),
    ("muster_all_resourceless", &["agent:import", "agent:export", "security:import"], STATIC),
];

/// Name, policy sets, rules.
const ROLES: [(&str, Words, &[u64]); 7] = [
    (
        "administrator",
        &[
            "agents_all",
            "agents_commands",
            "security_all",
            "cluster_all",
            "ciscat_read",
            "decoders_all",
            "lists_all",
            "rootcheck_all",
            "rules_all",
            "mitre_read",
            "sca_read",
            "syscheck_all",
            "syscollector_read",
            "logtest_all",
            "task_status",
            "events_ingest",
            "muster_all",
        ],
        &[1, 2],
    ),
    (
        "readonly",
        &[
            "agents_read",
            "ciscat_read",
            "decoders_read",
            "lists_read",
            "rootcheck_read",
            "rules_read",
            "mitre_read",
            "sca_read",
            "syscheck_read",
            "syscollector_read",
            "cluster_read",
        ],
        &[],
    ),
    ("users_admin", &["users_all"], &[]),
    ("agents_readonly", &["agents_read"], &[]),
    ("agents_admin", &["agents_all"], &[]),
    ("cluster_readonly", &["cluster_read"], &[]),
    ("cluster_admin", &["cluster_all"], &[]),
];

const CONTEXTS: [(&str, &str); 2] = [
    ("wui_elastic_admin", r#"{"FIND":{"username":"elastic"}}"#),
    ("wui_opensearch_admin", r#"{"FIND":{"user_name":"admin"}}"#),
];

/// Returns the reserved objects, without users.
pub(super) fn initial() -> Security {
    let name = |text: &str| text.parse().expect("names in the tables are valid");
    let labels = |words: Words| words.iter().map(|word| ShortText::truncated(word)).collect();
    let revision = LogIndex::default();
    let policies = (1..).zip(POLICIES).map(|(id, (policy, actions, resources))| {
        let effect = ShortText::truncated("allow");
        let body = PolicyBody { actions: labels(actions), resources: labels(resources), effect };
        let id = PolicyId::new(id);
        (id, Shared::new(Policy { id, name: name(policy), body, revision }))
    });
    let policies: OrdMap<_, _> = policies.collect();
    let of_set = |set: &&str| {
        let is_of =
            |policy: &&Shared<Policy>| policy.name.as_str().strip_prefix(set).is_some_and(|part| part.starts_with('_'));
        policies.values().filter(is_of).map(|policy| policy.id).collect::<Vec<_>>()
    };
    let roles = (1..).map(RoleId::new).zip(ROLES).map(|(id, (role, sets, rules))| {
        let policies = sets.iter().flat_map(of_set).collect();
        let rules = rules.iter().copied().map(RuleId::new).collect();
        (id, Role { id, name: name(role), policies, rules, revoked_at: None, revision })
    });
    let roles = roles.collect();
    let rules = (1..).map(RuleId::new).zip(CONTEXTS).map(|(id, (rule, body))| {
        let body = body.parse().expect("rules in the tables are valid");
        (id, Rule { id, name: name(rule), body, revision, source: None })
    });
    Security { roles, rules: rules.collect(), policies, ..Security::empty(SecurityHead::default()) }
}

/// Returns a policy for administrators with the actions that are newer than the tables. With strict permissions, the
/// results of log entries depend on this policy.
pub(super) fn of_administrators() -> &'static Shared<Policy> {
    static LATER: LazyLock<Shared<Policy>> = LazyLock::new(|| {
        let body = PolicyBody {
            actions: vec![ShortText::truncated(Action::ClusterSnapshot.as_str())],
            resources: STATIC.iter().map(|word| ShortText::truncated(word)).collect(),
            effect: ShortText::truncated("allow"),
        };
        let name = "muster_administrators".parse().expect("a valid name");
        Shared::new(Policy { id: PolicyId::LAST_RESERVED, name, body, revision: LogIndex::default() })
    });
    &LATER
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::{Resource, User, UserAccess};

    fn policies(role: u64) -> Vec<String> {
        let security = initial();
        let role = security.role(RoleId::new(role)).expect("the role is reserved");
        role.policies.iter().map(|id| security.policy(*id).expect("the policy is reserved").name.to_string()).collect()
    }

    #[test]
    fn roles_have_the_policies_of_their_sets() {
        assert_eq!(policies(3), ["users_all_resourceless", "users_all_users"]);
        assert_eq!(policies(5), ["agents_all_resourceless", "agents_all_agents", "agents_all_groups"]);
        assert_eq!(policies(6), ["cluster_read_resourceless", "cluster_read_nodes"]);
        assert!(!policies(1).contains(&"users_all_users".to_owned()));
        assert!(ROLES.iter().all(|(_, sets, _)| !sets.is_empty()));
    }

    #[test]
    fn only_an_administrator_has_all_permissions() {
        let mut security = initial();
        for role in 1..=7 {
            let name: crate::base::UserName = format!("user-{role}").parse().expect("a user name");
            let access = UserAccess { roles: vec![RoleId::new(role)], allow_run_as: false };
            let (id, password_hash) = (crate::base::UserId::new(role), ShortText::truncated(""));
            let (revoked_at, revision) = (None, LogIndex::default());
            let password_imported_at = None;
            let user = User {
                id,
                name: name.clone(),
                password_hash,
                revoked_at,
                revision,
                access,
                password_imported_at,
                sso_subject: None,
            };
            security.users.insert(name, user);
        }
        let agents = |role: u64, action| {
            let user = format!("user-{role}").parse().expect("a user name");
            let token_issued_at = crate::base::Timestamp::from_millis(1_000);
            let author =
                crate::security::Author { user, token_issued_at, run_as: None, key_set_at: None, api_key: None };
            let permissions = security.permissions_of(&author).expect("a valid token");
            let may = |own| permissions.authorize(own, Resource::Nothing).is_ok();
            assert_eq!(may(Action::AgentImport), may(Action::ClusterSnapshot));
            (permissions.scope(action).has_all_agents(), may(Action::AgentImport))
        };
        assert_eq!(agents(1, Action::AgentRestart), (true, true));
        assert_eq!(agents(5, Action::AgentRestart), (true, false));
        for other in [2, 3, 4, 6, 7] {
            assert_eq!(agents(other, Action::AgentRestart), (false, false), "role {other}");
        }
        assert_eq!(agents(2, Action::AgentRead), (true, false));
    }
}
