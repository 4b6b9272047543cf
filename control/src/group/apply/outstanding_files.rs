//! Since when an agent should have the files of its groups.

use crate::agent::{Agent, Status};
use crate::base::{FeatureLevel, Timestamp};
use crate::control::Control;

impl Control {
    /// Returns since when a connected agent could have its current bundle: the start of its session, or the last change
    /// of the bundle.
    pub fn files_due_since(&self, agent: &Agent) -> Option<Timestamp> {
        let polling_since = || agent.polling.as_ref().and_then(|polling| polling.open_since);
        let opened_at = agent.session.as_ref().map(|session| session.opened_at).or_else(polling_since)?;
        let releases = self.released_deliveries(agent).filter_map(|(_, delivery)| delivery.sent_at);
        Some(releases.chain(self.bundle_changed_at(agent)).fold(opened_at, Ord::max))
    }

    /// Returns [`Control::files_due_since`], if the agent is active and reports other files. An agent that has refused
    /// its files has another problem.
    pub fn files_outstanding_since(&self, agent: &Agent) -> Option<Timestamp> {
        let is_outstanding =
            agent.shown_status() == Status::Active && agent.info.refused().is_none() && !self.is_synced(agent);
        self.files_due_since(agent).filter(|_| is_outstanding)
    }

    /// Notes a change of bundles that neither a group nor an agent records.
    pub(crate) fn note_changed_bundles(&mut self) {
        if self.level >= FeatureLevel::V0_3 {
            self.bundles_changed_at = Some(self.clock);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::agent::AgentInfo;
    use crate::base::{AgentSet, GroupName, ShortText};
    use crate::group::{AssignGroup, FileContent, PutGroupFile, RemoveGroups};
    use crate::log::{Change, Outcome};
    use crate::session::LivenessUpdate;
    use crate::testing::Script;

    #[test]
    fn files_are_outstanding_since_the_last_change() {
        let mut script = Script::new();
        script.node(1);
        let (agent, epoch) = script.connected(1);
        let report = |script: &mut Script, checksum: &str| {
            let info = Some(AgentInfo { merged_sum: Some(ShortText::truncated(checksum)), ..AgentInfo::default() });
            let keepalive_at = Some(script.now);
            script.record_liveness(LivenessUpdate { agent, epoch, keepalive_at, info, withholds: None }).unwrap();
        };
        let since = |script: &Script| script.control.files_outstanding_since(&script.agent(agent));
        let (group, opened_at) = ("web".parse::<GroupName>().unwrap(), script.now);
        script.keep_leases(60_000);
        report(&mut script, "other");
        assert_eq!(script.apply(Change::CreateGroup(group.clone())), Outcome::Done);
        assert_eq!(since(&script), Some(opened_at));

        let (path, content) = ("list.txt".parse().unwrap(), FileContent::new(&b"a"[..]));
        let agents = AgentSet::Among(vec![agent]);
        for change in [
            Change::AssignGroup(AssignGroup { agents, group: group.clone(), replace: false }),
            Change::PutGroupFile(PutGroupFile { group: group.clone(), path, content, keep: false }),
            Change::RemoveGroups(RemoveGroups { groups: Some(vec![group]) }),
        ] {
            script.keep_leases(60_000);
            script.apply(change);
            assert_eq!(since(&script), Some(script.now));
        }
        let checksum = script.control.bundle(&script.agent(agent).groups).unwrap().checksum();
        report(&mut script, checksum.as_str());
        assert_eq!(since(&script), None);
    }
}
