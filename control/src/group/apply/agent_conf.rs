//! The `agent.conf` that each group has from [`FeatureLevel::WAZUH_COMPATIBILITY`] on.
//!
//! Clients read and edit it, and agents reject a bundle without it.

use std::collections::BTreeSet;

use crate::base::{FeatureLevel, GroupName};
use crate::control::{ApplyContext, Control};
use crate::group::{EMPTY_AGENT_CONF, FileContent, FilePath, GroupFile, LOST_AGENT_CONF};

/// Number and size of the files that the cluster creates. They take no space from other files.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct GeneratedFiles {
    pub(super) count: usize,
    pub(super) bytes: usize,
}

impl Control {
    fn has_agent_confs(&self) -> bool {
        self.level >= FeatureLevel::WAZUH_COMPATIBILITY
    }

    /// Creates an empty `agent.conf` in those of the groups that have none.
    pub(crate) fn add_agent_confs(&mut self, groups: impl IntoIterator<Item = GroupName>, context: &ApplyContext) {
        if !self.has_agent_confs() {
            return;
        }
        let path = FilePath::agent_conf();
        let lacks_it =
            |group: &GroupName| self.files.get(group, &path).is_none() && !self.files.has_path_conflict(group, &path);
        let changed: BTreeSet<_> = groups.into_iter().filter(lacks_it).collect();
        let content = FileContent::new(EMPTY_AGENT_CONF.as_bytes());
        for group in &changed {
            let file =
                GroupFile { path: path.clone(), content: content.clone(), revision: context.index, previous: None };
            self.files.insert(group, file);
        }
        self.files_changed(&changed, context);
    }

    /// Returns whether this file is the `agent.conf` that the cluster created. An import replaces it.
    pub(super) fn is_empty_agent_conf(&self, file: &GroupFile) -> bool {
        let is_empty = self.has_agent_confs() && *file.content == *EMPTY_AGENT_CONF.as_bytes();
        let is_lost = self.level >= FeatureLevel::V0_8 && *file.content == *LOST_AGENT_CONF.as_bytes();
        file.path.is_agent_conf() && (is_empty || is_lost)
    }

    pub(super) fn generated_files(&self) -> GeneratedFiles {
        let count = if self.has_agent_confs() { self.groups.len() } else { 0 };
        GeneratedFiles { count, bytes: count * EMPTY_AGENT_CONF.len() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{AgentId, AgentSet, Refusal};
    use crate::group::{AssignGroup, GroupFiles, LeaveGroups, PutGroupFile, RemoveGroupFile, RemoveGroups};
    use crate::import::ImportAgents;
    use crate::log::{Change, Outcome};
    use crate::testing::Script;

    fn name(text: &str) -> GroupName {
        text.parse().expect("a group name")
    }

    fn put(group: &str, path: &str, content: &str, keep: bool) -> Change {
        let (path, content) = (path.parse().expect("a path"), FileContent::new(content.as_bytes()));
        Change::PutGroupFile(PutGroupFile { group: name(group), path, content, keep })
    }

    fn remove(group: &str, path: &str) -> Change {
        Change::RemoveGroupFile(RemoveGroupFile { group: name(group), path: path.parse().expect("a path") })
    }

    fn conf(script: &Script, group: &str) -> Option<String> {
        let file = script.control.files().get(&name(group), &FilePath::agent_conf())?;
        Some(String::from_utf8(file.content.to_vec()).expect("text"))
    }

    /// Returns the files of the agent's bundle as text.
    fn bundle(script: &Script, agent: AgentId) -> String {
        let bundle = script.control.bundle(&script.agent(agent).groups).expect("every group has files");
        String::from_utf8(bundle.pieces().iter().flat_map(|piece| piece.to_vec()).collect()).expect("text")
    }

    #[test]
    fn each_group_has_an_agent_conf_from_its_feature_level() {
        let mut script = Script::at_level(FeatureLevel::FIRST);
        ["web", "db", "full"].into_iter().for_each(|group| _ = script.apply(Change::CreateGroup(name(group))));
        script.apply(put("db", "agent.conf", "<agent_config/>", false));
        script.apply(put("full", "agent.conf/a", "a", false));
        assert_eq!(conf(&script, "web"), None, "earlier versions create no file");
        let before = script.control.index();
        script.upgrade(FeatureLevel::NEWEST);
        let empty = Some(EMPTY_AGENT_CONF.to_owned());
        assert_eq!(["default", "web"].map(|group| conf(&script, group)), [empty.clone(), empty.clone()]);
        assert_eq!(conf(&script, "db").as_deref(), Some("<agent_config/>"));
        assert_eq!(conf(&script, "full"), None, "a directory has this name");
        let revision = |group: &str| script.control.group(&name(group)).expect("it exists").revision;
        assert!(revision("web") > before && revision("db") < before, "clients that watch groups see the new file");

        script.apply(Change::CreateGroup(name("new")));
        let groups = vec![name("imported"), name("db")];
        let import =
            ImportAgents { through: AgentId::new(1), groups, agents: vec![], removed: vec![], skip_conflicts: false };
        script.apply(Change::ImportAgents(import));
        assert_eq!(["new", "imported"].map(|group| conf(&script, group)), [empty.clone(), empty.clone()]);
        assert_eq!(script.apply(remove("db", "agent.conf")), Outcome::Done);
        assert_eq!(conf(&script, "db"), empty, "its agents need one");
        script.apply(remove("full", "agent.conf/a"));
        assert_eq!(conf(&script, "full"), empty);
        script.apply(Change::RemoveGroups(RemoveGroups { groups: Some(vec![name("new")]) }));
        assert_eq!(conf(&script, "new"), None);
    }

    #[test]
    fn every_bundle_contains_an_agent_conf() {
        let mut script = Script::new();
        script.node(1);
        let (agent, _) = script.connected(1);
        let empty = format!("!{} agent.conf\n{EMPTY_AGENT_CONF}", EMPTY_AGENT_CONF.len());
        let default = bundle(&script, agent);
        assert!(default.starts_with("#default\n!228 ar.conf\n") && default.ends_with(&empty), "{default}");
        for group in ["web", "db"] {
            script.apply(Change::CreateGroup(name(group)));
            let agents = AgentSet::Only(vec![agent]);
            script.apply(Change::AssignGroup(AssignGroup { agents, group: name(group), replace: group == "web" }));
        }
        script.apply(put("db", "agent.conf", "<agent_config/>", false));
        let both = bundle(&script, agent);
        let source = |group: &str| format!("<!-- Source file: {group}/agent.conf -->\n");
        let expected = format!("{}{EMPTY_AGENT_CONF}{}<agent_config/>", source("web"), source("db"));
        assert!(both.ends_with(&expected), "{both}");
        script.apply(Change::LeaveGroups(LeaveGroups { agent, groups: None }));
        assert_eq!(bundle(&script, agent), default, "it loses the settings of the groups that it left");
    }

    #[test]
    fn an_import_replaces_the_empty_file_and_no_other() {
        let mut script = Script::new();
        assert_eq!(script.apply(put("default", "agent.conf", "<agent_config/>", true)), Outcome::Done);
        let differs = Outcome::Refused(Refusal::FileDiffers);
        assert_eq!(script.apply(put("default", "agent.conf", EMPTY_AGENT_CONF, true)), differs);
        script.apply(put("default", "a", EMPTY_AGENT_CONF, false));
        assert_eq!(script.apply(put("default", "a", "other", true)), differs);
    }

    #[test]
    fn generated_files_do_not_count_for_the_size_limit() {
        let mut script = Script::new();
        let large = "x".repeat(GroupFiles::FILE_BYTES_LIMIT);
        let sizes = [10, 10, 10, 10, 10, 10, 4].map(|mebibytes| mebibytes << 20);
        for (number, size) in sizes.into_iter().enumerate() {
            assert_eq!(script.apply(put("default", &format!("f{number}"), &large[..size], false)), Outcome::Done);
        }
        assert_eq!(script.apply(put("default", "one", "x", false)), Outcome::Refused(Refusal::FilesFull));
    }
}
