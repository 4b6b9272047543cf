//! Replaces the default passwords of the manager's own API, and brings them back for the way back to Wazuh.

use anyhow::{Context, bail};
use muster_cli::input::Secret;
use muster_manager::Home;
use muster_manager::check::Finding;
use muster_manager::setup::{Account, Plan};
use muster_wazuh::password_hash::{hash_for_manager, hash_for_setup, is_from_setup};

use super::host::Host;
use super::manager_api::upstream_port;
use super::safe_input;
use crate::config::UpstreamPassword;
use crate::manager_users::{FIRST_USERS, ManagerUsers};
use crate::password_generator;

/// New password hashes for users of the manager's API.
#[derive(Default)]
pub(super) struct PasswordChanges(Vec<(&'static str, String)>);

impl PasswordChanges {
    /// Plans another password for each user that has its default one. The user of the node gets the password of the node,
    /// which is replaced first if it is the default. Nobody needs that of another user, so it is stored nowhere.
    ///
    /// # Errors
    /// Fails if a file is unreadable, or the configuration itself has the default password.
    pub(super) fn for_setup(host: &Host, account: &Account, plan: &mut Plan) -> anyhow::Result<Self> {
        let users = ManagerUsers::of(&host.home);
        if !users.is_available() {
            let note =
                "the manager's API creates users with default passwords at its first start: run the setup again then";
            plan.notes.push(note.to_owned());
            return Ok(Self::default());
        }
        let upstream = host.config.upstream.as_ref().filter(|_| upstream_port(&host.config).is_some());
        let mut changes = Vec::new();
        for user in users.with_default_password()? {
            let (password, kind) = match upstream.filter(|upstream| upstream.user == user) {
                Some(upstream) => {
                    (password_of_node(user, &upstream.password, account, plan)?, "the one that the node logs in with")
                }
                None => (password_generator::generate(), "a random one that is not stored"),
            };
            plan.notes.push(format!("{user} of the manager's API has its default password, and gets {kind}"));
            changes.push((user, hash_for_setup(password.reveal())));
        }
        Ok(Self(changes))
    }

    /// Plans the default password for each user that still has the one of the setup. Clients of Wazuh's API, such as the
    /// dashboard, then log in as before.
    ///
    /// # Errors
    /// Fails if the database is unreadable.
    pub(super) fn for_undo(home: &Home, plan: &mut Plan) -> anyhow::Result<Self> {
        let mut changes = Vec::new();
        for user in FIRST_USERS {
            if ManagerUsers::of(home).hash(user)?.is_some_and(|hash| is_from_setup(&hash)) {
                plan.notes.push(format!("{user} of the manager's API gets its default password back: change it soon"));
                changes.push((user, hash_for_manager(user)));
            }
        }
        Ok(Self(changes))
    }

    /// Returns the users whose passwords change.
    pub(super) fn users(&self) -> Vec<&'static str> {
        self.0.iter().map(|(user, _)| *user).collect()
    }

    /// Writes the changes. If this is interrupted, the next run plans the remaining ones.
    ///
    /// # Errors
    /// Fails if the database cannot be created or written.
    pub(super) fn write(&self, home: &Home) -> anyhow::Result<()> {
        let users = ManagerUsers::of(home);
        self.0.iter().try_for_each(|(user, hash)| users.create().and_then(|()| users.set_hash(user, hash)))
    }
}

/// Returns the password with which the node logs in. Plans a random one if it has none, or the default.
fn password_of_node(
    user: &str,
    source: &UpstreamPassword,
    account: &Account,
    plan: &mut Plan,
) -> anyhow::Result<Secret> {
    let path = match source {
        UpstreamPassword::InFile(path) => path,
        UpstreamPassword::Inline(password) if password.reveal() != user => return Ok(password.clone()),
        UpstreamPassword::Inline(_) => {
            bail!(
                "upstream.password is the default password: write another one there, and the setup gives it to {user}"
            )
        }
    };
    let present = path.exists().then(|| safe_input::password(path)).transpose();
    let present = present.with_context(|| path.display().to_string())?;
    if let Some(password) = present.filter(|password| password.reveal() != user) {
        return Ok(password);
    }
    let password = password_generator::generate();
    plan.write_secret(path, &format!("{}\n", password.reveal()), account.readable())?;
    Ok(password)
}

/// Tests that the manager's API accepts no default password.
pub(super) fn check(home: &Home) -> Finding {
    let (check, users) = ("manager API passwords", ManagerUsers::of(home));
    if !users.path().exists() {
        let detail = "the API has never run, and creates users with default passwords at its first start";
        return Finding::failed(check, detail, "restart the manager, run `muster manager setup`, and restart muster");
    }
    match users.check_default_passwords() {
        Ok(open) if open.is_empty() => Finding::passed(check, "the API accepts no default password"),
        Ok(open) => {
            let detail = format!("the API accepts the default password of {}", open.join(" and "));
            Finding::failed(check, detail, "run `muster manager setup`, and restart muster")
        }
        Err(error) => Finding::failed(
            check,
            format!("{error:#}"),
            "let the user of the manager read this file, or set the password again",
        ),
    }
}
