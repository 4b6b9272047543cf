//! Export of the state into a new cluster.

use imbl::OrdMap;

use crate::agent::StatusCode;
use crate::base::Shared;
use crate::cluster::NewUser;
use crate::command::StopCause;
use crate::control::{ApplyContext, Control};
use crate::import::Staging;
use crate::log::EndCause;
use crate::notification::Notifications;
use crate::security::SigningKey;

impl Control {
    /// Returns the state without the signing key, for a file that leaves the cluster. A holder of the key could sign
    /// tokens of any user. The cluster that starts from the file gets its own key: see [`Control::into_new_cluster`].
    #[must_use]
    pub fn without_signing_key(mut self) -> Self {
        (self.signing_key, self.key_set_at, self.key_exposed_at) = (None, None, None);
        self
    }

    /// Returns the seed state of a new cluster. It has the same agents, groups and users, but no nodes and no sessions.
    /// Commands are cancelled, because the former cluster may have continued them after this state was saved. The new
    /// key makes all earlier tokens invalid, so revoked ones stay invalid.
    ///
    /// This is not an entry. It is done once, to the state that all nodes of the new cluster receive.
    #[must_use]
    pub fn into_new_cluster(mut self, signing_key: SigningKey) -> Self {
        let mut context = ApplyContext::new(self.index, self.clock, self.level);
        self.cancel_commands(&mut context);
        let nodes: Vec<_> = self.nodes.keys().copied().collect();
        for node in nodes {
            self.lose_node(node, &mut context);
            self.fleet_history.make_mut().remove_node(node);
        }
        let polling: Vec<_> = self.agents.iter().filter(|agent| agent.is_polling()).map(|agent| agent.id).collect();
        for agent in polling {
            self.end_session(agent, StatusCode::NodeLost, EndCause::NodeLost, &mut context);
        }
        self.advance_commands(&mut context);
        self.cancel_unstarted_versions(&context);
        self.nodes = OrdMap::new();
        self.join_tokens = OrdMap::new();
        self.removed_nodes = OrdMap::new();
        self.update_ar_conf();
        self.ruleset.hosts = OrdMap::new();
        if !self.security.api_keys.is_empty() {
            // The former cluster may have revoked any of them after this state was saved.
            self.security.remove_api_keys(|_| true);
            self.revoke_orphaned_tokens(self.clock);
        }
        self.staging = Staging::default();
        self.notifications = Notifications::default();
        // A node of the new cluster may have the same id as one of the former cluster, but never had these agents.
        let agents: Vec<_> = self.agents.iter().map(|agent| agent.id).collect();
        for agent in agents {
            self.agents.update(agent, |agent| {
                (agent.owner, agent.departure) = (None, None);
                agent.history = agent.history.without_owners();
            });
        }
        self.signing_key = Some(Shared::new(signing_key));
        (self.key_set_at, self.key_exposed_at) = (None, None);
        self
    }

    /// Cancels all unfinished commands.
    pub(crate) fn cancel_commands(&mut self, context: &mut ApplyContext) {
        let open: Vec<_> =
            self.commands().filter(|command| !command.is_finished()).map(|command| command.head.id).collect();
        open.into_iter().for_each(|command| self.stop(command, StopCause::Cancelled, context));
    }

    /// Replaces the password hashes of these users, for the seed state of a new cluster whose administrators have lost
    /// their passwords. Unknown users are ignored. Like [`Control::into_new_cluster`], this is not an entry.
    #[must_use]
    pub fn with_passwords(mut self, users: &[NewUser]) -> Self {
        for new in users {
            if let Some(user) = self.security.users.get_mut(&new.name) {
                user.password_hash = new.password_hash.clone();
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use crate::agent::{Status, StatusCode};
    use crate::base::ShortText;
    use crate::cluster::{NewUser, ReplaceSigningKey, ReplacementCause};
    use crate::command::Stage;
    use crate::log::Change;
    use crate::security::{SigningKey, User};
    use crate::testing::{Script, node};

    fn key() -> SigningKey {
        SigningKey { pkcs8: vec![2] }
    }

    #[test]
    fn seed_state_has_no_nodes_sessions_or_tokens() {
        let mut script = Script::initialized();
        script.node(1);
        let (agent, epoch) = script.connected(1);
        let before = script.agent(agent).clone();
        script.control = script.control.into_new_cluster(key());

        assert_eq!(script.control.nodes().count(), 0);
        assert_eq!(script.control.signing_key(), Some(&key()));
        assert_eq!(script.control.users().count(), 1);
        let after = script.agent(agent).clone();
        assert_eq!((&after.name, &after.key, &after.groups), (&before.name, &before.key, &before.groups));
        assert_eq!((after.status, after.status_code), (Status::Pending, StatusCode::NodeLost));
        assert!(after.session.is_none() && after.owner.is_none(), "{after:?}");

        // The agent connects to a node with the id of its former node. Its earlier sessions do not count.
        script.node(1);
        assert!(script.connect(agent, 1) > epoch);
    }

    #[test]
    fn new_passwords_change_nothing_else_and_create_no_user() {
        let script = Script::initialized();
        let new = |name: &str| NewUser {
            name: name.parse().expect("a user name"),
            password_hash: ShortText::truncated("new hash"),
        };
        let before: Vec<User> = script.control.users().cloned().collect();
        let control = script.control.with_passwords(&["wazuh", "wazuh-wui"].map(new));
        let after: Vec<User> = control.users().cloned().collect();
        assert_eq!(after, [User { password_hash: ShortText::truncated("new hash"), ..before[0].clone() }]);
    }

    #[test]
    fn exported_state_has_no_signing_key() {
        let mut script = Script::initialized();
        let replace =
            ReplaceSigningKey { signing_key: SigningKey { pkcs8: vec![7] }, cause: ReplacementCause::Request };
        script.apply(Change::ReplaceSigningKey(replace));
        let outside = script.control.clone().without_signing_key();
        assert_eq!((outside.signing_key(), outside.signing_key_set_at()), (None, None));
        assert_eq!((outside.index(), outside.users().count()), (script.control.index(), 1));
        // Files of earlier versions contain the key, files of this version do not.
        for saved in [script.control, outside] {
            let next = saved.into_new_cluster(key());
            assert_eq!((next.signing_key(), next.signing_key_set_at()), (Some(&key()), None));
        }
    }

    #[test]
    fn new_cluster_sends_no_deliveries_of_the_old_one() {
        let mut script = Script::initialized();
        script.node(1);
        let (agent, _) = script.connected(1);
        let command = script.restart(agent);
        script.control = script.control.into_new_cluster(key());
        assert_eq!(script.delivery(command, agent).stage, Stage::Cancelled);
        script.node(2);
        script.connect(agent, 2);
        assert_eq!(script.control.queued_on(node(2)).count(), 0);
    }
}
