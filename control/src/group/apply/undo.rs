//! Undo of the last change of a group file, or of the groups of agents.
//!
//! An undo stores the version that it replaces, so it can be undone in the same way.

use std::sync::Arc;

use crate::agent::apply::selection::each_agent;
use crate::agent::{Agent, Status};
use crate::base::{Action, AgentId, AgentSet, FeatureLevel, GroupName, LogIndex, Lookup, Refusal, Shared};
use crate::control::{ApplyContext, Control};
use crate::group::{FilePath, GroupFile, GroupFiles, PreviousContent, PreviousGroups, PutGroupFile, RemoveGroupFile};
use crate::log::Outcome;
use crate::security::{Resource, Scope};

impl Control {
    /// Restores all files, or the groups of all agents, whose last change is this log entry. Leaves out objects that the
    /// author may not change.
    pub(crate) fn undo_group_change(&mut self, change: LogIndex, context: &ApplyContext) -> Outcome {
        match self.previous_files(change, &context.permissions.scope(Action::GroupUpdateConfig)) {
            Ok(files) if files.is_empty() => {}
            Ok(files) => return self.restore_files(&files, context),
            Err(refusal) => return Outcome::Refused(refusal),
        }
        let is_changed =
            |agent: &&Arc<Agent>| agent.previous_groups.as_ref().is_some_and(|previous| previous.changed_by == change);
        let agents = AgentSet::Among(self.agents.iter().filter(is_changed).map(|agent| agent.id).collect());
        let selected = match self.select_agents(&agents, Action::AgentModifyGroup, context) {
            Ok((agents, _)) if agents.is_empty() => return Outcome::Refused(Refusal::NothingToUndo),
            Ok(selected) => selected,
            Err(refusal) => return Outcome::Refused(refusal),
        };
        if let Err(refusal) =
            self.reserve_agent_work(context, || self.total_cost(selected.0.iter().map(|agent| self.undo_cost(*agent))))
        {
            return Outcome::Refused(refusal);
        }
        let assignable = context.permissions.scope(Action::GroupModifyAssignments);
        let groups =
            self.groups.keys().map(|group| (group.clone(), assignable.allows(Resource::Group(group)))).collect();
        Outcome::Agents(each_agent(selected, |agent| self.restore_groups(agent, &groups, context)))
    }

    /// Returns the changes that restore the files whose last change is this log entry.
    ///
    /// # Errors
    /// If the former content of one of them is not stored.
    fn previous_files(&self, change: LogIndex, writable: &Scope) -> Result<Vec<PutGroupFile>, Refusal> {
        let changed = self.files.iter().filter(|(_, file)| file.revision == change);
        let writable = changed.filter(|(group, _)| writable.allows(Resource::Group(group)));
        let replaced = writable.filter_map(|(group, file)| Some((group, file, file.previous.as_ref()?)));
        let restored = replaced.map(|(group, file, previous)| {
            let content = previous.content.clone().ok_or(Refusal::PreviousNotStored)?;
            Ok(PutGroupFile { group: group.clone(), path: file.path.clone(), content, keep: false })
        });
        restored.collect()
    }

    /// Writes all files or none.
    fn restore_files(&mut self, files: &[PutGroupFile], context: &ApplyContext) -> Outcome {
        let mut next = self.clone(); // shares all unchanged data
        for file in files {
            if let Outcome::Refused(refusal) = next.put_group_file(file, context) {
                return Outcome::Refused(refusal);
            }
        }
        self.continue_as(next);
        Outcome::Done
    }

    /// Restores the manual groups of an agent, except those that were removed. `assignable` has all existing groups, and
    /// whether the author may change their members.
    fn restore_groups(
        &mut self,
        id: AgentId,
        assignable: &Lookup<GroupName, bool>,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        let agent = self.agents.get(id).ok_or(Refusal::UnknownAgent)?;
        let previous = agent.previous_groups.as_ref().ok_or(Refusal::NothingToUndo)?;
        let mut groups: Vec<GroupName> =
            previous.groups.iter().filter(|group| assignable.contains_key(*group)).cloned().collect();
        let needs_group = agent.status != Status::NeverConnected || !previous.groups.is_empty();
        if groups.is_empty() && needs_group {
            groups.extend(self.group_rules.fallback_group(agent));
        }
        let is_protected = |group: &&GroupName| assignable.get(*group) == Some(&false);
        let before: Lookup<_, _> = agent.manual_groups().filter(is_protected).map(|group| (group, ())).collect();
        if before != groups.iter().filter(is_protected).map(|group| (group, ())).collect() {
            return Err(Refusal::GroupsProtected);
        }
        let level = self.level;
        self.agents.update(id, |agent| {
            remember_groups(agent, level, context);
            self.group_rules.change_manual_groups(agent, context.index, &context.work, |manual| *manual = groups);
        });
        Ok(())
    }

    /// Returns the present content of a file, to store it when the file is changed. It is `None` for a new file.
    pub(super) fn previous_content(
        &self,
        group: &GroupName,
        path: &FilePath,
        context: &ApplyContext,
    ) -> Option<Shared<PreviousContent>> {
        let file = self.files.get(group, path).filter(|_| self.level >= FeatureLevel::FLEET_MAINTENANCE)?;
        let bytes = self.files.previous_bytes() - file.previous_len() + file.content.len();
        let fits = bytes <= GroupFiles::PREVIOUS_BYTES_LIMIT && self.may_keep_previous(group, file, context);
        let content = fits.then(|| file.content.clone());
        Some(Shared::new(PreviousContent { content, replaced_at: context.now }))
    }

    /// Stores the content of a removed `agent.conf` with the empty one that has replaced it.
    pub(super) fn keep_removed_content(&mut self, remove: &RemoveGroupFile, previous: Option<Shared<PreviousContent>>) {
        let new = self.files.get(&remove.group, &remove.path).cloned();
        if let (Some(file), Some(previous)) = (new, previous)
            && previous.content.as_ref() != Some(&file.content)
        {
            self.files.insert(&remove.group, GroupFile { previous: Some(previous), ..file });
        }
    }
}

/// Stores the manual groups of an agent before a change. Several changes by one log entry count as one.
pub(super) fn remember_groups(agent: &mut Agent, level: FeatureLevel, context: &ApplyContext) {
    let is_stored = agent.previous_groups.as_ref().is_some_and(|previous| previous.changed_by == context.index);
    if level >= FeatureLevel::FLEET_MAINTENANCE && !is_stored {
        let (changed_by, changed_at, groups) = (context.index, context.now, agent.shared_manual_groups());
        agent.previous_groups = Some(Shared::new(PreviousGroups { changed_by, changed_at, groups }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::{PerAgent, RefusedAgent};
    use crate::group::{AssignGroup, EMPTY_AGENT_CONF, FileContent, LeaveGroups, RemoveGroups, UnassignGroup};
    use crate::log::Change;
    use crate::testing::Script;

    const NOTHING: Outcome = Outcome::Refused(Refusal::NothingToUndo);

    fn name(text: &str) -> GroupName {
        text.parse().expect("a group name")
    }

    /// Returns a cluster with the groups `web` and `db`.
    fn with_groups() -> Script {
        let mut script = Script::initialized();
        ["web", "db"].into_iter().for_each(|group| _ = script.apply(Change::CreateGroup(name(group))));
        script
    }

    /// Applies a change and returns its log index.
    fn change(script: &mut Script, change: Change) -> LogIndex {
        let outcome = script.apply(change);
        assert!(!matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
        script.control.index()
    }

    fn put(content: &str) -> Change {
        let content = FileContent::new(content.as_bytes());
        Change::PutGroupFile(PutGroupFile { group: name("web"), path: FilePath::agent_conf(), content, keep: false })
    }

    fn assign(agents: &[AgentId], group: &str, replace: bool) -> Change {
        Change::AssignGroup(AssignGroup { agents: AgentSet::Only(agents.to_vec()), group: name(group), replace })
    }

    fn done(agents: &[AgentId]) -> Outcome {
        Outcome::Agents(PerAgent { done: agents.to_vec(), ..PerAgent::default() })
    }

    fn conf(script: &Script) -> String {
        let file = script.control.files().get(&name("web"), &FilePath::agent_conf()).expect("each group has one");
        String::from_utf8(file.content.to_vec()).expect("text")
    }

    fn groups(script: &Script, agent: AgentId) -> Vec<String> {
        script.agent(agent).groups.iter().map(GroupName::to_string).collect()
    }

    #[test]
    fn the_last_change_of_a_file_is_undone_and_so_is_the_undo() {
        let mut script = with_groups();
        let first = change(&mut script, put("<agent_config/>"));
        let second = change(&mut script, put("<agent_config> </agent_config>"));
        assert_eq!(script.apply(Change::UndoGroupChange(first)), NOTHING, "another change followed");
        let undo = change(&mut script, Change::UndoGroupChange(second));
        assert_eq!(conf(&script), "<agent_config/>");
        change(&mut script, Change::UndoGroupChange(undo));
        assert_eq!(conf(&script), "<agent_config> </agent_config>");
        let remove = RemoveGroupFile { group: name("web"), path: FilePath::agent_conf() };
        let removal = change(&mut script, Change::RemoveGroupFile(remove));
        assert_eq!(conf(&script), EMPTY_AGENT_CONF);
        change(&mut script, Change::UndoGroupChange(removal));
        assert_eq!(conf(&script), "<agent_config> </agent_config>");
    }

    #[test]
    fn undo_restores_groups_in_their_order() {
        let mut script = with_groups();
        let [one, two] = [script.enroll(), script.enroll()];
        change(&mut script, assign(&[one], "web", false));
        change(&mut script, assign(&[one, two], "db", false));
        let replaced = change(&mut script, assign(&[one, two], "web", true));
        assert_eq!(script.apply(Change::UndoGroupChange(replaced)), done(&[one, two]));
        assert_eq!([one, two].map(|agent| groups(&script, agent)), [vec!["web", "db"], vec!["db"]]);
        let unassign = UnassignGroup { agents: AgentSet::Only(vec![one, two]), group: name("db") };
        let left = change(&mut script, Change::UnassignGroup(unassign));
        change(&mut script, assign(&[two], "web", false));
        assert_eq!(script.apply(Change::UndoGroupChange(left)), done(&[one]), "agent two has changed since");
        assert_eq!([one, two].map(|agent| groups(&script, agent)), [vec!["web", "db"], vec!["default", "web"]]);
        let left = change(&mut script, Change::LeaveGroups(LeaveGroups { agent: one, groups: None }));
        change(&mut script, Change::RemoveGroups(RemoveGroups { groups: Some(vec![name("web")]) }));
        assert_eq!(script.apply(Change::UndoGroupChange(left)), done(&[one]));
        assert_eq!(groups(&script, one), ["db"], "the other group does not exist any more");
    }

    #[test]
    fn undo_requires_the_permissions_of_the_change() {
        let mut script = with_groups();
        let [mine, other] = [script.enroll(), script.enroll()];
        let file = change(&mut script, put("<agent_config/>"));
        let assigned = change(&mut script, assign(&[mine, other], "web", false));
        let replaced = change(&mut script, assign(&[mine], "db", true));
        let said: &[(&str, &[&str], &[&str])] = &[
            ("allow", &["agent:modify_group"], &["agent:id:001"]),
            ("allow", &["group:modify_assignments"], &["group:id:db"]),
        ];
        script.user_with("ops", said);
        assert_eq!(script.apply_by("ops", Change::UndoGroupChange(file)), NOTHING);
        assert_eq!(script.apply_by("ops", Change::UndoGroupChange(assigned)), NOTHING);
        let refused = vec![RefusedAgent { agent: mine, refusal: Refusal::GroupsProtected }];
        let protected = Outcome::Agents(PerAgent { refused, ..PerAgent::default() });
        assert_eq!(script.apply_by("ops", Change::UndoGroupChange(replaced)), protected);
        assert_eq!(script.apply_by("wazuh", Change::UndoGroupChange(replaced)), done(&[mine]));
    }

    #[test]
    fn no_undo_data_is_stored_below_its_feature_level() {
        let mut script = Script::at_level(FeatureLevel::WAZUH_COMPATIBILITY);
        let agent = script.enroll();
        ["web", "db"].into_iter().for_each(|group| _ = script.apply(Change::CreateGroup(name(group))));
        change(&mut script, put("<agent_config/>"));
        change(&mut script, put("<agent_config> </agent_config>"));
        change(&mut script, assign(&[agent], "web", false));
        assert_eq!((script.control.files().previous_bytes(), &script.agent(agent).previous_groups), (0, &None));
    }

    #[test]
    fn previous_file_contents_have_a_size_limit() {
        let mut script = with_groups();
        let write = |script: &mut Script, path: &str, size: usize| {
            let (group, path) = (name("web"), path.parse().expect("a path"));
            let content = FileContent::new(vec![b'x'; size]);
            change(script, Change::PutGroupFile(PutGroupFile { group, path, content, keep: false }))
        };
        for path in ["a", "b"] {
            write(&mut script, path, GroupFiles::FILE_BYTES_LIMIT);
        }
        let [first, second] = ["a", "b"].map(|path| write(&mut script, path, 1));
        assert_eq!(script.control.files().previous_bytes(), GroupFiles::FILE_BYTES_LIMIT);
        let not_stored = Outcome::Refused(Refusal::PreviousNotStored);
        assert_eq!(script.apply(Change::UndoGroupChange(second)), not_stored, "the cause is known");
        assert_eq!(script.apply(Change::UndoGroupChange(first)), Outcome::Done);
        assert_eq!(script.control.files().previous_bytes(), 1);
        change(&mut script, Change::RemoveGroups(RemoveGroups { groups: Some(vec![name("web")]) }));
        assert_eq!(script.control.files().previous_bytes(), 0);
    }
}
