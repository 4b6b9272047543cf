//! Group files, and whether agents have the current ones.

use std::collections::{BTreeMap, BTreeSet};

use crate::agent::{Agent, GroupSetStats, Status};
use crate::base::{FeatureLevel, GroupName, Refusal, Shared};
use crate::control::{ApplyContext, Control};
use crate::group::apply::version::VersionDetails;
use crate::group::{Bundle, BundleChecksum, FilePath, GroupFiles, PutGroupFile, RemoveGroupFile};
use crate::group_version::{ChangeGroupFiles, Edits, FileEdit, NewFiles, StagedVersion};
use crate::log::Outcome;

impl Control {
    pub(crate) fn put_group_file(&mut self, put: &PutGroupFile, context: &ApplyContext) -> Outcome {
        self.put_file(put, context).map_or_else(Outcome::Refused, |()| Outcome::Done)
    }

    fn put_file(&mut self, put: &PutGroupFile, context: &ApplyContext) -> Result<(), Refusal> {
        let PutGroupFile { group, path, content, keep } = put;
        self.group(group).ok_or(Refusal::UnknownGroup)?;
        let files = self.newest_directory(group);
        match files.get(path) {
            Some(known) if known.content == *content => return Ok(()),
            Some(known) if *keep && !self.is_empty_agent_conf(known) => return Err(Refusal::FileDiffers),
            _ => {}
        }
        self.check_not_staged(group, context)?;
        content.check()?;
        if files.keys().any(|other| path.conflicts_with(other)) {
            return Err(Refusal::PathConflict);
        }
        let edits = Edits::from([(path.clone(), Some(content.clone()))]);
        self.check_space(group, &edits, context)?;
        self.add_version(group, edits, VersionDetails::default(), context).map(|_| ())
    }

    /// Checks the shares and the limits for files. Staged files count in addition to the current ones, so the end of a
    /// rollout exceeds no limit.
    pub(super) fn check_space(&self, group: &GroupName, edits: &Edits, context: &ApplyContext) -> Result<(), Refusal> {
        let files = self.newest_directory(group);
        let (mut added, mut removed, mut new_bytes, mut old_bytes, mut has_new_conf) = (0_usize, 0, 0_usize, 0, false);
        for (path, content) in edits {
            let known = files.get(path);
            let is_new = known.is_none() && content.is_some();
            has_new_conf |= is_new && path.is_agent_conf();
            added += usize::from(is_new);
            removed += usize::from(known.is_some() && content.is_none());
            new_bytes += content.as_ref().map_or(0, |content| content.len());
            old_bytes += known.map_or(0, |known| known.content.len());
        }
        let (own_count, own_bytes) = self.versions.staged(group).map_or((0, 0), StagedVersion::reserved);
        let more_files = (own_count + added - usize::from(has_new_conf)).saturating_sub(removed);
        let more_bytes = (own_bytes + new_bytes).saturating_sub(old_bytes);
        self.check_file_quota(group, more_files, more_bytes, context)?;
        let reserved = self.versions.all_staged().map(StagedVersion::reserved);
        let (count, bytes) =
            reserved.fold((self.files.len(), self.files.bytes()), |sum, more| (sum.0 + more.0, sum.1 + more.1));
        let generated = self.generated_files();
        let is_full = bytes + new_bytes > GroupFiles::BYTES_LIMIT + generated.bytes + old_bytes
            || (added > removed && count + added > GroupFiles::COUNT_LIMIT + generated.count + removed);
        if is_full && edits.values().any(Option::is_some) { Err(Refusal::FilesFull) } else { Ok(()) }
    }

    pub(crate) fn remove_group_file(&mut self, remove: &RemoveGroupFile, context: &ApplyContext) -> Outcome {
        let RemoveGroupFile { group, path } = remove;
        if self.group(group).is_none() {
            return Outcome::Refused(Refusal::UnknownGroup);
        }
        if !self.newest_directory(group).contains_key(path) {
            return Outcome::Refused(Refusal::UnknownFile);
        }
        if self.implied_staging(group).is_some() {
            let (group, files) = (group.clone(), NewFiles::Edits(vec![FileEdit { path: path.clone(), content: None }]));
            let change = ChangeGroupFiles { group, files, message: None, staging: None, based_on: None };
            return self.set_group_files(&change, context).map_or_else(Outcome::Refused, |_| Outcome::Done);
        }
        self.begin_history(group);
        let previous = self.previous_content(group, path, context);
        let content_of = |control: &Self, path: &FilePath| control.files.get(group, path).map(|it| it.content.clone());
        let agent_conf = content_of(self, &FilePath::agent_conf());
        let mut replaced = self.write_files(group, Edits::from([(path.clone(), None)]), context.index, context);
        self.add_agent_confs([group.clone()], context);
        self.keep_removed_content(remove, previous);
        replaced.insert(FilePath::agent_conf(), agent_conf);
        replaced.retain(|path, before| *before != content_of(self, path));
        if !replaced.is_empty() {
            let version = self.new_version(group, VersionDetails::default(), context);
            self.versions.record(group, version, replaced);
        }
        Outcome::Done
    }

    /// Updates what depends on the files of these groups.
    pub(super) fn files_changed(&mut self, groups: &BTreeSet<GroupName>, context: &ApplyContext) {
        self.agents.invalidate_checksums(groups);
        for group in groups {
            self.note_secrets(group, context);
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

    /// Checks whether the agent reported the checksum of its bundle, and did not refuse it. If its groups have no files,
    /// checks whether it ever connected.
    ///
    /// Computes the checksum if it is not cached: see [`Control::unsummed_bytes`].
    pub fn is_synced(&self, agent: &Agent) -> bool {
        if agent.status == Status::NeverConnected {
            return false;
        }
        let Some(bundle) = self.bundle_for(agent) else { return true };
        agent.info.accepted_checksum().as_ref().is_some_and(|checksum| checksum.as_str() == bundle.checksum().as_str())
    }

    /// Returns the number of agents for which [`Control::is_synced`] holds. It scans the deliveries of staged versions.
    pub fn synced(&self) -> u32 {
        let in_list = |(groups, stats): (&Shared<Vec<GroupName>>, &GroupSetStats)| match self.bundle(groups) {
            Some(bundle) => stats.with(&bundle.checksum()),
            None => stats.connected(),
        };
        let mut synced: u32 = self.agents.bundle_stats().iter().map(in_list).sum();
        // The counts do not know which agents get a staged version.
        let mut checksums = BTreeMap::new();
        let commands = self.versions.all_staged().filter_map(|staged| self.command(staged.version.command()?));
        for command in commands {
            let reached = command.deliveries.iter().filter(|(_, delivery)| delivery.sent_at.is_some());
            for agent in reached.filter_map(|(id, _)| self.agents.get(*id)) {
                let released = self.released_commands(agent);
                if released.first() != Some(&command.head.id) {
                    continue; // it has left the group, or is counted with another command
                }
                let (current, staged) = *checksums.entry((&agent.groups, released)).or_insert_with(|| {
                    let checksum = |bundle: Option<Bundle>| bundle.map(|bundle| bundle.checksum());
                    (checksum(self.bundle(&agent.groups)), checksum(self.bundle_for(agent)))
                });
                synced = (synced + u32::from(uses(agent, staged))).saturating_sub(u32::from(uses(agent, current)));
            }
        }
        synced
    }

    /// Returns the number of bytes without a cached checksum. [`Control::synced`] has to read them. Of the bundles with
    /// staged files, it counts one for each group set.
    pub fn unsummed_bytes(&self) -> usize {
        if self.files.is_empty() {
            return 0;
        }
        let bundles = self.agents.bundle_stats().iter().flat_map(|(groups, _)| {
            let staged: Vec<_> = groups.iter().filter_map(|it| self.versions.staged(it)?.version.command()).collect();
            let with_staged = if staged.is_empty() { None } else { self.bundle_with(groups, &staged) };
            self.bundle(groups).into_iter().chain(with_staged)
        });
        bundles.filter(|bundle| bundle.cached_checksum().is_none()).map(|bundle| bundle.file_bytes()).sum()
    }
}

/// Checks whether an agent uses the bundle with this checksum, or needs none.
fn uses(agent: &Agent, checksum: Option<BundleChecksum>) -> bool {
    let accepted = agent.info.accepted_checksum().as_ref();
    checksum.is_none_or(|checksum| accepted.is_some_and(|accepted| accepted.as_str() == checksum.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EMPTY_AGENT_CONF;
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
        let generated = EMPTY_AGENT_CONF.len(); // the `agent.conf` of the default group
        assert_eq!((script.control.files().len(), script.control.files().bytes()), (4, 18 + generated));
        let remove = |path: &str| RemoveGroupFile { group: name("web"), path: path.parse().expect("a path") };
        assert_eq!(script.apply(Change::RemoveGroupFile(remove("rules/a"))), Outcome::Done);
        assert_eq!(script.control.group(&name("web")).map(|group| group.revision), Some(script.control.index()));
        let again = script.apply(Change::RemoveGroupFile(remove("rules/a")));
        assert_eq!(again, Outcome::Refused(Refusal::UnknownFile));
        script.apply(Change::RemoveGroups(RemoveGroups { groups: Some(vec![name("web")]) }));
        assert_eq!((script.control.files().len(), script.control.files().bytes()), (2, 2 + generated));
        let gone = script.apply(Change::RemoveGroupFile(remove("agent.conf")));
        assert_eq!(gone, Outcome::Refused(Refusal::UnknownGroup));
        script.apply(Change::CreateGroup(name("web")));
        let sizes: Vec<_> = script.control.files().of(&name("web")).map(|file| file.content.len()).collect();
        assert_eq!(sizes, [generated], "a new group of the same name has only a new agent.conf");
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
        assert_eq!(
            script.control.files().bytes(),
            GroupFiles::BYTES_LIMIT + EMPTY_AGENT_CONF.len(),
            "generated files do not count"
        );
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
    fn agent_without_files_is_synced_at_level_2() {
        let mut script = Script::at_level(FeatureLevel::SECURITY_HARDENING);
        script.node(1);
        let ((agent, _), never) = (script.connected(1), script.enroll());
        assert!(is_synced(&script, agent) && !is_synced(&script, never));
        assert_eq!((script.control.synced(), script.control.unsummed_bytes()), (1, 0));
    }

    #[test]
    fn agent_is_synced_while_it_reports_the_bundle_checksum() {
        let mut script = Script::new();
        script.node(1);
        let (agent, epoch) = script.connected(1);
        let never = script.enroll();
        assert!(!is_synced(&script, agent), "it has not reported the generated agent.conf");
        let generated = checksum(&script, agent);
        report_checksum(&mut script, agent, epoch, &generated);
        assert!(is_synced(&script, agent) && !is_synced(&script, never));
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
        assert_eq!(script.control.unsummed_bytes(), EMPTY_AGENT_CONF.len());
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
