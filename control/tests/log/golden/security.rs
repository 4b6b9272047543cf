//! One change of each kind for users, roles, policies and rules.

use muster_control::{
    AgentSet, Author, Change, Configure, ImportSecurity, ImportedPolicy, ImportedRole, ImportedRule, ImportedUser,
    Millis, Mode, PolicyBody, PolicyId, Reconfigure, Rehash, RemoveAgents, RoleId, RuleId, RuleText, SecurityChange,
    ShortText, Timestamp, UserAccess, UserId,
};

pub(super) const GOLDEN: &str = include_str!("security.txt");

fn policy() -> PolicyBody {
    let label = |text: &str| ShortText::truncated(text);
    PolicyBody {
        actions: vec![label("agent:read"), label("agent:restart")],
        resources: vec![label("agent:id:001"), label("agent:group:web")],
        effect: label("deny"),
    }
}

fn rule() -> RuleText {
    r#"{"FIND":{"username":"elastic"}}"#.parse().expect("valid")
}

fn import() -> ImportSecurity {
    ImportSecurity {
        users: vec![ImportedUser {
            id: UserId::new(103),
            name: "python".parse().expect("valid"),
            password_hash: ShortText::truncated("pbkdf2:sha256:150000$salt$00ff"),
            access: UserAccess { roles: vec![RoleId::new(101), RoleId::new(2)], allow_run_as: true },
        }],
        roles: vec![ImportedRole {
            id: RoleId::new(101),
            name: "technical".parse().expect("valid"),
            policies: vec![PolicyId::new(107), PolicyId::new(4)],
            rules: vec![RuleId::new(100)],
        }],
        policies: vec![ImportedPolicy {
            id: PolicyId::new(107),
            name: "policy2".parse().expect("valid"),
            body: policy(),
        }],
        rules: vec![ImportedRule { id: RuleId::new(100), name: "rule1".parse().expect("valid"), body: rule() }],
        skip_conflicts: true,
        reserved_passwords: true,
    }
}

pub(super) fn changes() -> Vec<Change> {
    let (user, role, policy_id, rule_id) = (UserId::new(100), RoleId::new(101), PolicyId::new(102), RuleId::new(103));
    let name = || "name".parse().expect("valid");
    let user_name = || "ops".parse().expect("valid");
    let hash = ShortText::truncated("$argon2id$");
    let of_security = [
        SecurityChange::CreateUser(user_name(), hash.clone()),
        SecurityChange::SetPassword(user, hash.clone()),
        SecurityChange::SetRunAs(user, true),
        SecurityChange::RemoveUsers(Some(vec![user])),
        SecurityChange::Rehash(Rehash { user: user_name(), from: ShortText::truncated("pbkdf2"), to: hash }),
        SecurityChange::CreateRole(name()),
        SecurityChange::RenameRole(role, name()),
        SecurityChange::RemoveRoles(None),
        SecurityChange::CreatePolicy(name(), policy()),
        SecurityChange::ChangePolicy(policy_id, None, Some(policy())),
        SecurityChange::RemovePolicies(Some(vec![policy_id])),
        SecurityChange::CreateRule(name(), rule(), None),
        SecurityChange::ChangeRule(rule_id, Some(name()), None, None),
        SecurityChange::RemoveRules(None),
        SecurityChange::LinkRoles(user, vec![role, RoleId::ADMINISTRATOR], Some(1)),
        SecurityChange::UnlinkRoles(user, None),
        SecurityChange::LinkPolicies(role, vec![policy_id], None),
        SecurityChange::UnlinkPolicies(role, Some(vec![policy_id])),
        SecurityChange::LinkRules(role, vec![rule_id]),
        SecurityChange::UnlinkRules(role, Some(vec![rule_id])),
        SecurityChange::RevokeAll,
        SecurityChange::Configure(Configure { mode: Mode::Black, token_lifetime: Some(Millis::from_secs(60)) }),
        SecurityChange::Import(import()),
    ];
    let run_as = Author {
        user: "wazuh-wui".parse().expect("valid"),
        token_issued_at: Timestamp::from_millis(1_700_000_000_000),
        run_as: Some(vec![RoleId::ADMINISTRATOR]),
        key_set_at: None,
        api_key: None,
    };
    let among = RemoveAgents {
        agents: AgentSet::Among(vec![muster_control::AgentId::new(7)]),
        statuses: None,
        older_than: Millis::from_secs(0),
        idle: None,
    };
    let reconfigure = Reconfigure { mode: None, token_lifetime: Some(Millis::from_secs(60)) };
    let later = [
        Change::RemoveAgents(among).with_author(run_as),
        Change::Security(SecurityChange::Reconfigure(reconfigure)),
        Change::Security(SecurityChange::SetStrictPermissions(true)),
    ];
    of_security.map(Change::Security).into_iter().chain(later).collect()
}
