//! Tests of staged versions at the limits of work. Most have filters that are too expensive to find the kinds of all
//! agents in one entry.

use super::testing::{PLAN, bytes, edit, fleet_at};
use crate::agent::{AgentInfo, OperatingSystem};
use crate::base::{AgentId, ChangeId, CommandId, FeatureLevel, MILLISECOND, Millis, Shared, ShortText};
use crate::command::{Stage, StopCause};
use crate::control::ApplyContext;
use crate::group_version::{ChangeGroupFiles, StagingPlan, VersionState};
use crate::log::{Change, Entry};
use crate::testing::Script;

/// One entry finds the kinds of about 25 of these agents.
const AGENTS: usize = 80;

const WIDE: StagingPlan = StagingPlan { max_in_flight: 1_000, finish_within: Millis::from_secs(86_400), ..PLAN };

/// Returns a group whose agents report long texts. Only the last agent has the profile `db`.
fn fleet(level: FeatureLevel) -> (Script, [AgentId; AGENTS]) {
    let (mut script, agents) = fleet_at::<AGENTS>(level);
    agents.iter().for_each(|agent| report(&mut script, *agent));
    (script, agents)
}

/// Records a keepalive with long texts and the checksum of the agent's bundle.
fn report(script: &mut Script, agent: AgentId) {
    let text = || Some(ShortText::truncated(&"a".repeat(ShortText::LIMIT)));
    let os =
        OperatingSystem { name: text(), platform: text(), version: text(), codename: text(), ..Default::default() };
    let profile = Some(ShortText::truncated(if agent.get() as usize == AGENTS { "db" } else { "-" }));
    let merged_sum = Some(script.bundle_checksum(agent));
    script.report_info(
        agent,
        AgentInfo { os: Shared::new(os), uname: text(), profile, merged_sum, ..Default::default() },
    );
}

/// Stages one expensive block for no agent, and one block for each of these filters.
fn stage(script: &mut Script, filters: &[&str]) -> CommandId {
    let expensive = format!("os='{}'", ["^x"; 600].join("|"));
    let filters = filters.iter().copied().chain([expensive.as_str()]);
    let file: String = filters.map(|filter| format!("<agent_config {filter}><labels/></agent_config>")).collect();
    let change = ChangeGroupFiles { staging: Some(WIDE.into()), ..edit("web", &[("agent.conf", Some(&file))]) };
    script.change_files(change).expect("a valid change").command.expect("it is staged")
}

fn in_flight(script: &Script, command: CommandId) -> Vec<AgentId> {
    let deliveries = script.control.command(command).expect("it is stored").deliveries.iter();
    deliveries.filter(|(_, delivery)| delivery.stage.is_in_flight()).map(|(agent, _)| *agent).collect()
}

fn confirm(script: &mut Script, agents: &[AgentId]) {
    agents.iter().for_each(|agent| report(script, *agent));
    script.keep_leases(WIDE.soak.get());
    agents.iter().for_each(|agent| report(script, *agent));
}

/// Applies ticks until the backlog is empty, and returns their number. A second replica restores a snapshot before each.
fn finish_backlog(script: &mut Script) -> usize {
    let mut ticks = 0;
    while script.control.has_backlog() {
        script.pass_unnoticed(1_000);
        let (index, change_id) = (script.control.index().next(), ChangeId::new([0xff; 16]));
        let entry = Entry { index, timestamp: script.now, change_id, fingerprint: 0, change: Change::Tick };
        let mut restored = script.control.restored();
        let applied = script.control.apply(&entry);
        assert!(applied.work < 170 * MILLISECOND, "{}", applied.work);
        assert_eq!(restored.apply(&entry), applied);
        assert!(bytes(&restored) == bytes(&script.control));
        ticks += 1;
        assert!(ticks < 20, "the search makes no progress");
    }
    ticks
}

#[test]
fn search_for_a_canary_takes_several_entries() {
    let (mut script, [.., last]) = fleet(FeatureLevel::NEWEST);
    let command = stage(&mut script, &["profile='db'"]);
    assert_eq!(in_flight(&script, command), []);
    assert!(finish_backlog(&mut script) >= 2);
    assert_eq!(in_flight(&script, command), [last]);
}

#[test]
fn entry_of_level_9_searches_all_agents() {
    let (mut script, [.., last]) = fleet(FeatureLevel::V0_5);
    let command = stage(&mut script, &["profile='db'"]);
    assert_eq!((in_flight(&script, command), script.control.has_backlog()), (vec![last], false));
}

#[test]
fn long_search_remembers_the_first_unaffected_agent() {
    let (mut script, [first, ..]) = fleet(FeatureLevel::NEWEST);
    let command = stage(&mut script, &[]);
    assert!(finish_backlog(&mut script) >= 2);
    assert_eq!(in_flight(&script, command), [first]);
}

#[test]
fn agent_that_the_search_has_missed_is_still_a_canary() {
    let (mut script, agents @ [first, .., last]) = fleet(FeatureLevel::NEWEST);
    script.shut_down(first);
    let own_block = format!("name='^{}$'", script.agent(first).name);
    let command = stage(&mut script, &["profile='db'", &own_block]);
    finish_backlog(&mut script);
    confirm(&mut script, &[last]);
    assert!(script.control.has_backlog(), "the next search has passed the first agent");
    script.connect(first, 1);
    finish_backlog(&mut script);
    assert_eq!(in_flight(&script, command), [first]);
    assert_eq!(script.delivery(command, first).is_canary, Some(true));
    assert_eq!(script.delivery(command, agents[1]).stage, Stage::Held);
}

/// Lets all agents up to `connected` confirm a change for all agents. The others are offline.
fn confirmed_by(connected: usize, filters: &[&str]) -> (Script, CommandId) {
    let (mut script, agents) = fleet(FeatureLevel::NEWEST);
    agents[connected..].iter().for_each(|agent| script.shut_down(*agent));
    let command = stage(&mut script, filters);
    confirm(&mut script, &agents[..1]);
    assert!(finish_backlog(&mut script) >= 2, "the wave takes several entries");
    assert_eq!(in_flight(&script, command), agents[1..connected]);
    confirm(&mut script, &agents[1..connected]);
    (script, command)
}

#[test]
fn version_becomes_current_after_a_long_search_for_untested_kinds() {
    let (mut script, _) = confirmed_by(AGENTS / 2, &[""]);
    assert_eq!(script.newest_state("web"), VersionState::Staged);
    finish_backlog(&mut script);
    assert_eq!(script.newest_state("web"), VersionState::Current);
}

#[test]
fn long_search_finds_an_untested_kind_at_its_end() {
    let (mut script, _) = confirmed_by(AGENTS / 2, &["", "profile='db'"]);
    assert!(finish_backlog(&mut script) >= 1);
    assert_eq!(script.newest_state("web"), VersionState::Staged);
}

#[test]
fn preview_says_how_many_agents_it_has_skipped() {
    let (mut script, _) = fleet(FeatureLevel::NEWEST);
    let command = stage(&mut script, &[""]);
    let planned = script.control.planned_canaries(script.control.command(command).expect("it is stored"));
    let [examined, skipped] = &planned[..] else { panic!("{planned:?}") };
    assert!(skipped.kind.contains("skipped") && skipped.agents > 0 && examined.agents + skipped.agents == AGENTS);
}

#[test]
fn end_of_a_version_waits_for_an_entry_with_work_left() {
    for (level, is_postponed) in [(FeatureLevel::V0_5, false), (FeatureLevel::NEWEST, true)] {
        let (mut script, agents) = fleet_at::<3>(level);
        agents.iter().for_each(|agent| script.shut_down(*agent));
        script.stage_conf("web", PLAN);
        script.pass_unnoticed(PLAN.finish_within.get() + 1);
        // The deadlines of other versions have used up the entry.
        let mut context = ApplyContext::new(script.control.index, script.now, level);
        context.work.reviews.add(usize::MAX / 2);
        script.control.clock = script.now;
        script.control.run_due_timers(&mut context);
        script.control.advance_commands(&mut context);
        assert_eq!(script.newest_state("web") == VersionState::Staged, is_postponed);
        finish_backlog(&mut script);
        assert_eq!(script.newest_state("web"), VersionState::RolledBack(StopCause::Unproven));
    }
}
