//! The steps that give the first node of a cluster its data: from the manager, or from a backup.

use std::time::Duration;

use anyhow::{Context, anyhow};
use muster_manager::Home;
use muster_manager::setup::{Account, safe_fs};
use muster_raft::SavedState;
use muster_wazuh::password_hash::{is_from_setup, is_imported_password};
use toml::Table;

use super::Runner;
use crate::config::Config;
use crate::host::login::{Credentials, Login, generated_passwords};
use crate::host::machine::wait_for;
use crate::host::temporary_node::TemporaryNode;
use crate::host::{invitation, machine};
use crate::manager_users::ManagerUsers;
use crate::new_passwords::PASSWORDS;
use crate::restore::{SeedArgs, keep_enrollment_closed};

/// Time in which a restored cluster has to create the join tokens.
const TOKEN_TIMEOUT: Duration = Duration::from_secs(10);

/// The input of `restore`.
pub(in crate::host) struct Backup<'a> {
    pub(in crate::host) saved: SavedState,
    pub(in crate::host) args: &'a SeedArgs,
    /// An administrator of the backup, who creates the join tokens. `None`: the user `wazuh` with its new password.
    pub(in crate::host) administrator: Option<Credentials>,
}

impl Runner<'_> {
    pub(super) async fn create_cluster(&mut self) -> anyhow::Result<()> {
        progress!("Creating the cluster");
        self.journal.clear_data()?; // Wazuh may have enrolled agents since an earlier attempt
        let config = self.start_cluster().await?;
        // The tokens come first, because the import replaces the password of this login.
        self.login = Some(Login::first(&config).await?);
        self.create_tokens().await
    }

    pub(super) async fn restore_backup(&mut self) -> anyhow::Result<()> {
        progress!("Restoring the backup");
        let Backup { mut saved, args, administrator } = self.options.backup.take().context("there is no backup")?;
        self.journal.clear_data()?;
        self.journal.invitations.clear();
        let config = self.machine.config()?;
        for note in args.prepare(&mut saved, std::slice::from_ref(&config.node.data_dir), self.journal.home().as_ref())
        {
            progress!("  {note}");
        }
        if let Some(task) = keep_enrollment_closed(&mut saved, &config) {
            progress!("  {task}");
        }
        let owner = Account::of_owner(&config.node.data_dir)?;
        args.write(&mut saved, &config, &config.node.replica_dir(), &owner)
            .await
            .map_err(|failure| anyhow!("{failure}"))?;
        drop(saved);
        let config = self.start_cluster().await?;
        if self.options.hosts == 1 {
            return Ok(());
        }
        // The host serves no agents right now, so a user who may not create tokens must not stop the restore.
        let invited = async {
            self.login = Some(match administrator {
                Some(credentials) => Login::new(&config, credentials).await?,
                None => Login::first(&config).await?,
            });
            // The cluster of an old backup first has to raise its feature level.
            wait_for("the join tokens", TOKEN_TIMEOUT, async || self.create_tokens().await).await
        };
        if let Err(error) = invited.await {
            progress!("warning: no join tokens: {error:#}; run `muster host token`, and add --rejoin to its command");
        }
        Ok(())
    }

    /// Starts the temporary node, and returns its configuration.
    async fn start_cluster(&mut self) -> anyhow::Result<Config> {
        let node = self.node.insert(TemporaryNode::start(self.machine, self.journal)?);
        node.ready().await?;
        Ok(node.config.clone())
    }

    async fn create_tokens(&mut self) -> anyhow::Result<()> {
        self.journal.invitations.clear();
        for _ in 1..self.options.hosts {
            let created = invitation::create(self.session()?.1, None).await?;
            self.journal.invitations.push(created);
        }
        self.journal.save(self.machine)
    }

    pub(super) fn import_manager(&mut self) -> anyhow::Result<()> {
        progress!("Importing");
        let (home, (node, login)) = (self.home()?, self.session()?);
        progress!("{}", import(login, &home).context("the import failed")?.trim_end());
        forget_replaced_passwords(&node.config, &home)
    }
}

/// Imports the manager, and returns the indented report.
pub(in crate::host) fn import(login: &mut Login, home: &Home) -> anyhow::Result<String> {
    let report =
        machine::output(login.command("import")?.args(["--reserved-passwords", "--manager"]).arg(home.path()))?;
    Ok(report.lines().flat_map(|line| ["  ", line, "\n"]).collect())
}

/// Leaves only those generated passwords in their file that still work after the import.
fn forget_replaced_passwords(config: &Config, home: &Home) -> anyhow::Result<()> {
    let path = config.node.data_dir.join(PASSWORDS);
    let mut valid = Table::new();
    for (user, password) in generated_passwords(config) {
        let is_imported = |hash: String| !is_from_setup(&hash) && is_imported_password(&hash, &user) == Some(false);
        if !ManagerUsers::of(home).hash(&user)?.is_some_and(is_imported) {
            valid.insert(user, password.reveal().into());
        }
    }
    if valid.is_empty() {
        return Ok(safe_fs::remove(&path)?);
    }
    let write = || safe_fs::write_private(&path, valid.to_string().as_bytes());
    Ok(Account::of_owner(&config.node.data_dir)?.run(write)??)
}
