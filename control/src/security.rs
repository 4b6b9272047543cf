//! Users, roles, policies and rules, and the permissions that follow from them (`docs/internals/wazuh-api.md`, section 1.14).

mod api_key;
pub(crate) mod apply;
mod author;
mod change;
mod coverage;
mod defaults;
mod import;
mod key_ceiling;
mod key_grants;
mod login;
mod outcome;
mod per_action;
mod permission_cache;
mod permissions;
mod policy;
mod registrars;
mod resource;
mod role;
mod role_permissions;
mod scope;
mod statements;
mod user;
mod work_budget;

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use imbl::OrdMap;
use minicbor::{Decode, Encode};

use crate::base::{
    Action, LogIndex, Millis, PolicyId, Refusal, RoleId, RuleId, Shared, Timestamp, UserId, UserName, levels,
};

pub use api_key::{ApiKey, ApiKeyChange, ApiKeyHash, ApiKeyId, ApiKeyLabel, NewApiKey, NotAnApiKeyId};
pub use author::Author;
pub use change::{Configure, Reconfigure, Rehash, SecurityChange};
use coverage::PolicyCoverage;
pub use import::{ImportSecurity, ImportedPolicy, ImportedRole, ImportedRule, ImportedUser};
use key_ceiling::{KeyCeiling, KeyPolicies};
pub use key_grants::{KeyGrant, KeyGrants};
pub(crate) use login::EndedLogins;
pub use login::{EndLogin, EndedLogin, LoginId};
pub use outcome::{ObjectId, PerObject, RefusedObject, SecurityObject};
use per_action::PerAction;
use permission_cache::{PermissionCache, Sources};
pub use permissions::Permissions;
pub use policy::{Policy, PolicyBody};
pub(crate) use registrars::Registrars;
pub use resource::{FileKind, Resource};
use resource::{Pattern, ResourceKind, agent_called};
pub use role::{Role, Rule, RuleSource};
use role_permissions::RolePermissions;
pub use scope::Scope;
use statements::Statements;
pub use user::{SigningKey, User, UserAccess};
pub(crate) use work_budget::WorkBudget;

/// Permissions for actions and resources that no policy mentions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Mode {
    /// Everything else is denied.
    #[default]
    #[n(0)]
    White,
    /// Everything else is allowed.
    #[n(1)]
    Black,
}
levels! { enum Mode { FIRST: White, Black } }

impl Mode {
    /// Returns whether an action is allowed if no policy mentions it.
    fn allows(self, action: Action) -> bool {
        self == Self::Black && !action.is_own()
    }

    /// Returns the name in the Wazuh API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::White => "white",
            Self::Black => "black",
        }
    }
}

/// Users and their permissions.
#[derive(Clone, Debug)]
pub struct Security {
    pub(crate) head: SecurityHead,
    pub(crate) users: OrdMap<UserName, User>,
    pub(crate) roles: OrdMap<RoleId, Role>,
    pub(crate) policies: OrdMap<PolicyId, Shared<Policy>>,
    pub(crate) rules: OrdMap<RuleId, Rule>,
    pub(crate) api_keys: OrdMap<ApiKeyId, Shared<ApiKey>>,
    pub(crate) key_policies: KeyPolicies,
    cache: PermissionCache,
}

/// Security settings of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SecurityHead {
    /// See [`Security::mode`].
    #[n(0)]
    pub(crate) mode: Mode,
    /// See [`Security::token_lifetime`].
    #[n(1)]
    pub(crate) token_lifetime: Option<Millis>,
    /// Revocation time for the tokens of all users.
    #[n(2)]
    pub(crate) revoked_at: Option<Timestamp>,
    /// Revocation time for all tokens of `run_as` logins.
    #[n(3)]
    pub(crate) run_as_revoked_at: Option<Timestamp>,
    /// Highest ids so far, including removed objects. Ids are never reused.
    #[n(4)]
    pub(crate) last_user: UserId,
    #[n(5)]
    pub(crate) last_role: RoleId,
    #[n(6)]
    pub(crate) last_policy: PolicyId,
    #[n(7)]
    pub(crate) last_rule: RuleId,
    /// Upper limit for the issue times of tokens that belong to removed users.
    #[n(8)]
    pub(crate) removed_until: Option<Timestamp>,
    /// See [`Security::has_strict_permissions`]. `None` means no. Clusters below
    /// [`FeatureLevel::SECURITY_HARDENING`](crate::FeatureLevel::SECURITY_HARDENING) have `None`.
    #[n(10)]
    pub(crate) strict_permissions: Option<bool>,
    /// Whether a denial of `manager:NAME` also denies `cluster:NAME`. Clusters below
    /// [`FeatureLevel::V0_8`](crate::FeatureLevel::V0_8) have `None`.
    #[n(11)]
    pub(crate) enforces_manager_denials: Option<bool>,
    /// The log that has made these users. Clusters below [`FeatureLevel::V0_8`](crate::FeatureLevel::V0_8) have `None`.
    #[n(12)]
    pub(crate) log_mark: Option<LogMark>,
}

/// The entry that has raised a log to [`FeatureLevel::V0_8`](crate::FeatureLevel::V0_8). It distinguishes this log, and those
/// that restores have started from it, from the log of a cluster which has started empty with the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LogMark {
    #[n(0)]
    pub(crate) index: LogIndex,
    #[n(1)]
    pub(crate) at: Timestamp,
}

impl Default for SecurityHead {
    fn default() -> Self {
        Self {
            mode: Mode::default(),
            token_lifetime: None,
            revoked_at: None,
            run_as_revoked_at: None,
            last_user: UserId::LAST_RESERVED,
            last_role: RoleId::LAST_RESERVED,
            last_policy: PolicyId::LAST_RESERVED,
            last_rule: RuleId::LAST_RESERVED,
            removed_until: None,
            strict_permissions: None,
            enforces_manager_denials: None,
            log_mark: None,
        }
    }
}

/// Initial content of every cluster: the reserved roles, policies and rules, without users.
impl Default for Security {
    fn default() -> Self {
        static INITIAL: LazyLock<Security> = LazyLock::new(defaults::initial);
        Self { cache: PermissionCache::default(), ..INITIAL.clone() }
    }
}

impl Security {
    /// Returns a value with this head and no objects. The caller adds them from records.
    pub(crate) fn empty(head: SecurityHead) -> Self {
        Self {
            head,
            users: OrdMap::new(),
            roles: OrdMap::new(),
            policies: OrdMap::new(),
            rules: OrdMap::new(),
            api_keys: OrdMap::new(),
            key_policies: KeyPolicies::default(),
            cache: PermissionCache::default(),
        }
    }

    /// Returns whether actions are allowed that no policy mentions.
    pub fn mode(&self) -> Mode {
        self.head.mode
    }

    /// Returns the lifetime of tokens. `None` means the value in the configuration of the nodes.
    pub fn token_lifetime(&self) -> Option<Millis> {
        self.head.token_lifetime
    }

    /// Returns whether permissions are strict. Callers then need [`Action::AgentExport`] to
    /// read the keys of agents.
    /// They can change only those users, roles, policies and rules that have no more permissions than they do. So the
    /// permissions to read agents or to change users give no further permissions.
    pub fn has_strict_permissions(&self) -> bool {
        self.head.strict_permissions == Some(true)
    }

    /// Returns the users by name.
    pub fn users(&self) -> impl Iterator<Item = &User> {
        self.users.values()
    }

    /// Returns a user.
    pub fn user(&self, name: &UserName) -> Option<&User> {
        self.users.get(name)
    }

    /// Returns the user with this id. It searches all users: there are few, and few requests use the id.
    pub fn user_with_id(&self, id: UserId) -> Option<&User> {
        self.users.values().find(|user| user.id == id)
    }

    /// Returns the roles by id.
    pub fn roles(&self) -> impl Iterator<Item = &Role> {
        self.roles.values()
    }

    /// Returns a role.
    pub fn role(&self, id: RoleId) -> Option<&Role> {
        self.roles.get(&id)
    }

    /// Returns the policies by id.
    pub fn policies(&self) -> impl Iterator<Item = &Policy> {
        self.policies.values().map(|policy| &**policy)
    }

    /// Returns a policy.
    pub fn policy(&self, id: PolicyId) -> Option<&Policy> {
        self.policies.get(&id).map(|policy| &**policy)
    }

    /// Returns the rules by id.
    pub fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.rules.values()
    }

    /// Returns a rule.
    pub fn rule(&self, id: RuleId) -> Option<&Rule> {
        self.rules.get(&id)
    }

    /// Returns the number of links from users to roles, and from roles to policies and rules.
    pub(crate) fn links(&self) -> usize {
        let of_users = self.users().map(|user| user.access.roles.len());
        of_users.chain(self.roles().map(|role| role.policies.len() + role.rules.len())).sum()
    }

    /// Returns the rules that give a role both to single sign-on and to the `run_as` logins of a local user, by id. The
    /// caller checks that single sign-on is configured.
    pub fn rules_of_both_sources(&self) -> impl Iterator<Item = &Rule> {
        let has_run_as = self.users().any(|user| user.access.allow_run_as && user.sso_subject.is_none());
        self.linked_rules(RuleSource::Sso).filter(move |rule| has_run_as && rule.applies_to(RuleSource::RunAs))
    }

    /// Returns the rules that can give a role to logins of this kind, by id.
    pub fn linked_rules(&self, source: RuleSource) -> impl Iterator<Item = &Rule> {
        let linked: BTreeSet<_> = self.roles().flat_map(|role| &role.rules).collect();
        self.rules().filter(move |rule| linked.contains(&rule.id) && rule.applies_to(source))
    }

    /// Returns the present permissions of the token's user, or of the API key. It does not check the expiry.
    ///
    /// # Errors
    ///
    /// [`Refusal::InvalidToken`] if the token is revoked or its user does not exist.
    pub fn permissions_of(&self, author: &Author) -> Result<Permissions, Refusal> {
        if let Some(key) = &author.api_key {
            return self.permissions_of_key(key.id); // a revocation removes the key
        }
        let user = self.users.get(&author.user).ok_or(Refusal::InvalidToken)?;
        let is_revoked = |revoked: Timestamp| author.token_issued_at.as_secs() <= revoked.as_secs();
        if self.last_revocation(user, author.run_as.as_deref()).is_some_and(is_revoked) {
            return Err(Refusal::InvalidToken);
        }
        self.permissions_with(&author.user, author.run_as.as_deref())
    }

    /// Returns the permissions that a user has with its own roles, or with those of a `run_as` login.
    pub(crate) fn permissions_with(&self, user: &UserName, run_as: Option<&[RoleId]>) -> Result<Permissions, Refusal> {
        let user = self.users.get(user).ok_or(Refusal::InvalidToken)?;
        let roles = user.access.roles_of_login(run_as).ok_or(Refusal::InvalidToken)?;
        if !roles.iter().all(|role| self.roles.contains_key(role)) {
            return Err(Refusal::InvalidToken);
        }
        Ok(Permissions::new(user, run_as.is_some(), self.of_roles(roles)))
    }

    fn of_roles(&self, roles: &[RoleId]) -> Arc<RolePermissions> {
        let (mode, enforces_manager_denials) = (self.head.mode, self.head.enforces_manager_denials == Some(true));
        let sources = Sources { mode, enforces_manager_denials, roles: &self.roles, policies: &self.policies };
        self.cache.get(sources, roles, || {
            let permissions =
                RolePermissions::new(mode, self.policies_of(roles).cloned().collect(), self.are_administrators(roles));
            if enforces_manager_denials { permissions.with_manager_denials() } else { permissions }
        })
    }

    /// Returns the policies of these roles, in order.
    pub(crate) fn policies_of(&self, roles: &[RoleId]) -> impl Iterator<Item = &Shared<Policy>> {
        let linked = roles.iter().filter_map(|role| self.roles.get(role)).flat_map(|role| &role.policies);
        let later = roles.contains(&RoleId::ADMINISTRATOR).then(defaults::of_administrators);
        linked.filter_map(|policy| self.policies.get(policy)).chain(later)
    }

    /// Returns whether the roles include the administrator role, and no later policy denies anything.
    fn are_administrators(&self, roles: &[RoleId]) -> bool {
        let place = roles.iter().rposition(|role| *role == RoleId::ADMINISTRATOR);
        place.is_some_and(|place| self.policies_of(&roles[place..]).all(|policy| policy.body.allows()))
    }

    /// Returns the earliest issue time, in seconds since the Unix epoch, of a token that is not revoked. `run_as`
    /// contains the roles of a `run_as` login.
    ///
    /// A new token must contain exactly this time, whatever the clock of the issuing node says. Then every later
    /// revocation applies to it.
    pub fn first_second(&self, user: &User, run_as: Option<&[RoleId]>, clock: Timestamp) -> u64 {
        let revoked = self.last_revocation(user, run_as);
        revoked.map_or(clock.as_secs(), |revoked| clock.as_secs().max(revoked.as_secs() + 1))
    }

    /// Returns the time of the last revocation for this user, or for a `run_as` login with these roles. Tokens that
    /// were issued up to this time are revoked. Issue times are whole seconds, so a token from the second of the
    /// revocation is revoked too.
    pub fn last_revocation(&self, user: &User, run_as: Option<&[RoleId]>) -> Option<Timestamp> {
        let of_role = |role: &RoleId| self.roles.get(role).and_then(|role| role.revoked_at);
        let of_roles = user.access.roles.iter().chain(run_as.into_iter().flatten()).filter_map(of_role).max();
        let of_run_as = run_as.and(self.head.run_as_revoked_at);
        [self.head.revoked_at, user.revoked_at, of_roles, of_run_as].into_iter().flatten().max()
    }
}
