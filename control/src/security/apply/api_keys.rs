//! Creation, revocation and use of API keys.

use crate::base::{Action, ApiKeyRefusal, FeatureLevel, Millis, Refusal, Shared, Timestamp, UserId, UserName};
use crate::control::{ApplyContext, Control};
use crate::log::Outcome;
use crate::security::{ApiKey, ApiKeyChange, ApiKeyId, NewApiKey, Resource, Security};

/// Largest number of keys of one user. The messages of [`ApiKeyRefusal`] repeat both limits.
const MAX_OF_USER: usize = 50;

/// Largest number of keys in the cluster.
const MAX_KEYS: usize = 10_000;

/// Shortest time for which an expired key stays in lists: 30 days.
const KEPT_FOR: Millis = Millis::from_secs(30 * 86_400);

impl Control {
    pub(crate) fn change_api_key(&mut self, change: &ApiKeyChange, context: &ApplyContext) -> Outcome {
        match change {
            ApiKeyChange::Create(new) => self.create_api_key(new, context).into(),
            ApiKeyChange::Revoke(id) => self.revoke_api_key(*id, context).into(),
            ApiKeyChange::Used(id) => {
                if let Some(key) = self.security.api_keys.get_mut(id) {
                    key.make_mut().last_used_at = Some(context.now);
                }
                Outcome::Done
            }
        }
    }

    fn create_api_key(&mut self, new: &NewApiKey, context: &ApplyContext) -> Result<(), Refusal> {
        let owner = password_user(context).and_then(|name| self.user(name)).ok_or(ApiKeyRefusal::NeedsPassword)?;
        let is_over = |key: &ApiKey| context.now.since(self.clock_jumps.shifted(key.expires_at)) >= KEPT_FOR;
        let kept = || self.security.api_keys().filter(|key| !is_over(key));
        let own = || kept().filter(|key| key.owner_id == owner.id);
        if self.security.api_key(new.label.id).is_some() || own().any(|key| key.label.name == new.label.name) {
            return Err(ApiKeyRefusal::Exists.into());
        }
        if own().count() >= MAX_OF_USER {
            return Err(ApiKeyRefusal::TooManyOfUser.into());
        }
        if kept().count() >= MAX_KEYS {
            return Err(ApiKeyRefusal::TooMany.into());
        }
        let owner = owner.clone();
        let ceiling = if context.level >= FeatureLevel::V0_4 { self.security.new_ceiling(&owner)? } else { None };
        let key = ApiKey {
            label: new.label.clone(),
            owner: owner.name,
            owner_id: owner.id,
            hash: new.hash,
            grants: new.grants.clone(),
            created_in: context.index,
            created_at: context.now,
            // Nodes check the expiry of all tokens in whole seconds.
            expires_at: Timestamp::from_secs(context.now.plus(new.lifetime).as_millis().div_ceil(1_000)),
            last_used_at: None,
            ceiling,
        };
        self.security.insert_api_key(Shared::new(key));
        self.security.remove_api_keys(is_over);
        Ok(())
    }

    /// Removes a key, and revokes the enrollment tokens that it has created.
    fn revoke_api_key(&mut self, id: ApiKeyId, context: &ApplyContext) -> Result<(), Refusal> {
        let key = self.security.api_key(id).ok_or(ApiKeyRefusal::Unknown)?;
        let is_itself = context.permissions.api_key().is_some_and(|own| own.label.id == id);
        if !is_itself && password_user(context) != Some(&key.owner) {
            context.permissions.authorize(Action::SecurityRevoke, Resource::Nothing)?;
        }
        self.security.remove_api_keys(|key| key.label.id == id);
        self.revoke_orphaned_tokens(context.now);
        Ok(())
    }

    /// Removes all keys and revokes all join tokens, as a part of the revocation of all tokens: a stolen token may have
    /// created some.
    pub(crate) fn revoke_all_api_keys(&mut self, context: &ApplyContext) {
        self.revoke_join_tokens(None, context);
        if context.level >= FeatureLevel::V0_4 {
            self.security.remove_api_keys(|_| true);
            self.revoke_orphaned_tokens(context.now);
        }
    }
}

impl Security {
    /// Removes the keys of a user who has a new password, unless the user has set it.
    pub(super) fn revoke_keys_after_reset(&mut self, user: UserId, context: &ApplyContext) {
        if context.level >= FeatureLevel::V0_4 {
            self.remove_api_keys(|key| key.owner_id == user && password_user(context) != Some(&key.owner));
        }
    }
}

/// Returns the author if it has all permissions of its own user: it is no API key, and no rules gave it its roles.
pub(super) fn password_user(context: &ApplyContext) -> Option<&UserName> {
    context.permissions.user().filter(|_| context.run_as.is_none() && context.permissions.api_key().is_none())
}
