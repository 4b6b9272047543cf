//! Permissions of a caller.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::base::{Action, FeatureLevel, QuotaRefusal, Refusal, Shared, ShortText, UserName};
use crate::security::{
    ApiKey, ApiKeyLabel, Mode, PerAction, PolicyCoverage, Resource, RolePermissions, Scope, User, WorkBudget,
};

/// Permissions of a caller: its policies in order, and the default for everything that they do not mention.
#[derive(Clone, Debug, Default)]
pub struct Permissions(Option<Caller>);

#[derive(Clone, Debug)]
struct Caller {
    user: UserName,
    speaks_as_reserved: bool,
    roles: Arc<RolePermissions>,
    /// Limits the permissions of the roles.
    api_key: Option<Shared<ApiKey>>,
    /// Permissions of the user when the API key was created.
    ceiling: Option<Arc<RolePermissions>>,
    /// Scopes of the grants of the API key.
    granted: Option<Arc<PerAction<Option<Scope>>>>,
}

/// Resources that policies mention for one action, and whether each one is allowed.
type Effects<'a> = BTreeMap<&'a str, bool>;

impl Permissions {
    /// Returns the permissions of the cluster itself. Changes without a user need no permission. This is the default.
    pub(crate) const fn of_the_cluster() -> Self {
        Self(None)
    }

    /// Returns the permissions of a user, or those of a `run_as` login through this user.
    pub(super) fn new(user: &User, run_as: bool, roles: Arc<RolePermissions>) -> Self {
        let speaks_as_reserved = user.id.is_reserved() && !run_as;
        Self(Some(Caller {
            user: user.name.clone(),
            speaks_as_reserved,
            roles,
            api_key: None,
            ceiling: None,
            granted: None,
        }))
    }

    /// Returns the part of these permissions that an API key of the user has.
    pub(super) fn limited_to(self, key: Shared<ApiKey>, ceiling: Option<RolePermissions>) -> Self {
        let (api_key, ceiling, granted) = (Some(key), ceiling.map(Arc::new), Some(Arc::new(PerAction::new())));
        Self(self.0.map(|caller| Caller { speaks_as_reserved: false, api_key, ceiling, granted, ..caller }))
    }

    /// Returns the API key of the caller. What a user may do with its own objects, its key may not.
    pub fn api_key(&self) -> Option<&ApiKey> {
        self.0.as_ref()?.api_key.as_deref()
    }

    /// Returns id and name of [`Permissions::api_key`].
    pub(crate) fn api_key_label(&self) -> Option<ApiKeyLabel> {
        self.api_key().map(|key| key.label.clone())
    }

    /// Returns the user, or `None` for the cluster itself.
    pub fn user(&self) -> Option<&UserName> {
        self.0.as_ref().map(|caller| &caller.user)
    }

    /// Returns whether the caller is a reserved user or the cluster itself. A `run_as` login through a reserved user is
    /// neither, and nor is an API key.
    pub(crate) fn is_reserved(&self) -> bool {
        self.0.as_ref().is_none_or(|caller| caller.speaks_as_reserved)
    }

    /// Returns whether the caller is the cluster itself, or an administrator without restrictions by later roles. An
    /// API key is none.
    pub fn is_administrator(&self) -> bool {
        self.0.as_ref().is_none_or(|caller| caller.roles.is_administrator && caller.api_key.is_none())
    }

    /// Returns whether the caller has no permission at all, like a user without roles. Returns `false` in doubt.
    pub fn allows_nothing(&self) -> bool {
        self.layers()
            .any(|roles| roles.mode == Mode::White && !roles.policies.iter().any(|policy| policy.body.allows()))
    }

    /// Returns whether the caller's roles have all these permissions. Administrators have all permissions, including
    /// unknown ones. For an API key, see [`PolicyCoverage::is_within`] too.
    pub(crate) fn contain(&self, permissions: &PolicyCoverage<'_>, level: FeatureLevel, budget: &WorkBudget) -> bool {
        self.layers().all(|roles| {
            let policies = roles.policies.iter().map(|policy| &policy.body);
            roles.is_administrator || PolicyCoverage::new(roles.mode, policies).contain(permissions, level, budget)
        })
    }

    /// Returns the resources on which the caller may perform the action.
    pub fn scope(&self, action: Action) -> Scope {
        let Some(caller) = &self.0 else { return Scope::everything(action) };
        caller.roles.scope(action).limited_to(self.key_scope(action))
    }

    fn key_scope(&self, action: Action) -> Option<Scope> {
        let granted = self.granted(action);
        match self.ceiling() {
            Some(ceiling) => Some(ceiling.scope(action).limited_to(granted)),
            None => granted,
        }
    }

    fn granted(&self, action: Action) -> Option<Scope> {
        self.0.as_ref()?.granted.as_ref()?.get(action, || self.api_key()?.grants.scope(action))
    }

    /// Returns the size of the policies that [`Permissions::check_size`] accepts.
    pub(crate) fn size(&self) -> usize {
        self.layers().filter_map(|roles| roles.size).sum()
    }

    /// Checks that the policies are small enough to be evaluated while other writes wait.
    pub(crate) fn check_size(&self, level: FeatureLevel) -> Result<(), Refusal> {
        let fits = level < FeatureLevel::V0_4 || self.layers().all(|roles| roles.size.is_some());
        if fits { Ok(()) } else { Err(Refusal::Quota(QuotaRefusal::Policies)) }
    }

    /// Checks that the caller may perform an action on a resource.
    ///
    /// # Errors
    ///
    /// If the permission is missing.
    pub fn authorize(&self, action: Action, resource: Resource<'_>) -> Result<(), Refusal> {
        let is_allowed = self.layers().all(|roles| roles.allows(action, resource))
            && self.granted(action).is_none_or(|scope| scope.allows(resource));
        if is_allowed { Ok(()) } else { Err(Refusal::Denied(action)) }
    }

    /// Returns all actions and resources that the policies mention, and whether they are allowed. The last statement
    /// about a resource counts. A statement about all resources of a kind replaces all earlier statements about that
    /// kind. For an API key, allowed resources are narrowed to those that it names, and that its ceiling allows.
    pub fn effective_policies(&self) -> BTreeMap<&str, BTreeMap<&str, bool>> {
        let Some(caller) = &self.0 else { return BTreeMap::new() };
        let mut actions = effects_by_action(&caller.roles);
        if let Some(ceiling) = self.ceiling() {
            let mut former = effects_by_action(ceiling);
            for (action, resources) in &mut actions {
                let former = former.remove(action).unwrap_or_default();
                *resources = intersect([(caller.roles.mode, resources), (ceiling.mode, &former)]);
            }
        }
        if let Some(key) = self.api_key() {
            actions.retain(|action, resources| {
                if let Some(granted) = key.grants.resources(action) {
                    narrow(resources, &granted);
                }
                resources.values().any(|allows| *allows)
            });
        }
        actions
    }

    /// Returns the number of pairs of an action and a resource in the policies, including those that later policies
    /// replace.
    pub fn policy_pairs(&self) -> usize {
        self.layers().fold(0, |sum, roles| sum.saturating_add(roles.pairs))
    }

    fn ceiling(&self) -> Option<&RolePermissions> {
        self.0.as_ref()?.ceiling.as_deref()
    }

    /// Returns the permissions of the roles, and the ceiling of an API key. Each of them must allow an action.
    fn layers(&self) -> impl Iterator<Item = &RolePermissions> {
        self.0.iter().map(|caller| &*caller.roles).chain(self.ceiling())
    }
}

fn effects_by_action(roles: &RolePermissions) -> BTreeMap<&str, Effects<'_>> {
    let mut actions: BTreeMap<&str, Effects<'_>> = BTreeMap::new();
    for policy in &roles.policies {
        for action in &policy.body.actions {
            let resources = actions.entry(action.as_str()).or_default();
            for resource in &policy.body.resources {
                set_effect(resources, resource.as_str(), policy.body.allows());
            }
        }
    }
    actions
}

/// Returns the resources that one side denies, and those that both allow, as far as their texts show it.
fn intersect<'a>(sides: [(Mode, &Effects<'a>); 2]) -> Effects<'a> {
    let is_allowed = |resource: &str| {
        let of_kind = format!("{}:*", resource.rsplit_once(':').map_or(resource, |(kind, _)| kind));
        let widest = if of_kind == "agent:group:*" { "agent:id:*" } else { &of_kind };
        sides.iter().all(|(mode, effects)| {
            let effect = [resource, &of_kind, widest].into_iter().find_map(|text| effects.get(text).copied());
            effect.unwrap_or(*mode == Mode::Black)
        })
    };
    let all = sides.iter().flat_map(|(_, effects)| effects.iter()).map(|(resource, allows)| (*resource, *allows));
    all.filter(|(resource, allows)| !allows || is_allowed(resource)).collect()
}

/// Replaces the allowed resources by those of them that are granted, as far as their texts show it.
fn narrow<'a>(resources: &mut BTreeMap<&'a str, bool>, granted: &[&'a ShortText]) {
    let includes = |wide: &str, part: &str| {
        wide == part
            || wide.strip_suffix('*').is_some_and(|kind| part.starts_with(kind))
            || (wide == "agent:id:*" && part.starts_with("agent:group:"))
    };
    let granted = || granted.iter().copied().map(ShortText::as_str);
    let is_allowed = |part: &&str| resources.iter().any(|(wide, allows)| *allows && includes(wide, part));
    let narrower: Vec<&str> = granted().filter(is_allowed).collect();
    resources.retain(|part, allows| !*allows || granted().any(|wide| includes(wide, part)));
    narrower.into_iter().for_each(|part| _ = resources.entry(part).or_insert(true));
}

fn set_effect<'a>(resources: &mut BTreeMap<&'a str, bool>, resource: &'a str, allows: bool) {
    if let Some(kind) = resource.strip_suffix('*').filter(|kind| kind.ends_with(':')) {
        remove_with_prefix(resources, kind);
        if kind == "agent:id:" {
            remove_with_prefix(resources, "agent:group:");
        }
    }
    resources.insert(resource, allows);
}

/// Removes the statements that start with this text. Each statement is removed once at most, so the total cost is
/// linear.
fn remove_with_prefix<'a>(resources: &mut BTreeMap<&'a str, bool>, prefix: &'a str) {
    while let Some((earlier, _)) = resources.range(prefix..).next()
        && earlier.starts_with(prefix)
    {
        let earlier = *earlier;
        resources.remove(earlier);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{LogIndex, PolicyId, ShortText, UserId};
    use crate::security::{Policy, PolicyBody, UserAccess};

    /// Returns the permissions of a user with these policies. Each has an effect and resources, and its action is
    /// `agent:read`.
    fn permissions(resources: &[(&str, Vec<String>)]) -> Permissions {
        let (name, revision) = ("one".parse().expect("a name"), LogIndex::default());
        let policy = |(id, (effect, resources)): (u64, &(&str, Vec<String>))| {
            let resources = resources.iter().map(|text| ShortText::truncated(text)).collect();
            let (actions, effect) = (vec![ShortText::truncated("agent:read")], ShortText::truncated(effect));
            let body = PolicyBody { actions, resources, effect };
            Shared::new(Policy { id: PolicyId::new(id), name: Clone::clone(&name), body, revision })
        };
        let user = User {
            id: UserId::new(100),
            name: "user".parse().expect("a user name"),
            password_hash: ShortText::truncated(""),
            revoked_at: None,
            revision,
            access: UserAccess { roles: vec![], allow_run_as: false },
            password_imported_at: None,
            sso_subject: None,
        };
        let roles = RolePermissions::new(Mode::White, (100..).zip(resources).map(policy).collect(), false);
        Permissions::new(&user, false, Arc::new(roles))
    }

    #[test]
    fn last_policy_wins_and_a_wildcard_replaces_earlier_ones() {
        let texts = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
        let before = texts(&["agent:id:001", "agent:group:web", "agent:idx:1", "node:id:one"]);
        let permissions =
            permissions(&[("allow", before), ("deny", texts(&["agent:id:*", "agent:id:002", "agent:group:*"]))]);
        let expected = [
            ("agent:group:*", false),
            ("agent:id:*", false),
            ("agent:id:002", false),
            ("agent:idx:1", true),
            ("node:id:one", true),
        ];
        assert_eq!(permissions.effective_policies()["agent:read"], BTreeMap::from(expected));
        assert_eq!(permissions.policy_pairs(), 7);
    }

    #[test]
    fn permission_summary_lists_all_resources() {
        let name = |number: u32| format!("agent:id:{number:0>900}");
        let resources = (0..20).map(|policy| ("allow", (0..1_024).map(|n| name(policy * 1_024 + n)).collect()));
        let permissions = permissions(&resources.collect::<Vec<_>>());
        assert_eq!(permissions.effective_policies()["agent:read"].len(), 20 * 1_024);
    }
}
