//! What the manager on a restoring host knows about the agents after the backup.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))] // runs as root

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use muster_cli::import::{AgentGroups, read_agent_groups};
use muster_control::{AgentId, Control, FeatureLevel, GroupName, KnownAgent, Timestamp};
use muster_manager::Home;
use muster_manager::setup::{Account, safe_fs};
use muster_wazuh::v4::{ClientKeyLine, KeyFile};

use super::report::note;

/// The agents in a manager's `client.keys`.
#[derive(Debug, Default)]
pub(super) struct ManagerAgents {
    agents: Vec<KnownAgent>,
    /// Highest id that the file reserves for a removed agent.
    last_removed: Option<AgentId>,
    /// For each damaged line, the id at its start.
    damaged: Vec<Option<AgentId>>,
    /// Whether the file was last modified before the backup.
    is_older: bool,
}

impl ManagerAgents {
    /// Reads `client.keys`, and the groups in `global.db`. Adds a note if a file is unreadable.
    pub(super) fn read(home: &Home, saved_at: Timestamp, notes: &mut Vec<String>) -> Self {
        let read = || safe_fs::read_as(&Account::of_manager(home)?, &home.client_keys());
        let keys = read().unwrap_or_else(|error| {
            notes.push(format!("agents that enrolled or were removed after the backup are unknown: {error}"));
            None
        });
        let path = home.join("queue/db/global.db");
        let read = || Account::of_manager(home)?.run(|| read_agent_groups(&path))?;
        let groups = path.exists().then(read).transpose().unwrap_or_else(|error: anyhow::Error| {
            notes.push(format!("recovered agents lose their groups: {}: {error:#}", path.display()));
            None
        });
        let modified = home.client_keys().symlink_metadata().and_then(|file| file.modified());
        let saved_at = SystemTime::UNIX_EPOCH + Duration::from_millis(saved_at.as_millis());
        let is_older = modified.is_ok_and(|modified| modified < saved_at);
        Self { is_older, ..Self::parse(&keys.unwrap_or_default(), groups.unwrap_or_default()) }
    }

    fn parse(keys: &[u8], mut groups: AgentGroups) -> Self {
        let mut this = Self::default();
        // Line by line, so that one damaged line loses no other agent.
        for line in muster_cli::input::text_file::to_utf8(keys.to_vec()).split(|byte| *byte == b'\n') {
            let Ok(file) = KeyFile::parse(line) else {
                let text = String::from_utf8_lossy(line);
                this.damaged.push(text.split_whitespace().next().and_then(|id| id.parse().ok()));
                continue;
            };
            this.last_removed = file.removed.into_iter().chain(this.last_removed).max();
            this.agents.extend(file.agents.into_iter().filter_map(|ClientKeyLine { id, name, address, key }| {
                let id = id.parse().ok()?;
                let (groups, info) = [name.to_string(), key.to_string()]
                    .into_iter()
                    .find_map(|text| groups.remove(&(id, text)))
                    .unwrap_or_default();
                Some(KnownAgent { id, name, key, address: address.to_string().parse().ok()?, groups, info })
            }));
        }
        this
    }

    /// Repeats the enrollments and removals after the backup, and returns notes for the operator. The `gap` in the ids
    /// is still needed, because the file may be behind too.
    pub(super) fn update(mut self, control: &mut Control, restores_removed: bool, gap: u32) -> Vec<String> {
        let (kept, mut removed) = (self.discard_older_keys(control), self.removed_since(control, gap));
        // An older state cannot withhold the default group, so there only an ordinary group keeps its secrets away.
        if control.feature_level() >= FeatureLevel::V0_8 {
            let waiting = GroupName::waiting_group();
            self.agents.iter_mut().for_each(|agent| agent.groups.retain(|group| *group != waiting));
        }
        let later = control.recover_agents(self.agents);
        // A machine that has enrolled again has replaced its registration already.
        removed.retain(|id| !restores_removed && control.agents().get(*id).is_some());
        control.repeat_removals(&removed);
        let damaged = self.damaged.len();
        let next_id = match control.skip_agent_ids(self.last_removed.unwrap_or(AgentId::MANAGER), gap) {
            Some(next) => format!("new agents get ids from {next}"),
            None => format!("too few agent ids are left to skip {gap}, so an id may be used twice; see --id-gap"),
        };
        let notes = [
            note("agents that keep their key from the backup, because client.keys is older", &kept),
            note("agents recovered from the manager", &later.recovered),
            note(
                "groups that the backup lacks, whose members get no files until you upload agent.conf again",
                &later.new_groups,
            ),
            note("agents that get their key from the manager's client.keys, not from the backup", &later.rekeyed),
            note("agents not recovered, because their id, name or address is taken in the backup", &later.conflicting),
            note("agents removed after the backup stay removed, unless you add --restore-removed-agents", &removed),
            (damaged > 0).then(|| format!("skipped {damaged} of the lines in client.keys, because they are damaged")),
            Some(next_id),
        ];
        notes.into_iter().flatten().collect()
    }

    /// An older file replaces no key, because its keys may be those that the backup has retired. Returns these agents.
    fn discard_older_keys(&mut self, control: &Control) -> Vec<AgentId> {
        let mut kept = Vec::new();
        for line in self.agents.iter_mut().filter(|_| self.is_older) {
            let agent = control.agents().get(line.id);
            if let Some(agent) = agent.filter(|it| it.has_name(line.name.as_str()) && it.key != line.key) {
                line.key = agent.key.clone();
                kept.push(line.id);
            }
        }
        kept
    }

    /// Returns the agents of the backup that the file proves to be removed.
    ///
    /// A node writes all agents, and always a line with the highest id that the cluster has assigned. So a missing id
    /// below that line was removed, while a higher one may only be unknown, as in a new manager or an old copy. A file
    /// that has another machine under an id of the backup is from another fleet, and proves nothing.
    ///
    /// The restore of an older backup has skipped `gap` ids, and never knew the agents that had them. Its ids continue
    /// less than `gap` above those of this backup. Such lines prove nothing either.
    fn removed_since(&self, control: &Control, gap: u32) -> Vec<AgentId> {
        let is_another = |line: &KnownAgent| {
            control
                .agents()
                .get(line.id)
                .is_some_and(|agent| !agent.has_name(line.name.as_str()) && agent.key != line.key)
        };
        if self.is_older || self.agents.iter().any(is_another) {
            return Vec::new();
        }
        let ids = || self.agents.iter().map(|line| line.id).chain(self.last_removed);
        let last = control.last_agent().get();
        let after_older_backup = last.saturating_add(gap / 2)..last.saturating_add(gap);
        let has_skipped = ids().any(|id| after_older_backup.contains(&id.get()));
        let highest = ids().filter(|id| !has_skipped || id.get() < after_older_backup.start).max();
        let present: BTreeSet<_> =
            self.agents.iter().map(|line| line.id).chain(self.damaged.iter().flatten().copied()).collect();
        control
            .agents()
            .iter()
            .map(|agent| agent.id)
            .filter(|id| Some(*id) <= highest && !present.contains(id))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each line gets a key that depends on its id.
    fn manager(lines: &[&str], groups: AgentGroups) -> ManagerAgents {
        let keys = lines.iter().flat_map(|line| format!("{line} any {:a>64}\r\n", &line[..3]).into_bytes());
        ManagerAgents::parse(&Vec::from_iter(keys), groups)
    }

    fn with(lines: &[&str]) -> ManagerAgents {
        manager(lines, AgentGroups::new())
    }

    fn backup() -> Control {
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        with(&["001 web", "002 db"]).update(&mut control, false, 0);
        control
    }

    /// Restores a backup of the agents `web` and `db` beside a manager. Returns the agents and the notes.
    fn restore(manager: ManagerAgents, restores_removed: bool) -> (String, String) {
        let mut control = backup();
        let notes = manager.update(&mut control, restores_removed, 1000).join("\n");
        (Vec::from_iter(control.agents().iter().map(|agent| format!("{} {}", agent.id, agent.name))).join(", "), notes)
    }

    #[test]
    fn later_agents_keep_their_ids() {
        let (agents, notes) = restore(with(&["001 web", "002 damaged line", "004 later", "007 !removed"]), false);
        assert_eq!(agents, "001 web, 002 db, 004 later");
        assert!(
            notes.contains("manager: 004\n") && notes.contains("skipped 1 of") && notes.ends_with("from 1008"),
            "{notes}"
        );
    }

    #[test]
    fn later_agents_keep_their_groups() {
        let groups = || ["shop", "default"].map(|name| name.parse().unwrap()).to_vec();
        let rows = [(3, "later"), (4, "another machine")]
            .map(|(id, name)| ((AgentId::new(id), name.to_owned()), (groups(), Default::default())));
        let mut control = backup();
        let notes =
            manager(&["001 web", "002 db", "003 later", "004 last"], rows.into()).update(&mut control, false, 0);
        let groups_of = |id| control.agents().get(AgentId::new(id)).unwrap().groups.to_vec();
        assert_eq!([groups_of(3), groups_of(4)], [groups(), Vec::new()]);
        assert!(control.group(&groups()[0]).is_some() && notes[1].ends_with("again: shop"), "{notes:?}");
    }

    #[test]
    fn later_agent_that_was_renamed_keeps_its_groups() {
        let (id, groups) = (AgentId::new(3), vec!["shop".parse().unwrap()]);
        let rows = ["renamed".to_owned(), format!("{:a>64}", "003")]
            .map(|text| ((id, text), (groups.clone(), Default::default())));
        let mut control = backup();
        manager(&["001 web", "002 db", "003 later"], rows.into()).update(&mut control, false, 0);
        assert_eq!(control.agents().get(id).unwrap().groups.to_vec(), groups);
    }

    #[test]
    fn waiting_agent_keeps_its_group_only_in_an_older_backup() {
        let (id, waiting) = (AgentId::new(1), vec![GroupName::waiting_group()]);
        for (level, expected) in [(FeatureLevel::V0_7, waiting.clone()), (FeatureLevel::V0_8, Vec::new())] {
            let mut control = Control::at_level(level, Timestamp::default());
            let rows = [((id, "later".to_owned()), (waiting.clone(), Default::default()))];
            manager(&["001 later"], rows.into()).update(&mut control, false, 0);
            assert_eq!(control.agents().get(id).unwrap().groups.to_vec(), expected, "{level}");
        }
    }

    #[test]
    fn removed_agents_stay_removed() {
        for (lines, expected) in
            [(&["002 db"][..], "002 db"), (&["001 web", "002 !removed"], "001 web"), (&["002 !removed"], "")]
        {
            let (agents, notes) = restore(with(lines), false);
            assert!(agents == expected && notes.contains("--restore-removed-agents: 00"), "{agents}: {notes}");
            assert_eq!(restore(with(lines), true).0, "001 web, 002 db");
        }
    }

    #[test]
    fn file_that_may_not_know_an_agent_removes_nothing() {
        let older = ManagerAgents { is_older: true, ..with(&["002 db"]) };
        let other_fleet = ManagerAgents::parse(format!("002 mail any {:b>64}", "").as_bytes(), AgentGroups::new());
        for manager in [with(&[]), with(&["001 web"]), older, other_fleet] {
            assert_eq!(restore(manager, false).0, "001 web, 002 db");
        }
    }

    #[test]
    fn earlier_restore_of_an_older_backup_removes_nothing() {
        // That backup had only `web`, so its restore has skipped the ids up to 1001.
        assert_eq!(restore(with(&["001 web", "1001 !removed"]), false).0, "001 web, 002 db");
        assert_eq!(restore(with(&["001 web", "1002 !removed"]), false).0, "001 web", "it was this backup");
    }

    #[test]
    fn later_key_is_recovered_and_reported() {
        let (mut control, key) = (backup(), "b".repeat(64));
        for (is_older, words) in [(true, "because client.keys is older: 001"), (false, "not from the backup: 001")] {
            let manager = ManagerAgents::parse(format!("001 web any {key}\n").as_bytes(), AgentGroups::new());
            let notes = ManagerAgents { is_older, ..manager }.update(&mut control, false, 0);
            assert_eq!(control.agents().get(AgentId::new(1)).unwrap().key.to_string() != key, is_older);
            assert!(notes[0].ends_with(words), "{notes:?}");
        }
    }

    #[test]
    fn ids_have_a_gap_without_a_manager() {
        assert_eq!(restore(with(&[]), false).1, "new agents get ids from 1003");
        assert!(restore(with(&["99999990 last"]), false).1.contains("too few agent ids"));
    }

    #[test]
    fn later_agent_replaces_only_a_registration_that_is_gone() {
        let (agents, notes) = restore(with(&["002 renamed", "003 web", "004 db"]), false);
        assert_eq!(agents, "002 db, 003 web");
        assert!(notes.contains("in the backup: 004\n") && notes.ends_with("from 1005"), "{notes}");
    }
}
