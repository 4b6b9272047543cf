//! Replaces the default passwords of the manager's own API, and hands the new ones to the operator on the way back to Wazuh.
//!
//! The way back also replaces each password that the cluster is not known to accept. Wazuh cannot check the cluster's hashes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use muster_cli::input::Secret;
use muster_manager::check::Finding;
use muster_manager::setup::{Account, Plan, safe_fs};
use muster_manager::{ApiAccess, Home};
use muster_wazuh::password_hash::{
    ImportedHash, PUBLISHED_PASSWORD, default_passwords, hash_for_manager, hash_for_setup, is_from_setup,
    is_same_password,
};

use super::host::Host;
use super::manager_api::{self, upstream_port};
use super::{permissions, safe_input};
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
    /// Like `Stop`, but the image sets the passwords of the first users at each start.
    StopWithImageLogin,
}

/// The login of the node at its manager.
struct NodeLogin {
    user: String,
    /// `None` if it is unreadable.
    password: Option<Secret>,
}

impl NodeLogin {
    /// Reads the login from the node's configuration file, which may be missing or lack `[upstream]`.
    fn read(config: &Path) -> Self {
        let upstream = Config::load(config).ok().and_then(|config| config.upstream);
        let default_file = UpstreamPassword::InFile(config.with_file_name(manager_api::PASSWORD_FILE));
        let (user, source) = upstream.map_or((manager_api::USER.to_owned(), default_file), |it| (it.user, it.password));
        let password = match source {
            UpstreamPassword::Inline(password) => Some(password),
            UpstreamPassword::InFile(path) => safe_input::password(&path).ok(),
        };
        Self { user, password }
    }

    /// Returns the node's password, if the manager accepts it for this user, and so does the cluster if it is known.
    fn password_of(&self, user: &str, users: &ManagerUsers, access: Option<&ApiAccess>) -> Option<Secret> {
        let is_in_cluster = |access: &ApiAccess, password: &Secret| {
            access.user(user).is_some_and(|user| muster_http::is_password(password.reveal(), &user.password_hash))
        };
        self.password
            .clone()
            .filter(|it| accepts(users, user, it) && access.is_none_or(|access| is_in_cluster(access, it)))
    }
}

/// The users and permissions that the manager gets from the cluster.
struct ClusterUsers {
    access: ApiAccess,
    /// Password hash of each user, except for the first users.
    hashes: BTreeMap<String, String>,
    node_user: String,
}

impl ClusterUsers {
    /// Selects the hashes, and names the users who need a new password.
    fn new(access: ApiAccess, users: &ManagerUsers, login: NodeLogin, plan: &mut Plan) -> anyhow::Result<Self> {
        let present = BTreeMap::from_iter(users.hashes()?);
        let unknown = hash_for_setup(password_generator::generate().reveal());
        let (mut hashes, mut locked) = (BTreeMap::new(), Vec::new());
        let of_cluster = access.users.iter().map(|user| (&user.name, user.password_hash.as_str()));
        let of_node =
            (access.user(&login.user).is_none() && present.contains_key(&login.user)).then_some((&login.user, ""));
        for (name, in_cluster) in of_cluster.chain(of_node).filter(|(name, _)| !FIRST_USERS.contains(&name.as_str())) {
            let is_node = *name == login.user;
            let kept = present.get(name).map(String::as_str).filter(|hash| {
                is_same_password(hash, in_cluster)
                    || (is_node && login.password_of(name, users, Some(&access)).is_some())
            });
            // `restore_node_login` recognizes only the unknown password.
            let hash = kept.or_else(|| (!is_node && ImportedHash::parse(in_cluster).is_some()).then_some(in_cluster));
            locked.extend(hash.is_none().then_some(name.as_str()));
            hashes.insert(name.clone(), hash.unwrap_or(&unknown).to_owned());
        }
        plan.notes
            .push("the manager's API gets the users, roles, policies and role mappings of the cluster".to_owned());
        if !locked.is_empty() {
            let names = locked.join(", ");
            plan.notes.push(format!("Wazuh cannot read muster's passwords, so set new ones there for: {names}"));
        }
        Ok(Self { access, hashes, node_user: login.user })
    }

    fn write(&self, home: &Home) -> anyhow::Result<()> {
        // The database may have users that the import has skipped.
        let users = ManagerUsers::of(home);
        let copy = users.path().with_added_extension("before-muster");
        if !copy.exists() {
            let content = safe_fs::read_as(&Account::of_manager(home)?, users.path())?;
            safe_fs::write_private(&copy, &content.unwrap_or_default())?;
        }
        users.change(&|database| permissions::replace(database, &self.access, &self.hashes, &self.node_user))
    }
}

/// New password hashes for users of the manager's API.
#[derive(Default)]
pub(super) struct PasswordChanges {
    hashes: Vec<(&'static str, String)>,
    /// Passwords that the operator gets in files.
    handed_over: Vec<(&'static str, Secret)>,
    cluster_users: Option<ClusterUsers>,
    is_undo: bool,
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
            plan.notes.push(format!(
                "in the manager's own API, which only the node uses, {user} has its default password and gets {kind}"
            ));
            changes.push((user, hash_for_setup(password.reveal())));
        }
        Ok(Self { hashes: changes, ..Self::default() })
    }

    /// Plans the users and permissions of the cluster, unless the setup has failed. A first user gets a password that the
    /// operator knows if it still has the one of the setup, or one that the cluster no longer accepts. `config` is the node's
    /// configuration file, which may be missing.
    ///
    /// # Errors
    /// Fails if a file is unreadable.
    pub(super) fn for_undo(home: &Home, config: &Path, undo: Undo, plan: &mut Plan) -> anyhow::Result<Self> {
        let (users, login) = (ManagerUsers::of(home), NodeLogin::read(config));
        let access = if undo == Undo::Rollback || !users.path().exists() { None } else { permissions::read(home)? };
        let mut changes = Self { is_undo: true, ..Self::default() };
        for user in FIRST_USERS.into_iter().filter(|_| undo != Undo::StopWithImageLogin) {
            let Some(hash) = users.hash(user)? else { continue };
            // Release 0.7.0 has replaced a hash without a trace at the first login, so only the password can prove it.
            let known = || login.password_of(user, &users, access.as_ref());
            let is_current = |access: &ApiAccess| {
                access.user(user).is_some_and(|it| is_same_password(&hash, &it.password_hash)) || known().is_some()
            };
            if !is_from_setup(&hash) && access.as_ref().is_none_or(is_current) {
                continue;
            }
            if undo == Undo::Rollback {
                plan.notes.push(format!("{user} of the manager's API gets its default password back: change it soon"));
                changes.hashes.push((user, hash_for_manager(user)));
                continue;
            }
            let password = known().unwrap_or_else(password_generator::generate);
            let file = handover_file(home, user);
            plan.notes.push(format!(
                "the password of {user} of the manager's API will be in {}: give it to its clients, such as the dashboard",
                file.display()
            ));
            let hash = if undo == Undo::Stop { hash_for_setup } else { hash_for_manager };
            changes.hashes.push((user, hash(password.reveal())));
            changes.handed_over.push((user, password));
        }
        if let Some(access) = access {
            permissions::plan_mode(home, &access, plan)?;
            changes.cluster_users = Some(ClusterUsers::new(access, &users, login, plan)?);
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
        self.hashes.iter().try_for_each(|(user, hash)| users.create().and_then(|()| users.set_hash(user, hash)))?;
        self.cluster_users.iter().try_for_each(|it| it.write(home))?;
        // From now on, the database is newer than the file.
        if self.is_undo {
            safe_fs::remove(&ApiAccess::path(home))?;
        }
        Ok(())
    }
}

/// Lets a node that returns log in at its manager again, if an undo has replaced its password.
///
/// # Errors
/// Fails if the database cannot be read or written.
pub(super) fn restore_node_login(home: &Home, config: &Path) -> anyhow::Result<()> {
    let (users, NodeLogin { user, password }) = (ManagerUsers::of(home), NodeLogin::read(config));
    let password = password.filter(|password| !default_passwords(&user).contains(&password.reveal()));
    let Some(password) = password.filter(|password| !accepts(&users, &user, password)) else { return Ok(()) };
    if users.hash(&user)?.is_some_and(|hash| is_from_setup(&hash)) || handed_over(home, &user).is_some() {
        users.set_hash(&user, &hash_for_setup(password.reveal()))?;
    }
    Ok(())
}

/// Returns the file in which an undo leaves the password of a user.
fn handover_file(home: &Home, user: &str) -> PathBuf {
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
