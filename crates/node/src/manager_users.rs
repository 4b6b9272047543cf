//! The users of the manager's own API, in its `rbac.db`.
//!
//! Each host has its own database. Wazuh never uses that of a worker, so it still has the default passwords. Beside muster,
//! every manager is a master, and its API accepts them.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use muster_manager::Home;
use muster_manager::setup::Account;
use muster_wazuh::password_hash::{ImportedHash, default_passwords, is_from_setup, is_imported_password};
use rusqlite::{Connection, OpenFlags, OptionalExtension};

/// Users that every manager has, with all permissions. The default password of each is its name.
pub(crate) const FIRST_USERS: [&str; 2] = ["wazuh", "wazuh-wui"];

/// Python of the manager.
const PYTHON: &str = "framework/python/bin/python3";

/// The call with which the API of Wazuh 4.14 creates its database at its first start.
const CREATE_DATABASE: &str = "import wazuh.rbac.orm as orm; orm.check_database_integrity()";

/// The database of a manager. The API need not run, and counts no failed login.
pub(crate) struct ManagerUsers {
    home: Home,
    path: PathBuf,
}

impl ManagerUsers {
    /// Returns the database of a manager. It reads nothing.
    pub(crate) fn of(home: &Home) -> Self {
        Self { home: home.clone(), path: home.join("api/configuration/security/rbac.db") }
    }

    /// Returns the path of the database. It is missing until the first start of the API.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns whether the database exists, or [`Self::create`] can create it.
    pub(crate) fn is_available(&self) -> bool {
        self.path.exists() || self.home.join(PYTHON).exists()
    }

    /// Lets the manager create its database, unless it exists.
    ///
    /// # Errors
    /// Fails if the manager's program fails.
    pub(crate) fn create(&self) -> anyhow::Result<()> {
        if self.path.exists() {
            return Ok(());
        }
        let (python, account) = (self.home.join(PYTHON), Account::of_manager(&self.home)?);
        let mut command = Command::new(&python);
        command.args(["-I", "-c", CREATE_DATABASE]).env_clear().current_dir("/").uid(account.user).gid(account.group);
        let output = command.output().with_context(|| format!("cannot run {}", python.display()))?;
        let errors = String::from_utf8_lossy(&output.stderr);
        let cause = errors.lines().last().unwrap_or("it gave no reason");
        ensure!(output.status.success() && self.path.exists(), "{} did not create rbac.db: {cause}", python.display());
        Ok(())
    }

    /// Returns the name and the password hash of each user.
    ///
    /// # Errors
    /// Fails if the database is unreadable.
    pub(crate) fn hashes(&self) -> anyhow::Result<Vec<(String, String)>> {
        if !self.path.exists() {
            return Ok(Vec::new());
        }
        let users = self.open(OpenFlags::SQLITE_OPEN_READ_ONLY, &|database| {
            let mut statement = database.prepare("SELECT username, password FROM users ORDER BY username")?;
            statement.query_map([], |row| Ok((row.get(0)?, row.get(1)?))).and_then(Iterator::collect)
        });
        users.with_context(|| format!("cannot read {}", self.path.display()))
    }

    /// Returns the password hash of a user. `None` if the user or the database is missing.
    ///
    /// # Errors
    /// Fails if the database is unreadable.
    pub(crate) fn hash(&self, user: &str) -> anyhow::Result<Option<String>> {
        if !self.path.exists() {
            return Ok(None);
        }
        let hash = self.open(OpenFlags::SQLITE_OPEN_READ_ONLY, &|database| {
            database.query_row("SELECT password FROM users WHERE username = ?1", [user], |row| row.get(0)).optional()
        });
        hash.with_context(|| format!("cannot read {}", self.path.display()))
    }

    /// Returns whether the API accepts a password, or will after its first start. `None` for a hash in an unknown format.
    ///
    /// # Errors
    /// Fails if the database is unreadable.
    pub(crate) fn accepts(&self, user: &str, password: &str) -> anyhow::Result<Option<bool>> {
        if !self.path.exists() {
            return Ok(Some(FIRST_USERS.contains(&user) && password == user));
        }
        Ok(self.hash(user)?.map_or(Some(false), |hash| is_imported_password(&hash, password)))
    }

    /// Returns whether the API accepts a default password of a user, or will after its first start.
    ///
    /// # Errors
    /// Fails if the database is unreadable.
    pub(crate) fn has_default_password(&self, user: &str) -> anyhow::Result<bool> {
        // The setup replaces default passwords only by others, and each check of a hash takes long.
        if self.hash(user)?.is_some_and(|hash| is_from_setup(&hash)) {
            return Ok(false);
        }
        default_passwords(user).iter().try_fold(false, |found, it| Ok(found || self.accepts(user, it)? == Some(true)))
    }

    /// Returns the users whose default password the API accepts, or will after its first start.
    ///
    /// # Errors
    /// Fails if the database is unreadable.
    pub(crate) fn with_default_password(&self) -> anyhow::Result<Vec<&'static str>> {
        let is_open = |user| self.has_default_password(user).map(|is_open| is_open.then_some(user));
        FIRST_USERS.into_iter().map(is_open).filter_map(Result::transpose).collect()
    }

    /// Like [`Self::with_default_password`], but an empty result proves that no default password works.
    ///
    /// # Errors
    /// Fails if the database is unreadable, or has a hash that cannot be checked.
    pub(crate) fn check_default_passwords(&self) -> anyhow::Result<Vec<&'static str>> {
        for user in FIRST_USERS {
            let is_known = self.hash(user)?.is_none_or(|hash| ImportedHash::parse(&hash).is_some());
            ensure!(is_known, "the password hash of {user} in {} has an unknown format", self.path.display());
        }
        self.with_default_password()
    }

    /// Replaces the password hash of a user. A running API uses it for the next login.
    ///
    /// # Errors
    /// Fails if the database cannot be written, or does not have the user.
    pub(crate) fn set_hash(&self, user: &str, hash: &str) -> anyhow::Result<()> {
        let changed = self.open(OpenFlags::SQLITE_OPEN_READ_WRITE, &|database| {
            database.execute("UPDATE users SET password = ?1 WHERE username = ?2", [hash, user])
        });
        let name = self.path.display();
        ensure!(changed.with_context(|| format!("cannot write {name}"))? == 1, "{name} has no user {user}");
        Ok(())
    }

    /// Lets `work` change the database.
    ///
    /// # Errors
    /// Fails if the database cannot be written.
    pub(crate) fn change(&self, work: &(dyn Fn(&Connection) -> rusqlite::Result<()> + Sync)) -> anyhow::Result<()> {
        self.open(OpenFlags::SQLITE_OPEN_READ_WRITE, work)
            .with_context(|| format!("cannot write {}", self.path.display()))
    }

    /// Opens the database as the user of the manager. That user can replace it and its journal, so root must not open them.
    fn open<T: Send>(
        &self,
        flags: OpenFlags,
        work: &(dyn Fn(&Connection) -> rusqlite::Result<T> + Sync),
    ) -> anyhow::Result<T> {
        Ok(Account::of_manager(&self.home)?.run(|| work(&Connection::open_with_flags(&self.path, flags)?))??)
    }
}
