//! Groups that a restore has recovered without their files. Their members have the only copy, which a push would delete.
//!
//! The mark of such a group is its `agent.conf`, [`LOST_AGENT_CONF`]. So any other `agent.conf` ends the wait, and other
//! files can be uploaded before it.

use crate::agent::Agent;
use crate::base::GroupName;
use crate::control::Control;
use crate::group::{Bundle, Directory, FileContent, FilePath, GroupFile, LOST_AGENT_CONF};

impl Control {
    /// Marks a group that was just created in a seed state.
    pub(crate) fn mark_lost_files(&mut self, group: &GroupName) {
        let (path, content) = (FilePath::agent_conf(), FileContent::new(LOST_AGENT_CONF.as_bytes()));
        self.files.insert(group, GroupFile { path, content, revision: self.index, previous: None });
    }

    /// Checks whether a group still has the `agent.conf` that a restore gave it.
    pub fn has_lost_files(&self, group: &GroupName) -> bool {
        self.files.directory(group).is_some_and(is_marked)
    }

    /// Checks whether an agent must keep its files, because those of one of its groups are lost. A staged version with
    /// another `agent.conf` ends this for the agents that it has reached.
    pub fn awaits_lost_files(&self, agent: &Agent) -> bool {
        agent.groups.iter().filter(|group| self.has_lost_files(group)).any(|group| {
            let released = self.released_commands(agent);
            let staged = self.versions.staged(group);
            let reached = staged.filter(|staged| staged.version.command().is_some_and(|id| released.contains(&id)));
            reached.is_none_or(|staged| is_marked(staged.directory()))
        })
    }

    /// Returns [`Control::bundle_for`], unless the agent must keep its files. Such an agent is not synced.
    pub fn bundle_to_send(&self, agent: &Agent) -> Option<Bundle> {
        if self.awaits_lost_files(agent) { None } else { self.bundle_for(agent) }
    }
}

fn is_marked(files: &Directory) -> bool {
    files.get(&FilePath::agent_conf()).is_some_and(|file| *file.content == *LOST_AGENT_CONF.as_bytes())
}

#[cfg(test)]
mod tests {
    use crate::agent::AgentInfo;
    use crate::base::{AgentId, ShortText};
    use crate::cluster::apply::later_agents::KnownAgent;
    use crate::enrollment::EnrollAgent;
    use crate::group::apply::staging::testing::{name, put, web};
    use crate::group::{EMPTY_AGENT_CONF, FilePath, PutGroupFile, RemoveGroupFile, RemoveGroups};
    use crate::log::{Change, Outcome};
    use crate::testing::{Script, enrollment};

    #[test]
    fn members_keep_files_that_a_restore_has_lost() {
        let groups = vec![name("default"), web()];
        for end in [
            Change::PutGroupFile(put("web", "agent.conf", EMPTY_AGENT_CONF)),
            Change::PutGroupFile(PutGroupFile { keep: true, ..put("web", "agent.conf", "<agent_config/>") }),
            Change::RemoveGroupFile(RemoveGroupFile { group: web(), path: FilePath::agent_conf() }),
            Change::RemoveGroups(RemoveGroups { groups: Some(vec![web()]) }),
        ] {
            let mut script = Script::new();
            script.node(1);
            let (id, EnrollAgent { name, key, address, .. }) = (AgentId::new(1), enrollment("later"));
            script.control.recover_agents(vec![KnownAgent {
                id,
                name,
                key,
                address,
                groups: groups.clone(),
                info: Default::default(),
            }]);
            script.connect(id, 1);
            let merged_sum = Some(ShortText::truncated("before the restore"));
            script.report_info(id, AgentInfo { merged_sum, ..AgentInfo::default() });
            let (other, _) = script.connected(1);
            assert_eq!(script.apply(Change::PutGroupFile(put("web", "list.txt", "a"))), Outcome::Done);
            let gets_files = |script: &Script, id| script.control.bundle_to_send(&script.agent(id)).is_some();
            assert_eq!([gets_files(&script, id), gets_files(&script, other)], [false, true]);
            assert!(!script.control.is_synced(&script.agent(id)));

            script.apply(end);
            assert!(gets_files(&script, id));
        }
    }
}
