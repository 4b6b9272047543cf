//! Keeps passwords that were changed or removed in the cluster from becoming valid again when Wazuh returns.
//!
//! The manager's database has the passwords from before the import. The cluster cannot give it newer ones, because Wazuh
//! does not know their hash format.

use muster_manager::Home;
use muster_wazuh::password_hash::{hash_for_setup, is_from_setup, is_same_password};

use super::Runner;
use crate::manager::passwords::handover_file;
use crate::manager_users::{FIRST_USERS, ManagerUsers};
use crate::password_generator;

impl Runner<'_> {
    /// Replaces each password of the manager's API that the cluster is not known to accept. The undo of the setup, which
    /// must follow, treats them like default passwords: it hands new ones for the first users to the operator.
    pub(super) fn retire_passwords(&mut self, home: &Home) -> anyhow::Result<()> {
        let users = ManagerUsers::of(home);
        let mut retired = users.hashes()?;
        retired.retain(|(_, hash)| !is_from_setup(hash));
        // A node that still runs holds its state, and its manager does not become the master.
        if !retired.is_empty() && self.node.is_none() {
            match self.stored_state() {
                Ok(saved) => retired.retain(|(name, hash)| {
                    let user = name.parse().ok().and_then(|name| saved.view.control.user(&name));
                    !user.is_some_and(|user| is_same_password(hash, user.password_hash.as_str()))
                }),
                Err(error) => progress!("warning: cannot read the cluster's passwords on this node's disk: {error:#}"),
            }
        }
        // The hashes reach the disk before they are replaced, so that a later command can roll back after a crash.
        self.journal.retired_hashes.extend(retired.iter().cloned());
        self.journal.save(self.machine)?;
        for (name, _) in retired {
            users.set_hash(&name, &hash_for_setup(password_generator::generate().reveal()))?;
            let next = match FIRST_USERS.contains(&name.as_str()) {
                true => format!("the new one is in {}", handover_file(home, &name).display()),
                false => "set a new one in Wazuh, or remove the user".to_owned(),
            };
            progress!(
                "warning: replaced the manager's password of {name:?}, which the cluster may have retired; {next}"
            );
        }
        Ok(())
    }

    /// Takes [`Self::retire_passwords`] back, because the node logs in to its manager with one of these passwords.
    pub(super) fn restore_passwords(&mut self) -> anyhow::Result<()> {
        let users = ManagerUsers::of(&self.home()?);
        self.journal.retired_hashes.iter().try_for_each(|(name, hash)| users.set_hash(name, hash))?;
        self.journal.retired_hashes.clear();
        self.journal.save(self.machine)
    }
}
