//! A group with agents, for the tests of versions.

use crate::agent::{AgentInfo, RefusedFiles};
use crate::base::{
    AgentId, AgentSet, CommandId, FeatureLevel, GroupName, Millis, Refusal, Shared, ShortText, VersionNumber,
};
use crate::command::{FailureThreshold, Reason, Stage};
use crate::control::Control;
use crate::group::{AssignGroup, FileContent, PutGroupFile};
use crate::group_version::{
    ChangeGroupFiles, FileEdit, NewFiles, NewVersion, RequireStaging, StagingPlan, VersionState,
};
use crate::log::{Change, Outcome};
use crate::session::{CloseCause, LivenessUpdate};
use crate::testing::Script;

pub(crate) const PLAN: StagingPlan = StagingPlan {
    canaries: 1,
    max_in_flight: 2,
    stop_after: FailureThreshold::Count(2),
    soak: Millis::from_secs(30),
    report_within: Millis::from_secs(60),
    finish_within: Millis::from_secs(600),
};

pub(crate) fn name(text: &str) -> GroupName {
    text.parse().expect("a group name")
}

pub(crate) fn web() -> GroupName {
    name("web")
}

/// Returns a direct change of a group. `None` removes a file.
pub(crate) fn edit(group: &str, files: &[(&str, Option<&str>)]) -> ChangeGroupFiles {
    let edits = files.iter().map(|(path, content)| FileEdit {
        path: path.parse().expect("a path"),
        content: content.map(|content| FileContent::new(content.as_bytes())),
    });
    let files = NewFiles::Edits(edits.collect());
    ChangeGroupFiles { group: name(group), files, message: None, staging: None, based_on: None }
}

pub(crate) fn restore(number: u32) -> ChangeGroupFiles {
    ChangeGroupFiles { files: NewFiles::Version(VersionNumber::new(number)), ..edit("web", &[]) }
}

pub(crate) fn put(group: &str, path: &str, content: &str) -> PutGroupFile {
    let (path, content) = (path.parse().expect("a path"), FileContent::new(content.as_bytes()));
    PutGroupFile { group: name(group), path, content, keep: false }
}

pub(crate) fn bytes(control: &Control) -> Vec<Vec<u8>> {
    control.records().map(|record| record.to_bytes()).collect()
}

/// Returns a cluster with two nodes, and the group `web` with connected agents that have its files.
pub(crate) fn fleet<const N: usize>() -> (Script, [AgentId; N]) {
    fleet_at(FeatureLevel::NEWEST)
}

pub(crate) fn fleet_at<const N: usize>(level: FeatureLevel) -> (Script, [AgentId; N]) {
    let mut script = Script::at_level(level).with_first_user();
    script.node(1);
    script.node(2);
    script.apply(Change::CreateGroup(web()));
    let agents = std::array::from_fn(|_| {
        let (agent, _) = script.connected(1);
        script.join(agent, "web", true);
        script.report_files(agent);
        agent
    });
    script.keep_leases(1_000);
    (script, agents)
}

impl Script {
    pub(crate) fn join(&mut self, agent: AgentId, group: &str, replace: bool) {
        self.apply(Change::CreateGroup(name(group)));
        let agents = AgentSet::Only(vec![agent]);
        self.apply(Change::AssignGroup(AssignGroup { agents, group: name(group), replace }));
    }

    pub(crate) fn change_files(&mut self, change: ChangeGroupFiles) -> Result<NewVersion, Refusal> {
        match self.apply(Change::ChangeGroupFiles(change)) {
            Outcome::Version(version) => Ok(version),
            Outcome::Refused(refusal) => Err(refusal),
            other => panic!("unexpected outcome: {other:?}"),
        }
    }

    /// Stages a new `agent.conf` in a group.
    pub(crate) fn stage_conf(&mut self, group: &str, plan: StagingPlan) -> CommandId {
        let change = ChangeGroupFiles { staging: Some(plan.into()), ..edit(group, &[("agent.conf", Some("<new/>"))]) };
        self.change_files(change).expect("a valid change").command.expect("it is staged")
    }

    pub(crate) fn require_plan(&mut self, group: &str, plan: Option<StagingPlan>) -> Outcome {
        self.apply(Change::RequireStaging(RequireStaging { group: name(group), plan }))
    }

    pub(crate) fn bundle_checksum(&self, agent: AgentId) -> ShortText {
        let bundle = self.control.bundle_for(&self.agent(agent)).expect("each group has files");
        ShortText::truncated(bundle.checksum().as_str())
    }

    /// Returns whether the agent's bundle has the content of [`Script::stage_conf`].
    pub(crate) fn gets_new_conf(&self, agent: AgentId) -> bool {
        let bundle = self.control.bundle_for(&self.agent(agent)).expect("each group has files");
        bundle.pieces().iter().any(|piece| **piece == *b"<new/>")
    }

    /// Records a keepalive with this information.
    pub(crate) fn report_info(&mut self, agent: AgentId, info: AgentInfo) {
        let (epoch, keepalive_at) = (self.agent(agent).epoch, Some(self.now));
        let update = LivenessUpdate { agent, epoch, keepalive_at, info: Some(info), withholds: None };
        self.record_liveness(update).expect("the agent is connected");
    }

    /// Records a keepalive with the checksum of the agent's bundle.
    pub(crate) fn report_files(&mut self, agent: AgentId) {
        self.report_info(agent, AgentInfo { merged_sum: Some(self.bundle_checksum(agent)), ..AgentInfo::default() });
    }

    pub(crate) fn reject_files(&mut self, agent: AgentId) {
        let refused = RefusedFiles { checksum: self.bundle_checksum(agent), part: ShortText::truncated("localfile") };
        self.report_info(agent, AgentInfo { refused_files: Some(Shared::new(refused)), ..AgentInfo::default() });
    }

    /// Lets agents report their files before and after the soak time.
    pub(crate) fn soak(&mut self, agents: &[AgentId]) {
        agents.iter().for_each(|agent| self.report_files(*agent));
        self.keep_leases(PLAN.soak.get());
        agents.iter().for_each(|agent| self.report_files(*agent));
    }

    pub(crate) fn shut_down(&mut self, agent: AgentId) {
        self.close(agent, self.agent(agent).epoch, CloseCause::Shutdown).expect("the agent is connected");
    }

    pub(crate) fn ending(&self, command: CommandId, agent: AgentId) -> (Stage, Option<Reason>) {
        let delivery = self.delivery(command, agent);
        (delivery.stage, delivery.reason)
    }

    /// Returns the state of the newest version of a group.
    pub(crate) fn newest_state(&self, group: &str) -> VersionState {
        self.control.group_versions(&name(group))[0].state
    }
}
