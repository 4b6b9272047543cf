//! Replaces the default passwords of the manager's own API, and hands the new ones to the operator on the way back to Wazuh.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use muster_cli::input::Secret;
use muster_manager::Home;
use muster_manager::check::Finding;
use muster_manager::setup::{Account, Plan, safe_fs};
use muster_wazuh::password_hash::{
    PUBLISHED_PASSWORD, default_passwords, hash_for_manager, hash_for_setup, is_from_setup,
};

use super::host::Host;
use super::manager_api::upstream_port;
use super::safe_input;
use crate::config::{Config, UpstreamPassword};
use crate::manager_users::{FIRST_USERS, ManagerUsers};
use crate::password_generator;

/// Why a setup is undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Undo {
    /// The setup has failed, so the clients of Wazuh's API still use the default passwords.
    Rollback,
    /// The host returns to Wazuh.
    Leave,
    /// A container stops. It may return to Wazuh, or start again and repeat an import, which must skip these passwords.
    Stop,
}

/// New password hashes for users of the manager's API.
#[derive(Default)]
pub(super) struct PasswordChanges {
    hashes: Vec<(&'static str, String)>,
    /// Passwords that the operator gets in files.
    handed_over: Vec<(&'static str, Secret)>,
}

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
                // A container sets up its manager at each start, so it must not fail. The node reports this password.
                Some(upstream) if is_published(&upstream.password) => continue,
                Some(upstream) => {
                    (password_of_node(user, &upstream.password, account, plan)?, "the one that the node logs in with")
                }
                None => (password_generator::generate(), "a random one that is not stored"),
            };
            plan.notes.push(format!("{user} of the manager's API has its default password, and gets {kind}"));
            changes.push((user, hash_for_setup(password.reveal())));
        }
        Ok(Self { hashes: changes, ..Self::default() })
    }

    /// Plans a password that the operator knows for each user that still has the one of the setup. The user of the node
    /// keeps its password, because the node may return. `config` is the node's configuration file, which may be missing.
    ///
    /// # Errors
    /// Fails if the database is unreadable.
    pub(super) fn for_undo(home: &Home, config: &Path, undo: Undo, plan: &mut Plan) -> anyhow::Result<Self> {
        let (users, mut changes) = (ManagerUsers::of(home), Self::default());
        let of_node = Config::load(config).ok().and_then(|config| match config.upstream?.password {
            UpstreamPassword::Inline(password) => Some(password),
            UpstreamPassword::InFile(path) => safe_input::password(&path).ok(),
        });
        for user in FIRST_USERS {
            if !users.hash(user)?.is_some_and(|hash| is_from_setup(&hash)) {
                continue;
            }
            if undo == Undo::Rollback {
                plan.notes.push(format!("{user} of the manager's API gets its default password back: change it soon"));
                changes.hashes.push((user, hash_for_manager(user)));
                continue;
            }
            let password = of_node.clone().filter(|password| accepts(&users, user, password));
            let password = password.unwrap_or_else(password_generator::generate);
            let file = handover_file(home, user);
            plan.notes.push(format!(
                "the password of {user} of the manager's API will be in {}: give it to its clients, such as the dashboard",
                file.display()
            ));
            let hash = if undo == Undo::Stop { hash_for_setup } else { hash_for_manager };
            changes.hashes.push((user, hash(password.reveal())));
            changes.handed_over.push((user, password));
        }
        Ok(changes)
    }

    /// Returns the users whose passwords change.
    pub(super) fn users(&self) -> Vec<&'static str> {
        self.hashes.iter().map(|(user, _)| *user).collect()
    }

    /// Writes the changes. If this is interrupted, the next run plans the remaining ones.
    ///
    /// # Errors
    /// Fails if the database cannot be created or written.
    pub(super) fn write(&self, home: &Home) -> anyhow::Result<()> {
        let users = ManagerUsers::of(home);
        // First the files, so that no password is valid that nobody knows.
        for (user, password) in &self.handed_over {
            safe_fs::write_private(&handover_file(home, user), format!("{}\n", password.reveal()).as_bytes())?;
        }
        self.hashes.iter().try_for_each(|(user, hash)| users.create().and_then(|()| users.set_hash(user, hash)))
    }
}

/// Returns the file in which an undo leaves the password of a user.
pub(crate) fn handover_file(home: &Home, user: &str) -> PathBuf {
    ManagerUsers::of(home).path().with_file_name(format!("{user}.password"))
}

/// Returns the password that an earlier undo has left for a user, if it is still valid.
pub(crate) fn handed_over(home: &Home, user: &str) -> Option<Secret> {
    let password = safe_input::password(&handover_file(home, user)).ok();
    password.filter(|password| accepts(&ManagerUsers::of(home), user, password))
}

fn is_published(source: &UpstreamPassword) -> bool {
    matches!(source, UpstreamPassword::Inline(password) if password.reveal() == PUBLISHED_PASSWORD)
}

fn accepts(users: &ManagerUsers, user: &str, password: &Secret) -> bool {
    matches!(users.accepts(user, password.reveal()), Ok(Some(true)))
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
        UpstreamPassword::Inline(password) if !default_passwords(user).contains(&password.reveal()) => {
            return Ok(password.clone());
        }
        UpstreamPassword::Inline(_) => {
            bail!(
                "upstream.password is the default password: write another one there, and the setup gives it to {user}"
            )
        }
    };
    let present = path.exists().then(|| safe_input::password(path)).transpose();
    let present = present.with_context(|| path.display().to_string())?;
    if let Some(password) = present.filter(|password| !default_passwords(user).contains(&password.reveal())) {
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
