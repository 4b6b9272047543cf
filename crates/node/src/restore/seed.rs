//! Turns a backup into the first state of a new cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use clap::Args;
use muster_control::{Control, Timestamp};
use muster_manager::Home;
use muster_manager::setup::Account;
use muster_raft::{MAX_CLOCK_SKEW, SavedState};

use super::later_access;
use super::manager_agents::ManagerAgents;
use super::saved_state::timestamp_text;
use crate::config::Config;
use crate::failure::{Exit, Failure};
use crate::new_passwords::NewPasswords;

/// Default of `--id-gap`.
const ID_GAP: u32 = 100_000;

/// Options that change the restored state.
#[derive(Clone, Debug, Args)]
pub(crate) struct SeedArgs {
    /// Reset the passwords of wazuh and wazuh-wui, if you have lost them. The new passwords come from
    /// users.wazuh_password and users.wazuh_wui_password. If these are not set, passwords are generated and saved to
    /// passwords.toml in the data directory.
    #[arg(long)]
    pub(crate) new_passwords: bool,
    /// If the cluster clock is in the future, reset it to this machine's time. Make sure that this machine's clock is
    /// correct first.
    #[arg(long)]
    reset_clock: bool,
    /// Number of agent ids to skip, because the previous cluster may have assigned them after the backup.
    #[arg(long, value_name = "NUMBER", default_value_t = ID_GAP)]
    id_gap: u32,
    /// Bring back the agents that were removed after the backup, for example by mistake. By default, they stay removed
    /// if the manager on this host knows of their removal.
    #[arg(long)]
    restore_removed_agents: bool,
    /// Bring back the users, passwords and roles of the backup, for example because an intruder has changed them. By
    /// default, they stay as this node has last seen them.
    #[arg(long)]
    restore_users: bool,
}

impl SeedArgs {
    /// The default options, with `--new-passwords`.
    pub(crate) const NEW_PASSWORDS: Self = Self {
        new_passwords: true,
        reset_clock: false,
        id_gap: ID_GAP,
        restore_removed_agents: false,
        restore_users: false,
    };

    /// Returns a text that differs if the options would give another state.
    pub(crate) fn fingerprint(&self) -> String {
        let removed = if self.restore_removed_agents { " with removed agents" } else { "" };
        let users = if self.restore_users { " with users" } else { "" };
        format!("{} {} {}{removed}{users}", self.new_passwords, self.reset_clock, self.id_gap)
    }

    /// Returns a state with the users of the new cluster, unless they are those of the backup. Adds notes for the operator.
    pub(crate) fn later_users(
        &self,
        saved: &SavedState,
        data_dirs: &[PathBuf],
        notes: &mut Vec<String>,
    ) -> Option<Arc<Control>> {
        later_access::find(saved, if self.restore_users { &[] } else { data_dirs }, notes)
    }

    /// Corrects the clock, and adds what the nodes with these data directories and the manager know of the time after the
    /// backup. Returns notes for the operator.
    pub(crate) fn prepare(&self, saved: &mut SavedState, data_dirs: &[PathBuf], manager: Option<&Home>) -> Vec<String> {
        let (saved_at, mut notes) = (saved.view.control.clock(), Vec::new());
        if let Some(later) = self.later_users(saved, data_dirs, &mut notes) {
            notes.extend(later_access::differences(&saved.view.control, &later));
            Arc::make_mut(&mut saved.view.control).take_access_of(&later);
        }
        notes.extend(check_clock(saved, self.reset_clock));
        let agents = manager.map(|home| ManagerAgents::read(home, saved_at, &mut notes)).unwrap_or_default();
        let control = Arc::make_mut(&mut saved.view.control);
        notes.extend(agents.update(control, self.restore_removed_agents, self.id_gap));
        notes
    }

    /// Writes the state of the first node to `directory`, as the user who will run it.
    ///
    /// # Errors
    /// Fails if the directory has data, or the cluster id has not changed.
    pub(crate) async fn write(
        &self,
        saved: &mut SavedState,
        config: &Config,
        directory: &Path,
        user: &Account,
    ) -> Result<(), Failure> {
        let cluster = &config.cluster.id;
        muster_raft::check_restore(saved, directory, cluster)?;
        let passwords = if self.new_passwords { Some(NewPasswords::create(&config.users).await?) } else { None };
        let signing_key = muster_http::generate_signing_key().map_err(|error| Failure::new(Exit::Other, error))?;
        let write = || {
            if let Some(passwords) = passwords {
                saved.view.control = Arc::new(saved.view.control.as_ref().clone().with_passwords(&passwords.users()?));
                passwords.save_draft(&config.node.data_dir)?;
            }
            Ok(muster_raft::restore(saved, directory, cluster, signing_key)?)
        };
        user.run(write).map_err(|error| Failure::new(Exit::Other, error))?
    }
}

/// Sets a clock that is in the future back, if `must_reset`. Returns a note for the operator.
fn check_clock(saved: &mut SavedState, must_reset: bool) -> Option<String> {
    let now = Timestamp::default().plus(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().into());
    let clock = saved.view.control.clock();
    let [from, to] = [clock, now].map(|time| timestamp_text(time.as_secs()));
    if clock <= now.plus(MAX_CLOCK_SKEW.into()) {
        must_reset.then(|| format!("the cluster clock was not reset: {from} is not in the future"))
    } else if must_reset {
        saved.view.control = Arc::new(saved.view.control.rewound_to(now));
        Some(format!("the cluster clock was set back from {from} to {to}"))
    } else {
        Some(format!(
            "warning: the cluster clock shows {from}, but this machine shows {to}; if this machine is right, restore with \
             --reset-clock instead"
        ))
    }
}
