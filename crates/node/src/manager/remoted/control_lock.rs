//! The lock that `wazuh-control` holds while it starts or stops the daemons: a directory with the id of its owner.
//!
//! Without the lock, a start of the manager would fail if remoted ended too early, and a stop could leave a remoted behind.

use std::path::PathBuf;

use muster_manager::Home;
use muster_manager::setup::safe_fs;
use rustix::fs::{CWD, RenameFlags, renameat_with};

use super::process_exists;
use crate::manager::safe_input;

/// The held lock. It appears and disappears in one step, because `wazuh-control` never takes over a lock without an owner.
pub(super) struct ControlLock {
    path: PathBuf,
    draft: PathBuf,
}

impl ControlLock {
    /// Takes the lock if it is free, and if `is_needed` holds both before and afterwards.
    pub(super) fn take_if(home: &Home, is_needed: impl Fn() -> bool) -> anyhow::Result<Option<Self>> {
        let (path, draft) = (home.join("var/start-script-lock"), home.join("var/start-script-lock.muster"));
        if !is_needed() {
            return Ok(None);
        }
        if path.exists() {
            let owner = safe_input::text(&path.join("pid")).ok().and_then(|id| id.trim().parse().ok());
            if owner.is_none_or(process_exists) {
                return Ok(None);
            }
            safe_fs::remove(&path)?; // a start that fails can leave it behind
        }
        safe_fs::create_dir(&draft, 0o700)?;
        safe_fs::write_private(&draft.join("pid"), format!("{}\n", std::process::id()).as_bytes())?;
        match renameat_with(CWD, &draft, CWD, &path, RenameFlags::NOREPLACE) {
            Err(rustix::io::Errno::EXIST) => return Ok(None),
            renamed => renamed?,
        }
        let lock = Self { path, draft };
        Ok(is_needed().then_some(lock))
    }
}

impl Drop for ControlLock {
    fn drop(&mut self) {
        _ = safe_fs::rename(&self.path, &self.draft).and_then(|()| safe_fs::remove(&self.draft));
    }
}
