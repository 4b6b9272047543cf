//! Finds the users and permissions that the restoring node has last seen (`backup/access_copy.rs`).

#![cfg_attr(not(test), deny(clippy::disallowed_methods))] // runs as root

use std::path::{Path, PathBuf};
use std::sync::Arc;

use muster_control::{Control, User};
use muster_manager::setup::safe_fs;
use muster_raft::SavedState;

use super::data_dir;
use super::report::note;
use super::saved_state::timestamp_text;
use crate::config::host_files::ACCESS;

/// Returns the newest users in these data directories, if they are later than those of the backup. Adds a note for each
/// unreadable copy.
///
/// The users of a cluster that an earlier restore has started count too, but only beside a copy from the backup's cluster.
/// Without that copy, the earlier restore has taken the users of its own backup, which may be older than this one.
pub(super) fn find(saved: &SavedState, data_dirs: &[PathBuf], notes: &mut Vec<String>) -> Option<Arc<Control>> {
    let copies = Vec::from_iter(data_dirs.iter().flat_map(|data_dir| read_all(data_dir, notes)));
    // A snapshot from a data directory names no cluster.
    let (backup, cluster) = (&saved.view.control, saved.cluster.as_ref().filter(|cluster| !cluster.is_empty()));
    let of_cluster = copies.iter().filter(|copy| cluster.is_none() || copy.cluster.as_ref() == cluster);
    let own = of_cluster.map(|copy| &copy.view.control).find(|copy| copy.has_origin_of(backup))?;
    let time = |state: &Control| (state.clock(), state.index());
    let related = copies.iter().map(|copy| &copy.view.control).filter(|copy| copy.has_origin_of(own));
    related.max_by_key(|copy| time(copy)).filter(|copy| time(copy) > time(backup)).cloned()
}

fn read_all(data_dir: &Path, notes: &mut Vec<String>) -> Vec<SavedState> {
    let read = |path: &Path| {
        let owner = data_dir::owner(data_dir).map_err(anyhow::Error::msg)?;
        anyhow::Ok(SavedState::read(&safe_fs::read_as(&owner, path)?.unwrap_or_default()[..])?)
    };
    let paths = safe_fs::entries(&data_dir.join(ACCESS)).unwrap_or_else(|error| {
        notes.push(format!("skipped the copies of the users: {error}"));
        Vec::new()
    });
    // The name of an unfinished file has a dot.
    let finished = paths.iter().filter(|path| !path.file_name().unwrap_or_default().to_string_lossy().contains('.'));
    let mut skip = |path: &Path, error| notes.push(format!("skipped the users in {}: {error:#}", path.display()));
    finished.filter_map(|path| read(path).map_err(|error| skip(path, error)).ok()).collect()
}

/// Returns notes that say in what the later users differ from those of the backup.
pub(super) fn differences(backup: &Control, later: &Control) -> Vec<String> {
    let only_in = |state: &Control, other: &Control| {
        Vec::from_iter(state.users().filter(|user| other.user(&user.name).is_none()).map(|user| user.name.clone()))
    };
    let is_changed = |new: &&User| {
        backup.user(&new.name).is_some_and(|old| old.access != new.access || old.password_hash != new.password_hash)
    };
    let changed = Vec::from_iter(later.users().filter(is_changed).map(|user| &user.name));
    let (old, new) = (backup.security(), later.security());
    let has_same_permissions = old.mode() == new.mode()
        && old
            .roles()
            .map(|it| (it.id, &it.policies, &it.rules))
            .eq(new.roles().map(|it| (it.id, &it.policies, &it.rules)))
        && old.policies().map(|it| (it.id, &it.body)).eq(new.policies().map(|it| (it.id, &it.body)))
        && old.rules().map(|it| (it.id, &it.body, it.source)).eq(new.rules().map(|it| (it.id, &it.body, it.source)));
    let notes = [
        note("users that were removed after the backup", &only_in(backup, later)),
        note("users that were added after the backup", &only_in(later, backup)),
        note("users whose password or roles have changed after the backup", &changed),
        (!has_same_permissions).then(|| "roles, policies or role mappings have changed after the backup".to_owned()),
    ];
    let mut notes = Vec::from_iter(notes.into_iter().flatten());
    if !notes.is_empty() {
        let time = timestamp_text(later.clock().as_secs());
        notes.insert(0, format!("users, passwords and roles stay as of {time}, unless you add --restore-users"));
    }
    notes
}
