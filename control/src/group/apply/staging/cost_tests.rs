//! Tests of staged versions whose bundles are too large to compute all checksums in one entry.

use super::testing::{PLAN, bytes, edit, put, web};
use super::*;
use crate::agent::AgentInfo;
use crate::base::{FeatureLevel, Shared, ShortText};
use crate::config::{ApplyConfig, ConfigStep, ConfigSteps};
use crate::log::Change;
use crate::session::{LivenessUpdate, RecordLiveness};
use crate::testing::Script;

/// Stages a version for all agents at once. Each has its own combination of groups, with 10 MiB of files.
fn staged(level: FeatureLevel) -> (Script, [AgentId; 5], CommandId) {
    let mut script = Script::at_level(level).with_first_user();
    script.lease = Millis::from_secs(86_400);
    script.node(1);
    let agents = std::array::from_fn(|number| {
        let (agent, _) = script.connected(1);
        script.join(agent, "web", true);
        script.join(agent, &format!("own-{number}"), false);
        agent
    });
    script.apply(Change::PutGroupFile(put("web", "large", &"a".repeat(10 << 20))));
    let command = script.stage_conf("web", StagingPlan { canaries: 0, max_in_flight: 100, ..PLAN });
    (script, agents, command)
}

fn computed_checksums(script: &Script) -> usize {
    script.control.agents().iter().filter_map(|agent| script.control.bundle_for(agent)?.cached_checksum()).count()
}

fn finish_backlog(script: &mut Script) {
    (0..5).for_each(|_| script.pass(500));
    assert!(!script.control.has_backlog());
}

/// Returns one entry with the keepalives of agents that have their files.
fn keepalives(script: &Script, agents: &[AgentId]) -> Change {
    let updates = agents.iter().map(|&agent| {
        let info = Some(AgentInfo { merged_sum: Some(script.bundle_checksum(agent)), ..AgentInfo::default() });
        LivenessUpdate {
            agent,
            epoch: script.agent(agent).epoch,
            keepalive_at: Some(script.now),
            info,
            withholds: None,
        }
    });
    Change::RecordLiveness(RecordLiveness { updates: updates.collect(), refused: None })
}

#[test]
fn entry_computes_few_checksums_on_every_replica() {
    assert_eq!(computed_checksums(&staged(FeatureLevel::V0_3).0), 5);
    let (mut script, agents, _) = staged(FeatureLevel::NEWEST);
    assert_eq!(computed_checksums(&script), 2);

    let mut cold = script.clone();
    cold.control = script.control.restored();
    [&mut script, &mut cold].into_iter().for_each(finish_backlog);
    assert!(agents.iter().all(|agent| script.gets_new_conf(*agent)));
    cold.control = cold.control.restored();
    let change = keepalives(&script, &agents);
    script.apply(change.clone());
    cold.apply(change);
    assert_eq!(computed_checksums(&cold), 3);
    cold.control = cold.control.restored();
    [&mut script, &mut cold].into_iter().for_each(finish_backlog);
    assert!(bytes(&cold.control) == bytes(&script.control));

    script.pass(PLAN.soak.get());
    script.apply(keepalives(&script, &agents));
    assert!(script.control.staged_version(&web()).is_some(), "two reports were not compared yet");
    finish_backlog(&mut script);
    assert_eq!(script.newest_state("web"), VersionState::Current);
}

#[test]
fn large_agent_conf_and_its_first_checksum_take_two_entries() {
    for (level, released) in [(FeatureLevel::V0_5, 1), (FeatureLevel::NEWEST, 0)] {
        let (mut script, [_]) = super::testing::fleet_at(level);
        script.apply(Change::PutGroupFile(put("web", "agent.conf", &" ".repeat(4 << 20))));
        let command = script.stage_conf("web", PLAN);
        let in_flight = |script: &Script| script.control.command(command).expect("it is stored").in_flight();
        assert_eq!(in_flight(&script), released);
        finish_backlog(&mut script);
        assert_eq!(in_flight(&script), 1);
    }
}

#[test]
fn large_plan_leaves_its_first_release_to_a_tick() {
    for (level, is_released) in [(FeatureLevel::V0_5, true), (FeatureLevel::NEWEST, false)] {
        let (mut script, [_]) = super::testing::fleet_at(level);
        let mut staged = edit("web", &[("a", Some("a"))]);
        staged.staging = Some(PLAN.into());
        let pair = [ConfigStep::CreateGroup, ConfigStep::RemoveGroup].map(|step| step("spare".parse().unwrap()));
        let list = pair.into_iter().cycle().take(6_400).chain([ConfigStep::ChangeFiles(staged)]).collect();
        let steps = ConfigSteps { parts: Vec::new(), fingerprint: script.control.config_fingerprint(&[]), list };
        script.apply(Change::ApplyConfig(ApplyConfig { steps: Shared::new(steps), ruleset: Vec::new() }));
        let has_released = |script: &Script| script.control.commands().any(|command| command.in_flight() == 1);
        assert_eq!(has_released(&script), is_released);
        finish_backlog(&mut script);
        assert!(has_released(&script));
    }
}

#[test]
fn waiting_report_loses_no_evidence() {
    let (mut script, agents @ [.., rejecting, flapping], command) = staged(FeatureLevel::NEWEST);
    finish_backlog(&mut script);
    script.apply(keepalives(&script, &agents));
    script.pass(PLAN.report_within.get());
    assert_eq!(script.delivery(command, flapping).stage, Stage::Acknowledged, "its report came in time");

    script.pass(PLAN.soak.get() - 1);
    script.apply(keepalives(&script, &agents));
    script.pass_unnoticed(1);
    script.reject_files(rejecting);
    script.report_info(flapping, AgentInfo { merged_sum: Some(ShortText::truncated("other")), ..AgentInfo::default() });
    script.report_files(flapping);
    finish_backlog(&mut script);
    assert_eq!(script.delivery(command, rejecting).stage, Stage::Failed);
    assert_eq!(script.delivery(command, flapping).stage, Stage::Acknowledged, "its soak time begins again");
}
