//! Decides whether the node takes its sources of agent packages from the manager.

use muster_manager::setup::{OssecConf, Record, Settings};

use super::host::Host;

/// Returns the settings for `[upgrades]`. The section must be equal on all hosts, so only the first setup adds it, and
/// only if neither the operator nor the cluster has decided on it. Call this before the configuration gets `manager.home`.
///
/// # Errors
/// Fails if the record of an earlier setup is unreadable.
pub(super) fn settings(host: &Host, conf: &OssecConf) -> anyhow::Result<Settings> {
    let upgrades = &host.config.upgrades;
    if upgrades.directory.is_some() || upgrades.repository.is_some() {
        return Ok(Settings::default());
    }
    // After the move, another tool may have written the earlier `ossec.conf` again.
    let is_set_up = host.config.manager.is_some() && (!conf.serves_agents() || !Record::read(&host.home)?.is_empty());
    if is_set_up || host.has_shared_settings {
        let note = "agent upgrades have no source of packages; to add one, set upgrades.repository on all hosts, see \
                    docs/reference/host-commands.md#agent-upgrades";
        return Ok(Settings { list: Vec::new(), notes: vec![note.to_owned()] });
    }
    Ok(conf.upgrades())
}
