//! Canaries for each kind of agent.

use proptest::prelude::*;
use sha2::{Digest, Sha256};

use super::testing::{PLAN, bytes, edit, fleet, fleet_at};
use super::*;
use crate::agent::{AgentInfo, OperatingSystem};
use crate::base::{Shared, ShortText};
use crate::command::RolloutAction;
use crate::group_version::ChangeGroupFiles;
use crate::testing::Script;

/// Platform and name of a system, and the start of its output of `uname`.
type System = [&'static str; 3];

const MAC: System = ["darwin", "macOS", "Darwin |"];
const DEBIAN: System = ["debian", "Debian GNU/Linux", "Linux |"];
const UBUNTU: System = ["ubuntu", "Ubuntu", "Linux |"];
const WINDOWS: System = ["windows", "Microsoft Windows 11 Pro", "Microsoft Windows 11 Pro"];

const WIDE: StagingPlan = StagingPlan { max_in_flight: 100, finish_within: Millis::from_secs(7 * 86_400), ..PLAN };

fn report_system(script: &mut Script, agent: AgentId, system: System, profile: Option<&str>) {
    let [platform, name, uname] = system.map(|text| Some(ShortText::truncated(text)));
    let os = Shared::new(OperatingSystem { name, platform, ..OperatingSystem::default() });
    script.report_info(
        agent,
        AgentInfo { os, uname, profile: profile.map(ShortText::truncated), ..AgentInfo::default() },
    );
}

fn mixed<const N: usize>(systems: [System; N]) -> (Script, [AgentId; N]) {
    let (mut script, agents) = fleet();
    agents.iter().zip(systems).for_each(|(agent, system)| report_system(&mut script, *agent, system, None));
    (script, agents)
}

/// Stages an `agent.conf` with one block for each of these filters.
fn stage(script: &mut Script, filters: &[String], plan: StagingPlan) -> CommandId {
    let block = |filter: &String| ["<agent_config ", filter, "><labels/></agent_config>"].concat();
    let file: String = filters.iter().map(block).collect();
    let change = ChangeGroupFiles { staging: Some(plan.into()), ..edit("web", &[("agent.conf", Some(&file))]) };
    script.change_files(change).expect("a valid change").command.expect("it is staged")
}

fn stage_for(script: &mut Script, filter: &str) -> CommandId {
    stage(script, &[filter.to_owned()], WIDE)
}

fn in_flight(script: &Script, command: CommandId) -> Vec<AgentId> {
    let deliveries = script.control.command(command).expect("it is stored").deliveries.iter();
    deliveries.filter(|(_, delivery)| delivery.stage.is_in_flight()).map(|(agent, _)| *agent).collect()
}

/// Lets all agents confirm, and returns the ids of each wave.
fn waves(script: &mut Script, command: CommandId) -> Vec<Vec<u32>> {
    let next = || {
        let wave = Some(in_flight(script, command)).filter(|wave| !wave.is_empty())?;
        script.soak(&wave);
        Some(wave.iter().map(|agent| agent.get()).collect())
    };
    std::iter::from_fn(next).collect()
}

fn plan_of(script: &Script, command: CommandId) -> Vec<String> {
    let planned = script.control.planned_canaries(script.control.command(command).expect("it is stored"));
    let ids = |canaries: &[AgentId]| canaries.iter().map(|agent| agent.get()).collect::<Vec<_>>();
    planned.iter().map(|it| format!("{:?} for {} {}", ids(&it.canaries), it.agents, it.kind)).collect()
}

#[test]
fn canary_is_an_agent_that_uses_the_changed_block() {
    let (mut script, _) = mixed([MAC, MAC, WINDOWS, DEBIAN, WINDOWS]);
    let command = stage_for(&mut script, r#"os="Windows""#);
    assert_eq!(plan_of(&script, command), [r#"[3] for 2 Windows agents that match os="Windows""#]);
    assert_eq!(waves(&mut script, command), [vec![3], vec![1, 2, 4, 5]]);
    assert_eq!(script.newest_state("web"), VersionState::Current);
}

#[test]
fn each_platform_has_the_canaries_of_the_plan() {
    let (mut script, _) = mixed([DEBIAN, MAC, UBUNTU, WINDOWS, WINDOWS, DEBIAN, WINDOWS]);
    let command = stage(&mut script, &[String::new()], StagingPlan { canaries: 2, ..WIDE });
    let plan = ["[1, 3] for 3 Linux agents", "[2] for 1 macOS agents", "[4, 5] for 3 Windows agents"];
    assert_eq!(plan_of(&script, command), plan);
    assert_eq!(waves(&mut script, command), [vec![1, 3], vec![2], vec![4, 5], vec![6, 7]]);
}

#[test]
fn agent_without_a_known_profile_does_not_test_for_one_that_matches() {
    let (mut script, [_, other, matching, _]) = mixed([DEBIAN; 4]);
    report_system(&mut script, other, DEBIAN, Some("-"));
    report_system(&mut script, matching, DEBIAN, Some("debian, db"));
    let command = stage_for(&mut script, r#"profile="db""#);
    let plan =
        [r#"[1] for 2 Linux agents that may match profile="db""#, r#"[3] for 1 Linux agents that match profile="db""#];
    assert_eq!(plan_of(&script, command), plan);
    assert_eq!(waves(&mut script, command), [vec![1], vec![3], vec![2, 4]]);
}

#[test]
fn block_for_no_member_is_named_in_the_plan() {
    let (mut script, _) = mixed([MAC, DEBIAN]);
    let command = stage_for(&mut script, r#"os="AIX""#);
    let plan = ["[1] for 2 agents that use no changed block", r#"[] for 0 agents that match os="AIX""#];
    assert_eq!(plan_of(&script, command), plan);
    assert_eq!(waves(&mut script, command), [[1], [2]]);
    assert_eq!(script.newest_state("web"), VersionState::Current);
}

#[test]
fn version_waits_for_a_kind_that_is_offline() {
    let (mut script, [.., first, second]) = mixed([MAC, MAC, MAC, WINDOWS, WINDOWS]);
    [first, second].into_iter().for_each(|agent| script.shut_down(agent));
    let command = stage(&mut script, &[String::new()], StagingPlan { finish_within: PLAN.finish_within, ..WIDE });
    assert_eq!(plan_of(&script, command), ["[1] for 3 macOS agents", "[] for 2 Windows agents"]);
    assert_eq!(waves(&mut script, command), [vec![1], vec![2, 3]]);
    let waiting = script.control.command(command).expect("it is stored");
    assert_eq!(script.control.untested_kinds(waiting), ["Windows agents"]);
    assert_eq!(script.control.awaited_members(waiting).map(|awaited| awaited.needed), Some(1));

    let mut expired = script.clone();
    expired.keep_leases(PLAN.finish_within.get());
    assert_eq!(expired.newest_state("web"), VersionState::RolledBack(StopCause::TooFewConfirmed));
    [second, first].into_iter().for_each(|agent| _ = script.connect(agent, 1));
    assert_eq!(waves(&mut script, command), [[5], [4]]);
    assert_eq!(script.newest_state("web"), VersionState::Current);
}

#[test]
fn new_agent_tests_for_the_system_that_it_reports_later() {
    let (mut script, [_, absent @ ..]) = mixed([MAC; 8]);
    absent.iter().for_each(|agent| script.shut_down(*agent));
    let command = stage_for(&mut script, r#"os="Windows""#);
    waves(&mut script, command);
    for system in [DEBIAN, WINDOWS] {
        let (agent, _) = script.connected(1);
        script.join(agent, "web", true);
        assert_eq!(script.delivery(command, agent).is_canary, Some(true), "{system:?}");
        report_system(&mut script, agent, system, None);
        script.soak(&[agent]);
    }
}

#[test]
fn canary_that_had_the_files_already_is_followed_by_another_one() {
    let (mut script, [canary, ..]) = mixed([DEBIAN; 4]);
    let first = stage_for(&mut script, "");
    script.report_files(canary);
    script.control_rollout(first, RolloutAction::Cancel);
    let second = stage_for(&mut script, "");
    assert_eq!(waves(&mut script, second), [vec![1], vec![2], vec![3, 4]]);
}

#[test]
fn blocks_above_the_limits_count_as_changes_for_all_agents() {
    let many = (0..40).map(|number| format!(r#"name="none-{number}""#)).collect();
    for filters in [many, vec![format!(r#"name="{}""#, "x".repeat(3_000))]] {
        let (mut script, _) = mixed([MAC, MAC, WINDOWS, WINDOWS]);
        let command = stage(&mut script, &filters, WIDE);
        assert_eq!(waves(&mut script, command), [vec![1], vec![3], vec![2, 4]]);
    }
}

const SYSTEMS: [System; 4] = [MAC, DEBIAN, UBUNTU, WINDOWS];
const FLEET: usize = 14;

/// An agent of the property test: its system, whether it has the profile `db`, and the step in which it returns.
type Member = (usize, bool, usize);

/// Returns a filter, and whether it selects each member. The second result does not come from the code under test.
fn selection(number: usize, members: &[Member], names: &[String]) -> (String, Vec<bool>) {
    let select = |is_selected: fn(usize, &Member) -> bool| {
        members.iter().enumerate().map(|(at, it)| is_selected(at, it)).collect()
    };
    match number {
        0 => (String::new(), select(|_, _| true)),
        1 => (r#"os="Windows""#.to_owned(), select(|_, it| SYSTEMS[it.0] == WINDOWS)),
        2 => (r#"os="ubuntu""#.to_owned(), select(|_, it| SYSTEMS[it.0] == UBUNTU)),
        3 => (r#"profile="db""#.to_owned(), select(|_, it| it.1)),
        4 => (r#"os="!Darwin" profile="db""#.to_owned(), select(|_, it| it.1 && SYSTEMS[it.0] != MAC)),
        _ => (format!(r#"name="^{}$""#, names[FLEET / 2..].join("$|^")), select(|at, _| at >= FLEET / 2)),
    }
}

proptest! {
    #![proptest_config(crate::testing::fixed_cases(20))]

    /// One changed block is fatal on one platform. Its agents then stop and never return. A second replica restores a
    /// snapshot at each step.
    #[test]
    #[ignore = "slow"]
    fn fatal_file_reaches_only_the_canaries_of_its_kind(
        members in prop::collection::vec((0..SYSTEMS.len(), any::<bool>(), prop_oneof![Just(0), 1..12_usize]), FLEET),
        blocks in prop::collection::vec(0..6_usize, 1..4),
        fatal_on in prop::sample::select(vec![vec![MAC], vec![DEBIAN, UBUNTU], vec![WINDOWS]]),
        canaries in 1..3_u32,
        max_in_flight in prop_oneof![Just(100), 1..4_u32],
    ) {
        let (mut script, agents) = fleet::<FLEET>();
        for (agent, &(system, is_db, returns_at)) in agents.iter().zip(&members) {
            report_system(&mut script, *agent, SYSTEMS[system], Some(if is_db { "linux, db" } else { "-" }));
            if returns_at > 0 {
                script.shut_down(*agent);
            }
        }
        let names = agents.map(|agent| script.agent(agent).name.to_string());
        let (filters, selected): (Vec<_>, Vec<_>) = blocks.iter().map(|it| selection(*it, &members, &names)).unzip();
        let is_victim = |at: &usize| selected[0][*at] && fatal_on.contains(&SYSTEMS[members[*at].0]);
        let victims: Vec<_> = (0..FLEET).filter(is_victim).map(|at| agents[at]).collect();
        let command = stage(&mut script, &filters, StagingPlan { canaries, max_in_flight, ..WIDE });

        let mut replica = script.clone();
        for (script, is_restored) in [(&mut script, false), (&mut replica, true)] {
            let mut harmed = BTreeSet::new();
            for step in 1..40 {
                if is_restored {
                    script.control = script.control.restored();
                }
                let returning = agents.iter().zip(&members).filter(|(_, member)| member.2 == step);
                returning.for_each(|(agent, _)| _ = script.connect(*agent, 1));
                let (dying, healthy): (Vec<_>, Vec<_>) = in_flight(script, command).into_iter().partition(|it| victims.contains(it));
                for agent in dying {
                    prop_assert_eq!(script.delivery(command, agent).is_canary, Some(true));
                    if harmed.insert(agent) {
                        script.shut_down(agent);
                    }
                }
                script.soak(&healthy);
            }
            prop_assert!(harmed.len() <= canaries as usize, "{harmed:?}");
            let expected = if victims.is_empty() { VersionState::Current } else { VersionState::RolledBack(StopCause::Canary) };
            prop_assert_eq!(script.newest_state("web"), expected);
        }
        prop_assert!(bytes(&replica.control) == bytes(&script.control));
    }
}

/// Plays rollouts with agents that come and go, and returns a hash of the state after each step.
fn hash_of_histories(level: FeatureLevel) -> String {
    let mut hash = Sha256::new();
    for seed in 0..12_usize {
        let pick = |salt: usize, count: usize| (seed * 7 + salt * (seed + 3)) * 2_654_435_761 % 1_009 % count;
        let (mut script, agents) = fleet_at::<8>(level);
        for (at, agent) in agents.into_iter().enumerate() {
            report_system(&mut script, agent, SYSTEMS[pick(at, 4)], [None, Some("db"), Some("-")][pick(at + 9, 3)]);
            if pick(at + 20, 4) == 0 {
                script.shut_down(agent);
            }
        }
        let filters = ["", r#"os="Windows""#, r#"profile="db""#, r#"os="AIX""#, r#"os="!Darwin""#];
        let filters = [30, 31].map(|salt| filters[pick(salt, 5)].to_owned());
        let plan = StagingPlan { canaries: 1 + pick(32, 3) as u32, max_in_flight: 1 + pick(33, 4) as u32, ..PLAN };
        let command = stage(&mut script, &filters, plan);
        for step in 0..8 {
            let agent = agents[pick(40 + step, 8)];
            if !script.agent(agent).is_connected() {
                script.connect(agent, 1);
            }
            script.soak(&in_flight(&script, command));
            bytes(&script.control).iter().for_each(|record| hash.update(record));
        }
    }
    hash.finalize().iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}

/// The hash is from the code of version 0.5.0.
#[test]
fn canaries_of_level_9_keep_their_results() {
    assert_eq!(hash_of_histories(FeatureLevel::V0_5), "880d055c12270b82");
}
