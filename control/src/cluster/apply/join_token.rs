//! Creates and redeems join tokens.

use crate::base::{Action, FeatureLevel, JoinTokenRefusal, Millis, NodeId, Refusal, Timestamp, UserId};
use crate::cluster::{JoinToken, JoinTokenChange};
use crate::control::{ApplyContext, Control};
use crate::enrollment::TokenAuthor;
use crate::security::{Permissions, Resource};

/// Largest number of stored tokens.
const MAX_TOKENS: usize = 64;

/// Time after the first use of a token within which the same host can repeat an interrupted join.
const REPEAT_WITHIN: Millis = Millis::from_secs(24 * 3_600);

impl Control {
    /// Returns the join tokens by node id, including used and expired ones.
    pub fn join_tokens(&self) -> impl Iterator<Item = &JoinToken> {
        self.join_tokens.values()
    }

    /// Returns the token with this hash.
    ///
    /// # Errors
    /// If the host with this claim cannot use it now.
    pub fn check_join_token(
        &self,
        secret_hash: &[u8; 32],
        claim: &[u8; 32],
        now: Timestamp,
    ) -> Result<&JoinToken, JoinTokenRefusal> {
        let token =
            self.join_tokens().find(|token| token.secret_hash == *secret_hash).ok_or(JoinTokenRefusal::Unknown)?;
        if token.claim.is_some_and(|first| first != *claim) {
            return Err(JoinTokenRefusal::Used);
        }
        self.check_validity(token, now).map(|()| token)
    }

    /// Checks that a token has not ended.
    ///
    /// # Errors
    /// If no host can use it now.
    pub fn check_validity(&self, token: &JoinToken, now: Timestamp) -> Result<(), JoinTokenRefusal> {
        let has_joined = self.node(token.node).is_some();
        if self.is_removed_node(token.node) || (token.claim.is_none() && has_joined) {
            Err(JoinTokenRefusal::Revoked)
        } else if token.expires_at <= now {
            Err(JoinTokenRefusal::Expired)
        } else if !has_joined && self.is_orphaned(token, now) {
            Err(JoinTokenRefusal::Orphaned)
        } else {
            Ok(())
        }
    }

    fn is_orphaned(&self, token: &JoinToken, now: Timestamp) -> bool {
        let may_create = |(author, id): &(TokenAuthor, UserId)| {
            let permissions = match author.api_key {
                Some(key) => self.security.permissions_of_key_at(key, now),
                None => self.security.permissions_with(&author.user, author.run_as.as_deref()),
            };
            self.user(&author.user).is_some_and(|user| user.id == *id)
                && permissions.and_then(|permissions| self.authorize_new_node(&permissions)).is_ok()
        };
        token.revoked_at.is_some() || !token.author.as_ref().is_none_or(may_create)
    }

    /// A new node gets the whole state, and changes the cluster for all others.
    fn authorize_new_node(&self, permissions: &Permissions) -> Result<(), Refusal> {
        permissions.authorize(Action::ClusterSnapshot, Resource::Nothing)?;
        let mut nodes = self.nodes.values();
        nodes.try_for_each(|node| permissions.authorize(Action::ClusterUpdateConfig, Resource::Node(&node.name)))
    }

    /// Records the end of the tokens whose author may not create one any more, so that a later change revives none.
    pub(crate) fn revoke_orphaned_join_tokens(&mut self, now: Timestamp) {
        let is_orphaned = |token: &&JoinToken| self.check_validity(token, now) == Err(JoinTokenRefusal::Orphaned);
        for node in self.join_tokens().filter(is_orphaned).map(|token| token.node).collect::<Vec<_>>() {
            self.join_tokens[&node].revoked_at.get_or_insert(now);
        }
    }

    /// Revokes the tokens of one user, or all of them, because stolen credentials may have created some.
    pub(crate) fn revoke_join_tokens(&mut self, user: Option<UserId>, context: &ApplyContext) {
        if context.level < FeatureLevel::V0_5 {
            return;
        }
        let is_selected = |token: &&JoinToken| user.is_none() || user == token.author.as_ref().map(|(_, id)| *id);
        for node in self.join_tokens().filter(is_selected).map(|token| token.node).collect::<Vec<_>>() {
            self.join_tokens[&node].revoked_at.get_or_insert(context.now);
        }
    }

    pub(crate) fn change_join_token(
        &mut self,
        change: &JoinTokenChange,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        match *change {
            JoinTokenChange::Create { secret_hash, lowest_node, valid_for } => {
                self.authorize_new_node(&context.permissions)?;
                if self.join_tokens().all(|token| token.secret_hash != secret_hash) {
                    let node = self.reserve_node_id(lowest_node, context)?;
                    let author = self.token_author(context).filter(|_| context.level >= FeatureLevel::V0_5);
                    let key_expiry = author.as_ref().and(context.permissions.api_key()).map(|key| key.expires_at);
                    let expires_at = key_expiry.into_iter().fold(context.now.plus(valid_for), Timestamp::min);
                    let token = JoinToken { node, secret_hash, expires_at, claim: None, author, revoked_at: None };
                    self.join_tokens.insert(node, token);
                }
            }
            JoinTokenChange::Redeem { secret_hash, claim } => {
                let node = self.check_join_token(&secret_hash, &claim, context.now).map_err(Refusal::JoinToken)?.node;
                let token = &mut self.join_tokens[&node];
                if token.claim.is_none() {
                    (token.claim, token.expires_at) = (Some(claim), context.now.plus(REPEAT_WITHIN));
                }
            }
        }
        Ok(())
    }

    fn token_author(&self, context: &ApplyContext) -> Option<(TokenAuthor, UserId)> {
        let user = self.user(context.permissions.user()?)?;
        let api_key = context.permissions.api_key().map(|key| key.label.id);
        Some((TokenAuthor { user: user.name.clone(), run_as: context.run_as.clone(), api_key }, user.id))
    }

    /// Returns an id that no node or token has had, and makes room for its token.
    fn reserve_node_id(&mut self, lowest: NodeId, context: &ApplyContext) -> Result<NodeId, Refusal> {
        const FULL: Refusal = Refusal::JoinToken(JoinTokenRefusal::TooMany);
        let highest = self.nodes.keys().chain(self.join_tokens.keys()).max().map_or(0, |id| id.get());
        let first = highest.checked_add(1).ok_or(FULL)?.max(lowest.get());
        let node = (first..=u64::MAX).map(NodeId::new).find(|id| !self.is_removed_node(*id)).ok_or(FULL)?;
        if self.join_tokens.len() >= MAX_TOKENS {
            // The token of a member shows that the leader may promote it.
            let is_needed = |token: &JoinToken| context.level >= FeatureLevel::V0_5 && self.node(token.node).is_some();
            let is_obsolete = |token: &&JoinToken| token.expires_at <= context.now && !is_needed(token);
            let expired = self.join_tokens().find(is_obsolete).ok_or(FULL)?.node;
            self.join_tokens.remove(&expired);
        }
        Ok(node)
    }
}

#[cfg(test)]
mod tests;
