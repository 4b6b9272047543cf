//! Inputs for staged versions. Each one changes blocks of `agent.conf`, so that the agents are sorted into kinds.

use muster_control::{
    AgentId, AgentInfo, AgentSet, AssignGroup, Change, ChangeGroupFiles, ConfigStep, FileContent, FileEdit,
    LivenessUpdate, Millis, NewFiles, OperatingSystem, PutGroupFile, RecordLiveness, RemoveAgents, Shared, ShortText,
    StagingPlan,
};

use super::agents::{self, EPOCH};
use super::fleet::{EMPTY_GROUP, Fleet, group, ids, parse};
use super::groups::{SMALL_FILES, change, edits, put_large, require_staging};

/// Number of alternatives in the longest filter that still distinguishes kinds.
const LONGEST_FILTER: usize = 500;

/// Largest number of blocks in an `agent.conf` that the API accepts. With 104 bytes each, they fill the largest file.
const MOST_BLOCKS: usize = 99_999;

fn block(filter: &str, content: &str) -> String {
    format!("<agent_config{filter}>{content}</agent_config>")
}

/// Returns a block for no agent. Each alternative nearly matches at every second byte of [`long_report`].
fn slow_block(alternatives: usize, content: &str) -> String {
    block(&format!(" os='{}'", vec!["axb"; alternatives].join("|")), content)
}

fn agent_conf(text: String) -> FileEdit {
    FileEdit { path: parse("agent.conf"), content: Some(FileContent::new(text.into_bytes())) }
}

/// Returns a change of `agent.conf` and of further files.
fn staged(fleet: &Fleet, number: usize, files: usize, byte: u8) -> ChangeGroupFiles {
    let mut edits = edits(files, byte);
    edits.push(agent_conf(slow_block(fleet.sized(LONGEST_FILTER), &byte.to_string())));
    change(group(number), NewFiles::Edits(edits), Some(fleet.plan()))
}

/// Returns a change of as many files as one request may have.
pub(super) fn edit(fleet: &Fleet) -> Change {
    Change::ChangeGroupFiles(staged(fleet, 0, fleet.sized(999), b'b'))
}

/// Returns a change that affects no agent, so that the search for a canary has to examine all of them.
pub(super) fn edit_for_no_agent(fleet: &Fleet) -> Change {
    Change::ChangeGroupFiles(staged(fleet, 0, 0, b'b'))
}

pub(super) fn step(fleet: &Fleet, number: usize) -> ConfigStep {
    ConfigStep::ChangeFiles(staged(fleet, 200 + number, 50, b'a'))
}

/// Stores the largest `agent.conf` with these blocks, and returns a change of its last block.
pub(super) fn edit_last_block(fleet: &mut Fleet, block: fn(usize) -> String) -> Change {
    // With a few hundred blocks, the time to read them would hide quadratic work.
    let count = fleet.sized(5 * MOST_BLOCKS).min(MOST_BLOCKS);
    let blocks: String = (0..count).map(block).collect();
    let file = |content| NewFiles::Edits(vec![agent_conf(blocks.clone() + &slow_block(1, content))]);
    fleet.apply(Change::ChangeGroupFiles(change(group(0), file("a"), None)));
    Change::ChangeGroupFiles(change(group(0), file("b"), Some(fleet.plan())))
}

/// Stores the largest `agent.conf`, and returns a change that has none of its filters.
pub(super) fn replace_all_filters(fleet: &mut Fleet) -> Change {
    let count = fleet.sized(MOST_BLOCKS);
    let file = |first: usize| NewFiles::Edits(vec![agent_conf((first..first + count).map(own_filter).collect())]);
    fleet.apply(Change::ChangeGroupFiles(change(group(0), file(0), None)));
    Change::ChangeGroupFiles(change(group(0), file(count), Some(fleet.plan())))
}

pub(super) fn same_filter(_: usize) -> String {
    block("", &"a".repeat(75))
}

/// Returns a block with a filter of its own. The filters are not in order.
pub(super) fn own_filter(number: usize) -> String {
    block(&format!(" os='{:068x}'", number * 648_391 % (1 << 20)), "a")
}

/// Returns a change that takes over a version which waits for all agents.
pub(super) fn supersede(fleet: &mut Fleet) -> Change {
    fleet.with_lost_node().wait();
    fleet.apply(Change::Tick);
    fleet.apply(Change::ChangeGroupFiles(staged(fleet, 0, fleet.sized(SMALL_FILES - 1), b'a')));
    fleet.finish_backlog();
    edit(fleet)
}

/// Returns the tick at the common deadline of versions in the groups of all agents. All agents are offline.
pub(super) fn expire_all(fleet: &mut Fleet) -> Change {
    fleet.with_lost_node().wait();
    fleet.apply(Change::Tick);
    for number in 0..(fleet.shape.groups - 3).min(19) {
        fleet.apply(Change::ChangeGroupFiles(staged(fleet, number, 0, b'a')));
    }
    fleet.finish_backlog();
    fleet.now = fleet.now.plus(fleet.plan().finish_within);
    Change::Tick
}

/// Adds as many agents to the empty group as one change may, except the first one.
fn fill_empty_group(fleet: &mut Fleet) {
    fleet.apply_largest(fleet.part(fleet.shape.agents), |_, count| {
        let agents = AgentSet::Only(ids(count).skip(1).collect());
        Change::AssignGroup(AssignGroup { agents, group: group(EMPTY_GROUP), replace: false })
    });
}

/// Returns the tick that stages the largest untested files for the first members of their group.
pub(super) fn stage_untested(fleet: &mut Fleet) -> Change {
    for number in 0..6 {
        let put = PutGroupFile { group: group(EMPTY_GROUP), ..put_large(fleet, number, b'a') };
        fleet.apply(Change::PutGroupFile(put));
    }
    fleet.apply(Change::RequireStaging(require_staging(fleet, EMPTY_GROUP)));
    fill_empty_group(fleet);
    assert!(fleet.control.expects_rollout(&group(EMPTY_GROUP)) || fleet.control.has_staged_versions());
    Change::Tick
}

/// Returns the removal of the only agent of a staged version. Its command then admits all new members.
pub(super) fn admit_members(fleet: &mut Fleet) -> Change {
    let first = || AgentSet::Only(ids(1).collect());
    fleet.apply(Change::AssignGroup(AssignGroup { agents: first(), group: group(EMPTY_GROUP), replace: false }));
    fleet.apply(Change::ChangeGroupFiles(staged(fleet, EMPTY_GROUP, 0, b'a')));
    fill_empty_group(fleet);
    Change::RemoveAgents(RemoveAgents { agents: first(), statuses: None, older_than: Millis::new(0), idle: None })
}

/// Returns the confirmation of the only canary. The rollout then checks the kind of each agent twice: in its search for
/// further canaries, and at the agent's turn.
pub(super) fn confirm_canary(fleet: &mut Fleet) -> Change {
    let plan = StagingPlan { canaries: 1, ..fleet.plan() };
    let files = NewFiles::Edits(vec![agent_conf(block("", "a") + &slow_block(2, "a"))]);
    fleet.apply(Change::ChangeGroupFiles(change(group(0), files, Some(plan))));
    let canary = fleet.control.agents().get(AgentId::new(1)).expect("an agent");
    let checksum = fleet.control.bundle_for(canary).expect("a bundle").checksum();
    let info = AgentInfo { merged_sum: Some(parse(checksum.as_str())), ..long_report(fleet) };
    fleet.apply(keepalives(fleet, 1, &info));
    fleet.now = fleet.now.plus(plan.soak);
    keepalives(fleet, 1, &info)
}

/// Returns the tick that follows the first wave after the canary.
pub(super) fn release_after_canary(fleet: &mut Fleet) -> Change {
    let confirmation = confirm_canary(fleet);
    fleet.apply(confirmation);
    while fleet.control.commands().any(|command| command.head.canaries().is_some_and(|it| it.are_due())) {
        assert!(fleet.control.has_backlog(), "the search for canaries continues");
        fleet.now = fleet.now.plus(Millis::from_secs(2));
        fleet.apply(Change::Tick);
    }
    fleet.now = fleet.now.plus(Millis::from_secs(2));
    Change::Tick
}

/// Returns a report in which each text that filters see has the largest length.
fn long_report(fleet: &Fleet) -> AgentInfo {
    let text = || Some(ShortText::truncated(&"aabb".repeat(fleet.sized(ShortText::LIMIT / 4))));
    let os = OperatingSystem {
        name: text(),
        platform: text(),
        version: text(),
        codename: text(),
        arch: text(),
        ..OperatingSystem::default()
    };
    AgentInfo { os: Shared::new(os), uname: text(), profile: text(), ..agents::info(0) }
}

fn keepalives(fleet: &Fleet, count: usize, info: &AgentInfo) -> Change {
    let (keepalive_at, info) = (Some(fleet.now), Some(info.clone()));
    let update = |agent| LivenessUpdate { agent, epoch: EPOCH, keepalive_at, info: info.clone(), withholds: None };
    Change::RecordLiveness(RecordLiveness { updates: ids(count).map(update).collect(), refused: None })
}

impl Fleet {
    pub(super) fn with_long_reports(&mut self) -> &mut Self {
        self.prepare("long reports", |fleet| {
            _ = fleet.apply(keepalives(fleet, fleet.shape.agents, &long_report(fleet)))
        })
    }

    /// Releases a staged version to the agents that some steps of the backlog reach.
    pub(super) fn with_released_version(&mut self) -> &mut Self {
        let plan = self.plan();
        self.prepare("released version", |fleet| {
            let files = NewFiles::Edits(edits(1, b'a'));
            fleet.apply(Change::ChangeGroupFiles(change(group(0), files, Some(plan))));
            for _ in 0..fleet.shape.commands * 3 {
                fleet.now = fleet.now.plus(Millis::from_secs(1));
                fleet.apply(Change::Tick);
            }
        })
    }

    /// Works like [`Fleet::with_released_version`], and then makes all bundles large. No checksum is cached.
    pub(super) fn with_unknown_checksums(&mut self) -> &mut Self {
        self.with_released_version();
        for number in 0..6 {
            self.apply(Change::PutGroupFile(PutGroupFile { group: group(300), ..put_large(self, number, b'a') }));
        }
        self
    }

    /// Fills each part of the backlog, and waits until its next step is due.
    pub(super) fn with_backlog(&mut self) -> &mut Self {
        self.with_unknown_checksums().with_rules();
        self.apply(agents::keepalives(self));
        self.now = self.now.plus(Millis::from_secs(2));
        assert!(self.control.has_backlog() || self.shape.size < 1.0);
        self
    }
}
