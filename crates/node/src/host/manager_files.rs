//! The agents and rule files that a manager has before it joins a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::ensure;
use muster_manager::Home;
use muster_manager::ruleset::list_files;
use muster_manager::setup::{Account, safe_fs};
use muster_wazuh::v4::KeyFile;

use super::machine::{ARCHIVES, Machine};

/// Name of the copy of `client.keys` in an archive.
const ARCHIVED_KEYS: &str = "client.keys";

/// Number of files that a note names.
const SHOWN_FILES: usize = 20;

/// Reads `client.keys` as the manager's user, because a rollback gives the content back to this user.
pub(super) fn keys(home: &Home) -> anyhow::Result<Vec<u8>> {
    Ok(safe_fs::read_as(&Account::of_manager(home)?, &home.client_keys())?.unwrap_or_default())
}

pub(super) fn has_agents(home: &Home) -> anyhow::Result<bool> {
    Ok(!KeyFile::parse(&keys(home)?).is_ok_and(|keys| keys.agents.is_empty()))
}

/// Keeps the agents with which the manager leaves its cluster, for [`has_own_agents`].
pub(super) fn archive_keys(home: &Home, archive: &Path) -> anyhow::Result<()> {
    if has_agents(home).unwrap_or(false) {
        safe_fs::write_private(&archive.join(ARCHIVED_KEYS), &keys(home)?)?;
    }
    Ok(())
}

/// Returns whether the manager has agents, other than those with which it left a cluster.
pub(super) fn has_own_agents(machine: &Machine, home: &Home) -> anyhow::Result<bool> {
    let keys = keys(home)?;
    let is_copy = |archive: &PathBuf| safe_fs::read(&archive.join(ARCHIVED_KEYS)).is_ok_and(|copy| copy == keys);
    Ok(has_agents(home)? && !safe_fs::entries(&machine.path(ARCHIVES))?.iter().any(is_copy))
}

/// Refuses a manager with agents unless it is a worker, whose master has the same agents.
pub(super) fn check_is_worker(home: &Home, is_worker: bool) -> anyhow::Result<()> {
    ensure!(
        is_worker,
        "this manager has agents and is not a Wazuh worker, so joining could lose them; import them with `muster \
         import` unless the cluster has them, and then empty {}",
        home.client_keys().display()
    );
    Ok(())
}

/// Returns a note about the rules, decoders and lists that only this host has. `cluster` has the paths by folder.
pub(super) fn extra_ruleset_files(home: &Home, cluster: &BTreeMap<String, Vec<String>>) -> Option<String> {
    let (etc, known) = (home.join("etc"), BTreeSet::from_iter(cluster.values().flatten().map(String::as_str)));
    let mut extra = match list_files(&etc) {
        Ok(files) => files,
        Err(error) => return Some(format!("cannot compare this host's rule files with the cluster: {error}")),
    };
    extra.retain(|path| cluster.contains_key(path.kind().folder()) && !known.contains(path.as_str()));
    let mut names = Vec::from_iter(extra.iter().take(SHOWN_FILES).map(|path| format!("etc/{path}")));
    names.extend((extra.len() > SHOWN_FILES).then(|| format!("and {} more", extra.len() - SHOWN_FILES)));
    (!extra.is_empty()).then(|| {
        format!(
            "the cluster lacks these files, so they stay active only on this host: {}; afterwards, delete them or add \
             them with `muster import --ruleset {}`",
            names.join(", "),
            etc.display()
        )
    })
}
