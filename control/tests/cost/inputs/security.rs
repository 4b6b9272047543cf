//! Inputs for users, roles, policies, rules and API keys.

use std::ops::Range;

use muster_control::{
    ApiKeyChange, ApiKeyHash, ApiKeyId, ApiKeyLabel, Author, Change, EndLogin, EnrollmentTokenChange, ImportSecurity,
    ImportedPolicy, ImportedRole, ImportedRule, ImportedUser, KeyGrant, KeyGrants, LoginId, NewApiKey, ObjectName,
    PolicyBody, PolicyId, RoleId, RuleId, RuleText, SecurityChange, UserAccess, UserId, UserName,
};

use super::agents;
use super::fleet::{AGENTS, DAY, EMPTY_GROUP, Fleet, GROUPS, group, long, parse, text};

/// Id of the first user, role, policy and rule of [`objects`].
const FIRST: u64 = 1_000;

pub(super) const USER: UserId = UserId::new(FIRST);
pub(super) const ROLE: RoleId = RoleId::new(FIRST);
pub(super) const POLICY: PolicyId = PolicyId::new(FIRST);
pub(super) const RULE: RuleId = RuleId::new(FIRST);

/// Number that no object of [`Fleet::with_objects`] has.
pub(super) const NEW: usize = 10_000;

pub(super) fn name(number: usize) -> ObjectName {
    long(64, number)
}

pub(super) fn user(number: usize) -> UserName {
    long(64, number)
}

pub(super) fn policy(number: usize) -> PolicyBody {
    let resources = vec![parse(format!("agent:group:{}", group(number)))];
    PolicyBody { actions: vec![parse("agent:read")], resources, effect: parse("allow") }
}

pub(super) fn rule(number: usize) -> RuleText {
    parse(format!(r#"{{"FIND": {{"name": "{}"}}}}"#, text(number)))
}

/// Returns the ids of the objects of one kind, except the first.
pub(super) fn others<T>(fleet: &Fleet, id: fn(u64) -> T) -> Vec<T> {
    (FIRST + 1..).take(fleet.part(fleet.shape.objects - 1)).map(id).collect()
}

/// Returns users that each have a role with a policy and a rule.
pub(super) fn objects(numbers: Range<usize>) -> ImportSecurity {
    let mut import = ImportSecurity {
        users: Vec::new(),
        roles: Vec::new(),
        policies: Vec::new(),
        rules: Vec::new(),
        skip_conflicts: false,
        reserved_passwords: false,
    };
    for number in numbers {
        let id = FIRST + number as u64;
        let (policies, rules) = (vec![PolicyId::new(id)], vec![RuleId::new(id)]);
        let access = UserAccess { roles: vec![RoleId::new(id)], allow_run_as: false };
        import.policies.push(ImportedPolicy { id: PolicyId::new(id), name: name(number), body: policy(number) });
        import.rules.push(ImportedRule { id: RuleId::new(id), name: name(number), body: rule(number) });
        import.roles.push(ImportedRole { id: RoleId::new(id), name: name(number), policies, rules });
        import.users.push(ImportedUser { id: UserId::new(id), name: user(number), password_hash: text(0), access });
    }
    import
}

/// Returns only the rules of [`objects`]. They grant nothing, so any author may import them.
pub(super) fn rules(numbers: Range<usize>) -> ImportSecurity {
    ImportSecurity { rules: objects(numbers).rules, ..objects(0..0) }
}

/// Returns the change that creates the author of [`Fleet::restricted`].
pub(super) fn restricted_user() -> Change {
    let actions = ["agent:read", "agent:restart", "agent:delete", "agent:modify_group", "group:update_config"];
    let resources = ["agent:group:secret", "group:id:secret"].map(parse).to_vec();
    let body = PolicyBody { actions: actions.map(parse).to_vec(), resources, effect: parse("deny") };
    let (policy, role, name) = (PolicyId::new(100), RoleId::new(100), "restricted");
    let access = UserAccess { roles: vec![RoleId::ADMINISTRATOR, role], allow_run_as: false };
    Change::Security(SecurityChange::Import(ImportSecurity {
        policies: vec![ImportedPolicy { id: policy, name: parse(name), body }],
        roles: vec![ImportedRole { id: role, name: parse(name), policies: vec![policy], rules: Vec::new() }],
        users: vec![ImportedUser { id: UserId::new(100), name: parse(name), password_hash: text(0), access }],
        ..objects(0..0)
    }))
}

pub(super) fn end_login(number: u64) -> Change {
    Change::EndLogin(EndLogin { user: user(0), login: LoginId::new(number), token_lifetime: DAY })
}

fn new_key(number: usize, grants: Vec<KeyGrant>) -> NewApiKey {
    let label = ApiKeyLabel { id: ApiKeyId::new(number as u64), name: name(number) };
    NewApiKey { label, hash: ApiKeyHash::of(&[1; 32]), grants: KeyGrants(grants), lifetime: DAY }
}

pub(super) fn create_key(number: usize) -> ApiKeyChange {
    ApiKeyChange::Create(new_key(number, vec![KeyGrant { actions: vec![parse("*:*")], resources: Vec::new() }; 16]))
}

impl Fleet {
    /// Adds [`Shape::objects`](super::Shape::objects) users, roles, policies and rules.
    pub(super) fn with_objects(&mut self) -> &mut Self {
        self.prepare("objects", |fleet| {
            for first in (0..fleet.shape.objects).step_by(100) {
                let end = fleet.shape.objects.min(first + 100);
                fleet.apply(Change::Security(SecurityChange::Import(objects(first..end))));
            }
        })
    }

    /// Adds these objects, and returns the change. Unless it adds such links, the first user and the first role are linked
    /// to all objects.
    pub(super) fn secure(&mut self, change: SecurityChange) -> Change {
        match change {
            SecurityChange::LinkRoles(..) | SecurityChange::LinkPolicies(..) | SecurityChange::LinkRules(..) => {
                self.with_objects()
            }
            SecurityChange::AddSsoUser(..) | SecurityChange::Rehash(_) => self.with_links().without_user(),
            _ => self.with_links(),
        };
        Change::Security(change)
    }

    fn with_links(&mut self) -> &mut Self {
        self.prepare("links", |fleet| {
            fleet.with_objects();
            fleet.apply(Change::Security(SecurityChange::LinkRoles(USER, others(fleet, RoleId::new), None)));
            fleet.apply(Change::Security(SecurityChange::LinkPolicies(ROLE, others(fleet, PolicyId::new), None)));
            fleet.apply(Change::Security(SecurityChange::LinkRules(ROLE, others(fleet, RuleId::new))));
        })
    }

    /// Adds nearly the largest number of links, and enrollment tokens whose authors have different lists of most roles.
    pub(super) fn with_most_links(&mut self) -> &mut Self {
        self.prepare("most links", |fleet| {
            fleet.with_objects();
            let (roles, policies) = (others(fleet, RoleId::new), others(fleet, PolicyId::new));
            let user = fleet.user.take(); // it would replace the authors
            for number in 0..fleet.part(fleet.sized(1_000)) {
                let mut run_as = [&[RoleId::ADMINISTRATOR], &roles[number / roles.len()..]].concat();
                run_as[1..].rotate_left(number % (roles.len() - 2));
                let create = Change::EnrollmentToken(EnrollmentTokenChange::Create(agents::token(number as u128)));
                fleet.apply(create.with_author(Author { run_as: Some(run_as), ..fleet.author("wazuh") }));
            }
            fleet.user = user;
            for role in roles.iter().take((fleet.sized(249_000) - 3 * fleet.shape.objects) / policies.len()) {
                fleet.apply(Change::Security(SecurityChange::LinkPolicies(*role, policies.clone(), Some(0))));
            }
        })
    }

    /// Works like [`Fleet::restricted`], with further policies. They name the members of all groups, the largest number
    /// of combinations, and `count` resources of a kind.
    fn with_policies(&mut self, actions: &[&str], kind: &str, count: usize) -> &mut Self {
        let members = |number| format!("agent:group:{}", group(number));
        let combinations =
            (0..self.sized(256)).map(|number| format!("{}&{}", members(0), members(EMPTY_GROUP - number)));
        let named = (100..).take(count * self.shape.agents / AGENTS).map(|number| format!("{kind}:{number}"));
        let resources: Vec<_> = (0..GROUPS).map(members).chain(combinations).chain(named).map(parse).collect();
        let mut ids = Vec::new();
        for (number, resources) in resources.chunks(PolicyBody::LIMIT).enumerate() {
            let body =
                PolicyBody { actions: actions.iter().map(parse).collect(), resources: resources.to_vec(), ..policy(0) };
            self.apply(Change::Security(SecurityChange::CreatePolicy(name(number), body)));
            ids.push(PolicyId::new(101 + number as u64));
        }
        self.apply(Change::Security(SecurityChange::LinkPolicies(RoleId::new(100), ids, None)));
        self.restricted()
    }

    /// Selects an author with nearly the largest policies for restarts.
    pub(super) fn with_agent_policies(&mut self) -> &mut Self {
        self.with_policies(&["agent:read", "agent:restart"], "agent:id", 245_000)
    }

    /// The same for the configuration of groups.
    pub(super) fn with_group_policies(&mut self) -> &mut Self {
        self.with_policies(&["group:update_config"], "group:id", 495_000)
    }

    /// Returns an API key for restarts. Its grants, its ceiling and its owner each need a check of all memberships.
    pub(super) fn key_with_policies(&mut self) -> Author {
        let members = (0..15).map(|number| format!("agent:group:{}", group(number)));
        let resources = members.map(parse).chain([parse("group:id:*")]).collect();
        let key = new_key(0, vec![KeyGrant { actions: vec![parse("*:*")], resources }]);
        let api_key = Some(key.label.clone());
        self.with_policies(&["agent:read", "agent:restart"], "agent:id", 40_000);
        self.apply(Change::ApiKey(ApiKeyChange::Create(key)));
        Author { api_key, ..self.without_user().author("restricted") }
    }

    pub(super) fn with_keys(&mut self, change: ApiKeyChange) -> Change {
        self.with_objects();
        (1..50).for_each(|number| _ = self.apply(Change::ApiKey(create_key(number))));
        Change::ApiKey(change)
    }
}
