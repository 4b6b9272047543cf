//! Creates and redeems join tokens.

use crate::base::{Action, JoinTokenRefusal, Millis, NodeId, Refusal, Timestamp};
use crate::cluster::{JoinToken, JoinTokenChange};
use crate::control::{ApplyContext, Control};
use crate::security::Resource;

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
            Err(JoinTokenRefusal::Used)
        } else if self.is_removed_node(token.node) || (token.claim.is_none() && self.node(token.node).is_some()) {
            Err(JoinTokenRefusal::Revoked)
        } else if token.expires_at <= now {
            Err(JoinTokenRefusal::Expired)
        } else {
            Ok(token)
        }
    }

    pub(crate) fn change_join_token(
        &mut self,
        change: &JoinTokenChange,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        match *change {
            JoinTokenChange::Create { secret_hash, lowest_node, valid_for } => {
                for node in self.nodes.values() {
                    context.permissions.authorize(Action::ClusterUpdateConfig, Resource::Node(&node.name))?;
                }
                if self.join_tokens().all(|token| token.secret_hash != secret_hash) {
                    let node = self.reserve_node_id(lowest_node, context.now)?;
                    let expires_at = context.now.plus(valid_for);
                    self.join_tokens.insert(node, JoinToken { node, secret_hash, expires_at, claim: None });
                }
            }
            JoinTokenChange::Redeem { secret_hash, claim } => {
                let token = *self.check_join_token(&secret_hash, &claim, context.now).map_err(Refusal::JoinToken)?;
                if token.claim.is_none() {
                    let expires_at = context.now.plus(REPEAT_WITHIN);
                    self.join_tokens.insert(token.node, JoinToken { claim: Some(claim), expires_at, ..token });
                }
            }
        }
        Ok(())
    }

    /// Returns an id that no node or token has had, and makes room for its token.
    fn reserve_node_id(&mut self, lowest: NodeId, now: Timestamp) -> Result<NodeId, Refusal> {
        const FULL: Refusal = Refusal::JoinToken(JoinTokenRefusal::TooMany);
        let highest = self.nodes.keys().chain(self.join_tokens.keys()).max().map_or(0, |id| id.get());
        let first = highest.checked_add(1).ok_or(FULL)?.max(lowest.get());
        let node = (first..=u64::MAX).map(NodeId::new).find(|id| !self.is_removed_node(*id)).ok_or(FULL)?;
        if self.join_tokens.len() >= MAX_TOKENS {
            let expired = self.join_tokens().find(|token| token.expires_at <= now).ok_or(FULL)?.node;
            self.join_tokens.remove(&expired);
        }
        Ok(node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::FeatureLevel;
    use crate::log::{Change, Outcome};
    use crate::security::SigningKey;
    use crate::testing::{Script, node};

    const HOUR: Millis = Millis::from_secs(3_600);

    fn cluster(tokens: u8) -> Script {
        let mut script = Script::initialized();
        script.apply(Change::RaiseLevel(FeatureLevel::NEWEST));
        (1..=3).for_each(|number| script.node(number));
        (0..tokens).for_each(|secret| assert_eq!(script.apply_by("wazuh", create(secret, 1)), Outcome::Done));
        script
    }

    fn create(secret: u8, lowest: u64) -> Change {
        Change::JoinToken(JoinTokenChange::Create {
            secret_hash: [secret; 32],
            lowest_node: node(lowest),
            valid_for: HOUR,
        })
    }

    fn redeem(secret: u8, host: u8) -> Change {
        Change::JoinToken(JoinTokenChange::Redeem { secret_hash: [secret; 32], claim: [host; 32] })
    }

    fn refused(refusal: JoinTokenRefusal) -> Outcome {
        Outcome::Refused(Refusal::JoinToken(refusal))
    }

    fn ids(script: &Script) -> Vec<u64> {
        script.control.join_tokens().map(|token| token.node.get()).collect()
    }

    #[test]
    fn each_token_reserves_an_unused_id() {
        let mut script = cluster(1);
        for change in [Change::BarNode(node(5)), create(1, 1), create(1, 1), create(2, 9), create(3, u64::MAX)] {
            assert_eq!(script.apply(change), Outcome::Done);
        }
        assert_eq!(script.apply(create(4, 1)), refused(JoinTokenRefusal::TooMany));
        assert_eq!(ids(&script), [4, 6, 9, u64::MAX]);
    }

    #[test]
    fn only_the_first_host_can_repeat_and_only_for_a_day() {
        let mut script = cluster(2);
        assert_eq!(script.apply(redeem(9, 1)), refused(JoinTokenRefusal::Unknown));
        assert_eq!(script.apply(redeem(0, 1)), Outcome::Done);
        assert_eq!(script.apply(redeem(0, 2)), refused(JoinTokenRefusal::Used));
        script.node(4);
        script.pass(HOUR.get());
        assert_eq!(script.apply(redeem(1, 2)), refused(JoinTokenRefusal::Expired));
        assert_eq!(script.apply(redeem(0, 1)), Outcome::Done);
        script.pass(23 * HOUR.get());
        assert_eq!(script.apply(redeem(0, 1)), refused(JoinTokenRefusal::Expired));
    }

    #[test]
    fn token_of_a_removed_or_taken_id_is_refused() {
        let mut script = cluster(2);
        script.apply(redeem(0, 1));
        script.apply(Change::BarNode(node(4)));
        script.node(5);
        (0..2).for_each(|secret| assert_eq!(script.apply(redeem(secret, 1)), refused(JoinTokenRefusal::Revoked)));
    }

    #[test]
    fn only_an_expired_token_makes_room() {
        let mut script = cluster(64);
        assert_eq!(script.apply(create(64, 1)), refused(JoinTokenRefusal::TooMany));
        script.pass(HOUR.get());
        assert_eq!(script.apply(create(64, 1)), Outcome::Done);
        assert_eq!(ids(&script), Vec::from_iter(5..=68));
    }

    #[test]
    fn creation_needs_both_permissions_and_is_audited() {
        let mut script = cluster(1);
        let record = script.control.audit_log().pop().unwrap();
        assert_eq!((record.change.as_str(), record.target.as_str()), ("create_join_token", "valid for 1h"));
        assert_eq!(record.facts().unwrap().objects[0].id.as_ref().unwrap().as_str(), "4");
        script.user_with("nodes", &[("allow", &["cluster:update_config"], &["node:id:*"])]);
        script.user_with(
            "backup",
            &[("allow", &["cluster:snapshot"], &["*:*:*"]), ("allow", &["cluster:update_config"], &["node:id:node-1"])],
        );
        for (user, missing) in [("nodes", Action::ClusterSnapshot), ("backup", Action::ClusterUpdateConfig)] {
            assert_eq!(script.apply_by(user, create(1, 1)), Outcome::Refused(Refusal::Denied(missing)));
        }
        assert_eq!(script.apply_by("wazuh", redeem(0, 1)), Outcome::Refused(Refusal::NotForUsers));
    }

    #[test]
    fn tokens_survive_a_snapshot_but_not_a_new_cluster() {
        let mut script = cluster(2);
        script.apply(redeem(0, 1));
        let restored = script.control.restored();
        assert_eq!(restored.join_tokens, script.control.join_tokens);
        assert!(restored.into_new_cluster(SigningKey { pkcs8: vec![1] }).join_tokens.is_empty());
    }
}
