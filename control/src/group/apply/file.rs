//! Group files, and whether agents have the current ones.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::agent::{Agent, Status};
use crate::base::{FeatureLevel, GroupName, Refusal, Shared};
use crate::control::{ApplyContext, Control};
use crate::group::{Bundle, GroupFile, GroupFiles, PutGroupFile, RemoveGroupFile};
use crate::log::Outcome;

impl Control {
    pub(crate) fn put_group_file(&mut self, put: &PutGroupFile, context: &ApplyContext) -> Outcome {
        match self.check_file(put, context) {
            Err(refusal) => Outcome::Refused(refusal),
            Ok(FileCheck::Unchanged) => Outcome::Done,
            Ok(FileCheck::New) => {
                let PutGroupFile { group, path, content, .. } = put;
                let previous = self.previous_content(group, path, context);
                let file =
                    GroupFile { path: path.clone(), content: content.clone(), revision: context.index, previous };
                self.files.insert(group, file);
                self.files_changed(&BTreeSet::from([group.clone()]), context);
                Outcome::Done
            }
        }
    }

    fn check_file(&self, put: &PutGroupFile, context: &ApplyContext) -> Result<FileCheck, Refusal> {
        let PutGroupFile { group, path, content, keep } = put;
        if self.group(group).is_none() {
            return Err(Refusal::UnknownGroup);
        }
        let known = self.files.get(group, path);
        match known {
            Some(known) if known.content == *content => return Ok(FileCheck::Unchanged),
            Some(_) if *keep && !self.is_empty_agent_conf(group, path) => return Err(Refusal::FileDiffers),
            _ => {}
        }
        if content.len() > GroupFiles::FILE_BYTES_LIMIT {
            return Err(Refusal::FileTooLarge);
        }
        if content.contains(&0) {
            return Err(Refusal::FileBinary);
        }
        if self.files.has_path_conflict(group, path) {
            return Err(Refusal::PathConflict);
        }
        self.check_file_quota(put, &context.permissions)?;
        let generated = self.generated_files();
        let bytes = self.files.bytes() + content.len() - known.map_or(0, |known| known.content.len());
        if bytes > GroupFiles::BYTES_LIMIT + generated.bytes
            || (known.is_none() && self.files.len() >= GroupFiles::COUNT_LIMIT + generated.count)
        {
            return Err(Refusal::FilesFull);
        }
        Ok(FileCheck::New)
    }

    pub(crate) fn remove_group_file(&mut self, remove: &RemoveGroupFile, context: &ApplyContext) -> Outcome {
        if self.group(&remove.group).is_none() {
            return Outcome::Refused(Refusal::UnknownGroup);
        }
        let previous = self.previous_content(&remove.group, &remove.path, context);
        if self.files.remove(&remove.group, &remove.path).is_none() {
            return Outcome::Refused(Refusal::UnknownFile);
        }
        let changed = BTreeSet::from([remove.group.clone()]);
        self.files_changed(&changed, context);
        self.add_agent_confs(changed, context);
        self.keep_removed_content(remove, previous);
        Outcome::Done
    }

    /// Updates what depends on the files of these groups.
    pub(super) fn files_changed(&mut self, groups: &BTreeSet<GroupName>, context: &ApplyContext) {
        self.agents.invalidate_checksums(groups);
        for group in groups {
            if let Some(group) = self.groups.get_mut(group) {
                group.revision = context.index;
                group.files_changed_at = (self.level >= FeatureLevel::V0_3).then_some(context.now);
            }
        }
    }

    /// Returns the files of all groups.
    pub fn files(&self) -> &GroupFiles {
        &self.files
    }

    /// Returns the bundle for agents in these groups. It is `None` if the groups have no files: agents then keep the
    /// files that they have. From [`WAZUH_COMPATIBILITY`](FeatureLevel::WAZUH_COMPATIBILITY) on, each group has
    /// files.
    pub fn bundle(&self, groups: &Shared<Vec<GroupName>>) -> Option<Bundle> {
        if self.files.is_empty() || groups.iter().all(|group| self.files.directory(group).is_none()) {
            return None;
        }
        let directories = groups.iter().map(|group| self.files.directory(group).cloned().unwrap_or_default());
        let memo = self.agents.bundle_stats().get(groups).map(|stats| Arc::clone(&stats.memo));
        Some(Bundle::new(groups.clone(), directories.collect(), self.ar_conf.clone(), memo.unwrap_or_default()))
    }

    /// Checks whether the agent reported the checksum of its current bundle, and did not refuse it. If its groups have no
    /// files, checks whether it ever connected.
    ///
    /// Computes the checksum if it is not cached: see [`Control::unsummed_bytes`].
    pub fn is_synced(&self, agent: &Agent) -> bool {
        if agent.status == Status::NeverConnected {
            return false;
        }
        let Some(bundle) = self.bundle(&agent.groups) else { return true };
        agent.info.accepted_checksum().as_ref().is_some_and(|checksum| checksum.as_str() == bundle.checksum().as_str())
    }

    /// Returns the number of agents that have the current files.
    pub fn synced(&self) -> u32 {
        let in_list =
            |(groups, stats): (&Shared<Vec<GroupName>>, &crate::agent::GroupSetStats)| match self.bundle(groups) {
                Some(bundle) => stats.with(&bundle.checksum()),
                None => stats.connected(),
            };
        self.agents.bundle_stats().iter().map(in_list).sum()
    }

    /// Returns the number of bytes without a cached checksum. [`Control::synced`] has to read them.
    pub fn unsummed_bytes(&self) -> usize {
        if self.files.is_empty() {
            return 0;
        }
        let bundles = self.agents.bundle_stats().iter().filter_map(|(groups, _)| self.bundle(groups));
        bundles.filter(|bundle| bundle.cached_checksum().is_none()).map(|bundle| bundle.file_bytes()).sum()
    }
}

enum FileCheck {
    New,
    Unchanged,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::{AgentInfo, RefusedFiles};
    use crate::base::{AgentId, AgentSet, Epoch, ShortText};
    use crate::group::{AssignGroup, FileContent, RemoveGroups};
    use crate::log::Change;
    use crate::session::{LivenessUpdate, RecordLiveness};
    use crate::testing::Script;

    fn name(text: &str) -> GroupName {
        text.parse().expect("a group name")
    }

    fn put(group: &str, path: &str, content: &[u8]) -> PutGroupFile {
        let path = path.parse().expect("a path");
        PutGroupFile { group: name(group), path, content: FileContent::new(content), keep: false }
    }

    fn add_file(script: &mut Script, group: &str, path: &str, content: &str) {
        assert_eq!(script.apply(Change::PutGroupFile(put(group, path, content.as_bytes()))), Outcome::Done);
    }

    fn refused(script: &mut Script, put: PutGroupFile) -> Refusal {
        match script.apply(Change::PutGroupFile(put)) {
            Outcome::Refused(refusal) => refusal,
            other => panic!("{other:?}"),
        }
    }

    fn report_checksum(script: &mut Script, agent: AgentId, epoch: Epoch, checksum: &str) {
        let info = AgentInfo { merged_sum: Some(ShortText::truncated(checksum)), ..AgentInfo::default() };
        let liveness = LivenessUpdate { agent, epoch, keepalive_at: None, info: Some(info), withholds: None };
        script.apply(Change::RecordLiveness(RecordLiveness { updates: vec![liveness], refused: None }));
    }

    fn checksum(script: &Script, agent: AgentId) -> String {
        script.control.bundle(&script.agent(agent).groups).expect("the groups have files").checksum().to_string()
    }

    fn is_synced(script: &Script, agent: AgentId) -> bool {
        script.control.is_synced(&script.agent(agent))
    }

    #[test]
    fn file_exists_until_it_or_its_group_is_removed() {
        let mut script = Script::new();
        script.apply(Change::CreateGroup(name("web")));
        add_file(&mut script, "web", "agent.conf", "<agent_config/>");
        add_file(&mut script, "web", "rules/a", "1");
        add_file(&mut script, "default", "b", "22");
        assert_eq!((script.control.files().len(), script.control.files().bytes()), (3, 18));
        let remove = |path: &str| RemoveGroupFile { group: name("web"), path: path.parse().expect("a path") };
        assert_eq!(script.apply(Change::RemoveGroupFile(remove("rules/a"))), Outcome::Done);
        assert_eq!(script.control.group(&name("web")).map(|group| group.revision), Some(script.control.index()));
        let again = script.apply(Change::RemoveGroupFile(remove("rules/a")));
        assert_eq!(again, Outcome::Refused(Refusal::UnknownFile));
        script.apply(Change::RemoveGroups(RemoveGroups { groups: Some(vec![name("web")]) }));
        assert_eq!((script.control.files().len(), script.control.files().bytes()), (1, 2));
        let gone = script.apply(Change::RemoveGroupFile(remove("agent.conf")));
        assert_eq!(gone, Outcome::Refused(Refusal::UnknownGroup));
        script.apply(Change::CreateGroup(name("web")));
        assert_eq!(script.control.files().of(&name("web")).count(), 0, "a new group of the same name has no files");
    }

    #[test]
    fn file_sizes_are_limited_singly_and_in_total() {
        let mut script = Script::new();
        let large = vec![b'x'; GroupFiles::FILE_BYTES_LIMIT];
        for number in 0..6 {
            let put = put("default", &format!("f{number}"), &large);
            assert_eq!(script.apply(Change::PutGroupFile(put)), Outcome::Done);
        }
        assert_eq!(refused(&mut script, put("default", "f6", &large)), Refusal::FilesFull);
        assert_eq!(script.apply(Change::PutGroupFile(put("default", "f6", &large[..4 << 20]))), Outcome::Done);
        assert_eq!(script.control.files().bytes(), GroupFiles::BYTES_LIMIT);
        assert_eq!(refused(&mut script, put("default", "f7", b"x")), Refusal::FilesFull);
        let smaller = put("default", "f0", b"x");
        assert_eq!(script.apply(Change::PutGroupFile(smaller)), Outcome::Done, "a replaced file does not count");
        let larger = [&large[..], b"x"].concat();
        assert_eq!(refused(&mut script, put("default", "f0", &larger)), Refusal::FileTooLarge);
    }

    #[test]
    fn binary_files_and_conflicting_paths_are_refused() {
        let mut script = Script::new();
        assert_eq!(refused(&mut script, put("default", "a", b"x\0y")), Refusal::FileBinary);
        assert_eq!(refused(&mut script, put("nowhere", "a", b"x")), Refusal::UnknownGroup);
        add_file(&mut script, "default", "a/b/c", "1");
        add_file(&mut script, "default", "a.txt", "1");
        for path in ["a", "a/b", "a/b/c/d", "a.txt/b", "A", "A/B", "a/B/C/d", "A.TXT/b"] {
            assert_eq!(refused(&mut script, put("default", path, b"x")), Refusal::PathConflict, "{path}");
        }
        add_file(&mut script, "default", "a/b/c", "2");
    }

    #[test]
    fn put_with_keep_does_not_replace_a_file() {
        let mut script = Script::new();
        let keep = |content: &[u8]| PutGroupFile { keep: true, ..put("default", "a", content) };
        for _ in 0..2 {
            assert_eq!(script.apply(Change::PutGroupFile(keep(b"1"))), Outcome::Done);
        }
        assert_eq!(refused(&mut script, keep(b"2")), Refusal::FileDiffers);
        let revision = script.control.files().of(&name("default")).next().expect("the file exists").revision;
        assert!(revision < script.control.index(), "the same content changes nothing");
    }

    #[test]
    fn an_agent_that_refused_its_files_is_not_synced_until_it_has_others() {
        let mut script = Script::new();
        script.node(1);
        let (agent, epoch) = script.connected(1);
        add_file(&mut script, "default", "agent.conf", "<agent_config><localfile/></agent_config>");
        let first = checksum(&script, agent);
        let refused = RefusedFiles { checksum: ShortText::truncated(&first), part: ShortText::truncated("localfile") };
        let info = AgentInfo { refused_files: Some(Shared::new(refused.clone())), ..AgentInfo::default() };
        let liveness = LivenessUpdate { agent, epoch, keepalive_at: None, info: Some(info), withholds: None };
        script.apply(Change::RecordLiveness(RecordLiveness { updates: vec![liveness], refused: None }));
        assert_eq!(script.agent(agent).info.refused(), None, "it may still report the former files");
        report_checksum(&mut script, agent, epoch, &first);
        assert_eq!(script.agent(agent).info.refused(), Some(&refused));
        assert_eq!((is_synced(&script, agent), script.control.synced()), (false, 0));
        add_file(&mut script, "default", "agent.conf", "<agent_config/>");
        let second = checksum(&script, agent);
        report_checksum(&mut script, agent, epoch, &second);
        assert_eq!(script.agent(agent).info.refused(), None);
        assert_eq!((is_synced(&script, agent), script.control.synced()), (true, 1));
    }

    #[test]
    fn agent_is_synced_while_it_reports_the_bundle_checksum() {
        let mut script = Script::new();
        script.node(1);
        let (agent, epoch) = script.connected(1);
        let never = script.enroll();
        assert!(is_synced(&script, agent) && !is_synced(&script, never), "its groups have no files");
        assert_eq!(script.control.synced(), 1);
        add_file(&mut script, "default", "agent.conf", "<agent_config/>");
        assert!(!is_synced(&script, agent));
        let first = checksum(&script, agent);
        report_checksum(&mut script, agent, epoch, &first);
        assert!(is_synced(&script, agent));
        assert_eq!(script.control.synced(), 1);
        add_file(&mut script, "default", "other", "1");
        assert!(!is_synced(&script, agent), "its members have the former files");
        assert_eq!((script.control.synced(), checksum(&script, agent) != first), (0, true));
        report_checksum(&mut script, agent, epoch, "x");
        assert!(!is_synced(&script, agent));
        let last = checksum(&script, agent);
        report_checksum(&mut script, agent, epoch, &last);
        script.apply(Change::CreateGroup(name("web")));
        let agents = AgentSet::Only(vec![agent]);
        script.apply(Change::AssignGroup(AssignGroup { agents, group: name("web"), replace: false }));
        assert!(!is_synced(&script, agent), "another group set has another bundle");
    }

    #[test]
    fn checksum_is_computed_lazily_once_per_group_list() {
        let mut script = Script::new();
        script.node(1);
        let (agent, _) = script.connected(1);
        assert_eq!(script.control.unsummed_bytes(), 0);
        add_file(&mut script, "default", "agent.conf", "<agent_config/>");
        let before = script.control.clone();
        assert_eq!(script.control.unsummed_bytes(), 15);
        assert!(!is_synced(&script, agent), "without a reported checksum, nothing has to be computed");
        assert_eq!(script.control.unsummed_bytes(), 15);
        assert_eq!(script.control.synced(), 0);
        assert_eq!(
            (script.control.unsummed_bytes(), before.unsummed_bytes()),
            (0, 0),
            "copies share the cached checksum"
        );
        add_file(&mut script, "default", "a", "1");
        assert_eq!((script.control.unsummed_bytes(), before.unsummed_bytes()), (16, 0));
    }
}
