//! `etc/muster-access.json`: the users and permissions of the cluster, for the way back to Wazuh.
//!
//! The undo of the setup copies them to the manager's `rbac.db`. It reads this file and not the cluster, because it must
//! also work in a container that stops, without a quorum, and after the node's data is deleted.

use std::io;
use std::path::PathBuf;

use muster_control::{Control, Mode, RuleSource, Security};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::files;
use crate::home::Home;

/// Mode of the file, which has password hashes.
const MODE: u32 = 0o600;

/// What the cluster grants, without single sign-on and API keys, which Wazuh does not have.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiAccess {
    /// Users with a password.
    pub users: Vec<ApiUser>,
    /// All roles.
    pub roles: Vec<ApiRole>,
    /// All policies.
    pub policies: Vec<ApiObject>,
    /// The rules for `run_as` logins.
    pub rules: Vec<ApiObject>,
    /// Whether actions are allowed that no policy mentions.
    pub allows_by_default: bool,
}

/// A user of the cluster.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiUser {
    /// Id, which policies can name.
    pub id: u64,
    /// Name for the login.
    pub name: String,
    /// Hash in the format of muster, or of Wazuh until the first login.
    pub password_hash: String,
    /// Whether the user may log in with `run_as`.
    pub allow_run_as: bool,
    /// Ids of the roles, in order.
    pub roles: Vec<u64>,
}

/// A role of the cluster.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiRole {
    /// Id, which policies can name.
    pub id: u64,
    /// Unique name.
    pub name: String,
    /// Ids of the policies, in order.
    pub policies: Vec<u64>,
    /// Ids of the rules.
    pub rules: Vec<u64>,
}

/// A policy or a rule of the cluster.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiObject {
    /// Id, which policies can name.
    pub id: u64,
    /// Unique name.
    pub name: String,
    /// Content, as JSON.
    pub content: String,
}

impl ApiAccess {
    /// Returns the path of the file.
    pub fn path(home: &Home) -> PathBuf {
        home.join("etc/muster-access.json")
    }

    /// Writes the file. Before its import, a cluster lacks the users of the manager, but has revoked nothing, so it writes
    /// no file.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(home: &Home, control: &Control) -> io::Result<()> {
        if !control.has_imported() {
            return Ok(());
        }
        files::replace(&Self::path(home), &serde_json::to_vec(&Self::of(control.security()))?[..], MODE)
    }

    /// Returns a user.
    pub fn user(&self, name: &str) -> Option<&ApiUser> {
        self.users.iter().find(|user| user.name == name)
    }

    fn of(security: &Security) -> Self {
        let users = security.users().filter(|user| user.sso_subject.is_none()).map(|user| ApiUser {
            id: user.id.get(),
            name: user.name.to_string(),
            password_hash: user.password_hash.as_str().to_owned(),
            allow_run_as: user.access.allow_run_as,
            roles: user.access.roles.iter().map(|id| id.get()).collect(),
        });
        let roles = security.roles().map(|role| ApiRole {
            id: role.id.get(),
            name: role.name.as_str().to_owned(),
            policies: role.policies.iter().map(|id| id.get()).collect(),
            rules: role.rules.iter().map(|id| id.get()).collect(),
        });
        let policies = security.policies().map(|policy| {
            let [actions, resources] = [&policy.body.actions, &policy.body.resources]
                .map(|texts| Vec::from_iter(texts.iter().map(ToString::to_string)));
            let effect = if policy.body.allows() { "allow" } else { "deny" };
            let content = json!({ "actions": actions, "resources": resources, "effect": effect }).to_string();
            ApiObject { id: policy.id.get(), name: policy.name.as_str().to_owned(), content }
        });
        let rules = security.rules().filter(|rule| rule.applies_to(RuleSource::RunAs)).map(|rule| ApiObject {
            id: rule.id.get(),
            name: rule.name.as_str().to_owned(),
            content: rule.body.as_str().to_owned(),
        });
        Self {
            users: users.collect(),
            roles: roles.collect(),
            policies: policies.collect(),
            rules: rules.collect(),
            allows_by_default: security.mode() == Mode::Black,
        }
    }
}

/// Returns whether the file may differ between two states. Policies and rules can be large, so their revisions stand for them.
pub(super) fn has_changed(before: &Control, after: &Control) -> bool {
    let (old, new) = (before.security(), after.security());
    before.has_imported() != after.has_imported()
        || old.mode() != new.mode()
        || !old.users().eq(new.users())
        || !old.roles().eq(new.roles())
        || !old.policies().map(|it| (it.id, it.revision)).eq(new.policies().map(|it| (it.id, it.revision)))
        || !old.rules().map(|it| (it.id, it.revision)).eq(new.rules().map(|it| (it.id, it.revision)))
}
