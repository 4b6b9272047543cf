//! Turns a backup into the first state of a new cluster.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))] // runs as root

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use clap::Args;
use muster_control::{AgentId, Control, KnownAgent, Timestamp};
use muster_manager::Home;
use muster_manager::setup::{Account, safe_fs};
use muster_raft::{MAX_CLOCK_SKEW, SavedState};
use muster_wazuh::v4::{ClientKeyLine, KeyFile};

use super::timestamp_text;
use crate::config::Config;
use crate::failure::{Exit, Failure};
use crate::new_passwords::NewPasswords;

/// Number of agents that a note names.
const SHOWN_AGENTS: usize = 10;

/// Options of the commands that restore a backup.
#[derive(Debug, Args)]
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
    #[arg(long, value_name = "NUMBER", default_value_t = 100_000)]
    id_gap: u32,
}

impl SeedArgs {
    /// Returns a text that differs if the options would give another state.
    pub(crate) fn fingerprint(&self) -> String {
        format!("{} {} {}", self.new_passwords, self.reset_clock, self.id_gap)
    }

    /// Corrects the clock, and protects the ids of agents that enrolled after the backup. Returns notes for the operator.
    pub(crate) fn prepare(&self, saved: &mut SavedState, manager: Option<&Home>) -> Vec<String> {
        let modified =
            manager.and_then(|home| home.client_keys().symlink_metadata().and_then(|file| file.modified()).ok());
        let saved_at = SystemTime::UNIX_EPOCH + Duration::from_millis(saved.view.control.clock().as_millis());
        let keys_are_older = modified.is_some_and(|modified| modified < saved_at);
        let mut notes = Vec::from_iter(check_clock(saved, self.reset_clock));
        let read = |home: &Home| safe_fs::read_as(&Account::of_manager(home)?, &home.client_keys());
        let keys = manager.map_or(Ok(None), read).unwrap_or_else(|error| {
            notes.push(format!("agents that enrolled after the backup are not recovered: {error}"));
            None
        });
        let control = Arc::make_mut(&mut saved.view.control);
        notes.extend(protect_later_agents(control, &keys.unwrap_or_default(), keys_are_older, self.id_gap));
        notes
    }

    /// Writes the data directory of the first node, as the user who will run it.
    ///
    /// # Errors
    /// Fails if the directory has data, or the cluster id has not changed.
    pub(crate) async fn write(&self, saved: &mut SavedState, config: &Config, user: &Account) -> Result<(), Failure> {
        let (directory, cluster) = (config.node.replica_dir(), &config.cluster.id);
        muster_raft::check_restore(saved, &directory, cluster)?;
        let passwords = if self.new_passwords { Some(NewPasswords::create(&config.users).await?) } else { None };
        let signing_key = muster_http::generate_signing_key().map_err(|error| Failure::new(Exit::Other, error))?;
        let write = || {
            if let Some(passwords) = passwords {
                saved.view.control = Arc::new(saved.view.control.as_ref().clone().with_passwords(&passwords.users()?));
                passwords.save_draft(&config.node.data_dir)?;
            }
            Ok(muster_raft::restore(saved, &directory, cluster, signing_key)?)
        };
        user.run(write).map_err(|error| Failure::new(Exit::Other, error))?
    }
}

/// Adds the agents and keys of a `client.keys` that the state lacks. The gap is still needed: that file may be behind too.
///
/// A file that `is_older` than the backup replaces no key, because its keys may be those that the backup has retired.
fn protect_later_agents(control: &mut Control, keys: &[u8], is_older: bool, gap: u32) -> Vec<String> {
    let (mut known, mut highest, mut damaged) = (Vec::new(), AgentId::MANAGER, 0);
    // Line by line, so that one damaged line loses no other agent.
    for line in muster_cli::input::text_file::to_utf8(keys.to_vec()).split(|byte| *byte == b'\n') {
        let file = KeyFile::parse(line).inspect_err(|_| damaged += 1).unwrap_or_default();
        highest = file.removed.into_iter().fold(highest, AgentId::max);
        known.extend(file.agents.into_iter().filter_map(known_agent));
    }
    let mut kept = Vec::new();
    for line in known.iter_mut().filter(|_| is_older) {
        if let Some(agent) =
            control.agents().get(line.id).filter(|agent| agent.name == line.name && agent.key != line.key)
        {
            line.key = agent.key.clone();
            kept.push(line.id);
        }
    }
    let (later, mut notes) = (control.recover_agents(known), Vec::new());
    if !kept.is_empty() {
        notes.push(format!(
            "agents that keep their key from the backup, because client.keys is older: {}",
            listed(&kept)
        ));
    }
    if !later.recovered.is_empty() {
        let agents = listed(&later.recovered);
        notes.push(format!("agents recovered from the manager's client.keys, without their groups: {agents}"));
    }
    if !later.rekeyed.is_empty() {
        let agents = listed(&later.rekeyed);
        notes.push(format!("agents that get their key from the manager's client.keys, not from the backup: {agents}"));
    }
    if !later.conflicting.is_empty() {
        let agents = listed(&later.conflicting);
        notes.push(format!("agents not recovered, because their id, name or address is taken in the backup: {agents}"));
    }
    notes.extend(
        (damaged > 0).then(|| format!("skipped {damaged} of the lines in client.keys, because they are damaged")),
    );
    notes.push(match control.skip_agent_ids(highest, gap) {
        Some(next) => format!("new agents get ids from {next}"),
        None => format!("too few agent ids are left to skip {gap}, so an id may be used twice; see --id-gap"),
    });
    notes
}

fn known_agent(ClientKeyLine { id, name, address, key }: ClientKeyLine) -> Option<KnownAgent> {
    Some(KnownAgent { id: id.parse().ok()?, name, key, address: address.to_string().parse().ok()? })
}

fn listed(agents: &[AgentId]) -> String {
    let shown = Vec::from_iter(agents.iter().take(SHOWN_AGENTS).map(AgentId::to_string)).join(", ");
    if agents.len() > SHOWN_AGENTS { format!("{shown} and {} more", agents.len() - SHOWN_AGENTS) } else { shown }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(lines: &[&str]) -> Vec<u8> {
        lines.iter().flat_map(|line| format!("{line} any {}\r\n", "a".repeat(64)).into_bytes()).collect()
    }

    /// Restores a backup of the agents `web` and `db` beside these lines. Returns the agents and the notes.
    fn restore(lines: &[&str]) -> (Vec<String>, String) {
        let mut control = Control::at_level(muster_control::FeatureLevel::NEWEST, Timestamp::default());
        protect_later_agents(&mut control, &keys(&["001 web", "002 db"]), false, 0);
        let notes = protect_later_agents(&mut control, &keys(lines), false, 1000).join("\n");
        (control.agents().iter().map(|agent| format!("{} {}", agent.id, agent.name)).collect(), notes)
    }

    #[test]
    fn later_agents_keep_their_ids() {
        let (agents, notes) = restore(&["001 web", "003 damaged line", "004 later", "007 !removed"]);
        assert_eq!(agents, ["001 web", "002 db", "004 later"]);
        assert!(
            notes.contains("groups: 004\n") && notes.contains("skipped 1 of") && notes.ends_with("from 1008"),
            "{notes}"
        );
    }

    #[test]
    fn later_key_is_recovered_and_reported() {
        let mut control = Control::at_level(muster_control::FeatureLevel::NEWEST, Timestamp::default());
        protect_later_agents(&mut control, &keys(&["001 web"]), false, 0);
        let key = "b".repeat(64);
        let notes = protect_later_agents(&mut control, format!("001 web any {key}\n").as_bytes(), true, 0);
        assert_ne!(control.agents().get(AgentId::new(1)).unwrap().key.to_string(), key);
        assert!(notes[0].ends_with("because client.keys is older: 001"), "{notes:?}");
        let notes = protect_later_agents(&mut control, format!("001 web any {key}\n").as_bytes(), false, 0);
        assert_eq!(control.agents().get(AgentId::new(1)).unwrap().key.to_string(), key);
        assert!(notes[0].ends_with("not from the backup: 001"), "{notes:?}");
    }

    #[test]
    fn ids_have_a_gap_without_a_manager() {
        assert_eq!(restore(&[]).1, "new agents get ids from 1003");
        assert!(restore(&["99999990 last"]).1.contains("too few agent ids"));
    }

    #[test]
    fn later_agent_replaces_only_a_registration_that_is_gone() {
        let (agents, notes) = restore(&["002 renamed", "003 web", "004 db"]);
        assert_eq!(agents, ["002 db", "003 web"]);
        assert!(notes.contains("in the backup: 004\n") && notes.ends_with("from 1005"), "{notes}");
    }
}
