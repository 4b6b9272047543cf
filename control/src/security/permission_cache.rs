//! Cache for the permissions of lists of roles.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, RwLock};

use imbl::OrdMap;

use crate::base::{PolicyId, RoleId, Shared};
use crate::security::{Mode, Policy, Role, RolePermissions};

/// Largest number of lists of roles. Above it, the cache starts empty.
const LIMIT: usize = 256;

/// The same for the sizes and links of their policies together. It limits the memory of the scopes.
const SIZE_LIMIT: usize = 1_000_000;

/// Everything that the permissions of a list of roles depend on.
#[derive(Clone, Copy)]
pub(super) struct Sources<'a> {
    pub(super) mode: Mode,
    pub(super) enforces_manager_denials: bool,
    pub(super) roles: &'a OrdMap<RoleId, Role>,
    pub(super) policies: &'a OrdMap<PolicyId, Shared<Policy>>,
}

/// Permissions that requests and entries have used. All versions of the state share the cache, and it is not part of them.
///
/// No change has to clear it. It keeps a version of the maps that its contents come from, so a changed map is never the
/// same in memory.
#[derive(Clone, Default)]
pub(super) struct PermissionCache(Arc<RwLock<Contents>>);

#[derive(Default)]
struct Contents {
    mode: Mode,
    enforces_manager_denials: bool,
    roles: OrdMap<RoleId, Role>,
    policies: OrdMap<PolicyId, Shared<Policy>>,
    by_roles: BTreeMap<Vec<RoleId>, Arc<RolePermissions>>,
    size: usize,
}

impl PermissionCache {
    /// Returns the permissions of a list of roles. If they are not stored for these sources, it calls `collect`.
    pub(super) fn get(
        &self,
        sources: Sources<'_>,
        roles: &[RoleId],
        collect: impl FnOnce() -> RolePermissions,
    ) -> Arc<RolePermissions> {
        let contents = self.0.read().expect("no code panics while it holds this lock");
        if let Some(stored) = contents.by_roles.get(roles).filter(|_| contents.is_of(sources)) {
            return Arc::clone(stored);
        }
        drop(contents);
        let permissions = Arc::new(collect());
        let size = permissions.size.unwrap_or(0) + permissions.policies.len();
        let mut contents = self.0.write().expect("no code panics while it holds this lock");
        if !contents.is_of(sources) || contents.by_roles.len() >= LIMIT || contents.size + size > SIZE_LIMIT {
            let Sources { mode, enforces_manager_denials, roles, policies } = sources;
            *contents = Contents {
                mode,
                enforces_manager_denials,
                roles: roles.clone(),
                policies: policies.clone(),
                ..Contents::default()
            };
        }
        contents.size += size;
        contents.by_roles.insert(roles.to_vec(), Arc::clone(&permissions));
        permissions
    }
}

impl Contents {
    fn is_of(&self, sources: Sources<'_>) -> bool {
        (self.mode, self.enforces_manager_denials) == (sources.mode, sources.enforces_manager_denials)
            && self.roles.ptr_eq(sources.roles)
            && self.policies.ptr_eq(sources.policies)
    }
}

impl fmt::Debug for PermissionCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PermissionCache")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Action;
    use crate::security::{Resource, Security};

    #[test]
    fn permissions_are_collected_once_for_all_versions() {
        let security = Security::default();
        let [one, other] = [&security, &security.clone()].map(|security| security.of_roles(&[RoleId::ADMINISTRATOR]));
        assert!(Arc::ptr_eq(&one, &other));
    }

    #[test]
    fn each_version_of_the_state_gets_its_own_permissions() {
        let allows = |security: &Security| {
            security.of_roles(&[RoleId::ADMINISTRATOR]).scope(Action::AgentCreate).allows(Resource::Nothing)
        };
        let mut security = Security::default();
        let first = security.clone();
        assert!(allows(&security));
        security.roles.get_mut(&RoleId::ADMINISTRATOR).expect("a reserved role").policies.clear();
        assert!(!allows(&security));
        security.head.mode = Mode::Black;
        assert!(allows(&security));

        let mut without_policies = first.clone();
        assert!(allows(&without_policies));
        without_policies.policies.clear();
        assert!(!allows(&without_policies));
        assert!(allows(&first));
    }
}
