//! What the owner of an API key could do when the key was created.
//!
//! Roles and policies change later, so a key refers to versions of policies. The state has each version once, for as
//! long as a key refers to it.

use std::collections::BTreeMap;

use imbl::OrdMap;
use minicbor::{Decode, Encode};

use crate::base::{ApiKeyRefusal, LogIndex, PolicyId, Shared, encoded_len};
use crate::security::{ApiKey, Mode, Policy, RolePermissions, Security, User};

/// Largest number of policies in the ceiling of a new key. The message of the refusal repeats both limits.
const MAX_POLICIES: usize = 500;

/// Largest size of these policies, in bytes.
const MAX_BYTES: usize = 1 << 20;

/// Size of all stored versions from which no new key adds one, in bytes.
const MAX_STORED_BYTES: usize = 256 << 20;

/// Id and revision of a policy.
pub(super) type PolicyVersion = (PolicyId, LogIndex);

/// Permissions that an API key never exceeds.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KeyCeiling {
    #[n(0)]
    pub(super) mode: Mode,
    /// Policies in order.
    #[n(1)]
    policies: Vec<PolicyVersion>,
}

/// The versions of policies that ceilings refer to, each with the number of its keys.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyPolicies {
    versions: OrdMap<PolicyVersion, (Shared<Policy>, usize)>,
    bytes: usize,
}

impl KeyPolicies {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Shared<Policy>> {
        self.versions.values().map(|(policy, _)| policy)
    }

    fn has(&self, policy: &Policy) -> bool {
        self.versions.contains_key(&(policy.id, policy.revision))
    }

    /// Stores a version, unless it is there. The caller then adds a key that refers to it.
    pub(crate) fn insert(&mut self, policy: Shared<Policy>) -> PolicyVersion {
        let version = (policy.id, policy.revision);
        if !self.has(&policy) {
            self.bytes += encoded_len(&policy);
            self.versions.insert(version, (policy, 0));
        }
        version
    }

    /// Counts the references of a new key.
    pub(super) fn hold(&mut self, key: &ApiKey) {
        for version in key.ceiling.iter().flat_map(|ceiling| &ceiling.policies) {
            if let Some((_, keys)) = self.versions.get_mut(version) {
                *keys += 1;
            }
        }
    }

    /// Removes the versions that only this key refers to.
    pub(super) fn release(&mut self, key: &ApiKey) {
        for version in key.ceiling.iter().flat_map(|ceiling| &ceiling.policies) {
            match self.versions.get_mut(version) {
                Some((_, keys)) if *keys > 1 => *keys -= 1,
                _ => self.bytes -= self.versions.remove(version).map_or(0, |(policy, _)| encoded_len(&policy)),
            }
        }
    }

    /// Returns the permissions of a ceiling, or `None` if a policy is missing.
    pub(super) fn permissions(&self, ceiling: &KeyCeiling) -> Option<RolePermissions> {
        Some(RolePermissions::new(ceiling.mode, self.of(ceiling)?, false))
    }

    /// Returns the policies of a ceiling in order, or `None` if one is missing.
    pub(super) fn of(&self, ceiling: &KeyCeiling) -> Option<Vec<Shared<Policy>>> {
        ceiling.policies.iter().map(|version| self.versions.get(version).map(|(policy, _)| policy.clone())).collect()
    }
}

impl Security {
    /// Returns the ceiling for a new key, which the caller must then add.
    pub(super) fn new_ceiling(&mut self, owner: &User) -> Result<Option<KeyCeiling>, ApiKeyRefusal> {
        let Some(policies) = self.limiting_policies(owner) else { return Ok(None) };
        let free = policies.iter().try_fold(MAX_BYTES, |free, policy| free.checked_sub(encoded_len(policy)));
        if policies.len() > MAX_POLICIES || free.is_none() {
            return Err(ApiKeyRefusal::TooManyPolicies);
        }
        if self.key_policies.bytes >= MAX_STORED_BYTES && !policies.iter().all(|policy| self.key_policies.has(policy)) {
            return Err(ApiKeyRefusal::TooManyVersions);
        }
        Ok(Some(self.ceiling_of(policies)))
    }

    /// Limits the keys of earlier feature levels to what their owners may do now.
    pub(super) fn add_ceilings(&mut self) {
        let mut by_owner = BTreeMap::new();
        for (_, mut key) in std::mem::take(&mut self.api_keys) {
            let ceiling = by_owner.entry(key.owner.clone()).or_insert_with_key(|owner| {
                let policies = self.limiting_policies(self.user(owner)?)?;
                Some(self.ceiling_of(policies))
            });
            key.make_mut().ceiling = ceiling.clone();
            self.insert_api_key(key);
        }
    }

    /// Returns the policies of a user in order, or `None` for an administrator, who has all permissions.
    fn limiting_policies(&self, user: &User) -> Option<Vec<Shared<Policy>>> {
        let roles = self.of_roles(&user.access.roles);
        (!roles.is_administrator).then(|| roles.distinct.clone())
    }

    fn ceiling_of(&mut self, policies: Vec<Shared<Policy>>) -> KeyCeiling {
        let policies = policies.into_iter().map(|policy| self.key_policies.insert(policy)).collect();
        KeyCeiling { mode: self.head.mode, policies }
    }
}
