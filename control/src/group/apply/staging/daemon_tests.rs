//! Answers of daemons, as evidence for staged versions and outside of them.

use super::testing::{PLAN, fleet, fleet_at};
use crate::base::{AgentId, CommandId, FeatureLevel, Millis, Refusal, Timestamp};
use crate::command::{CollectorProcess, Daemon, DaemonReport, Daemons, Evidence, Reason, Stage, StopCause};
use crate::group_version::{StagingPlan, VersionState};
use crate::testing::Script;

/// Daemons that start before the log collector.
const EARLY: Daemons = Daemons::NONE.with(Daemon::Execd).with(Daemon::Syscheckd);

const WAITING: (Stage, Option<Reason>) = (Stage::Acknowledged, None);
const PROVEN: (Stage, Option<Reason>) = (Stage::Confirmed, Some(Reason::DaemonsAnswered));
const WEAK: (Stage, Option<Reason>) = (Stage::Confirmed, Some(Reason::Soaked));

const OLD: CollectorProcess = CollectorProcess::Started(1);
const NEW: CollectorProcess = CollectorProcess::Started(2);

fn before(answered: Daemons) -> DaemonReport {
    DaemonReport::Before(answered, Some(OLD))
}

/// Returns the answers of an agent that has loaded the files.
fn after(answered: Daemons, asked_at: Timestamp) -> DaemonReport {
    DaemonReport::After { answered, asked_at, collector: Some(NEW) }
}

/// The canary of a rollout.
struct Canary {
    script: Script,
    command: CommandId,
    agent: AgentId,
}

impl Canary {
    fn with_baseline(plan: StagingPlan, baseline: Daemons) -> Self {
        let (mut script, [agent, _]) = fleet();
        let command = script.stage_conf("web", plan);
        let mut canary = Self { script, command, agent };
        assert_eq!(canary.report(before(baseline)), Ok(()));
        canary
    }

    fn soaked(baseline: Daemons) -> Self {
        let mut canary = Self::with_baseline(PLAN, baseline);
        canary.script.soak(&[canary.agent]);
        canary
    }

    fn report(&mut self, report: DaemonReport) -> Result<(), Refusal> {
        let epoch = self.script.agent(self.agent).epoch;
        self.script.receipt(self.agent, epoch, Some(self.command), Evidence::Daemons(report))
    }

    fn answer(&mut self, answered: Daemons) -> (Stage, Option<Reason>) {
        _ = self.report(after(answered, self.script.now));
        self.ending()
    }

    fn time_out(&mut self) -> (Stage, Option<Reason>) {
        self.script.keep_leases(PLAN.report_within.get());
        self.ending()
    }

    fn in_flight(&self) -> u32 {
        self.script.control.command(self.command).expect("it was issued").in_flight()
    }

    fn ending(&self) -> (Stage, Option<Reason>) {
        self.script.ending(self.command, self.agent)
    }
}

#[test]
fn silent_daemon_rolls_the_version_back() {
    let mut canary = Canary::soaked(Daemons::ALL);
    assert_eq!(canary.answer(EARLY), WAITING);
    let silent = Daemons::ALL.without(EARLY);
    assert_eq!(canary.time_out(), (Stage::Failed, Some(Reason::DaemonsSilent(silent))));
    assert_eq!(silent.to_string(), "wazuh-logcollector, wazuh-modulesd");
    assert_eq!(canary.script.newest_state("web"), VersionState::RolledBack(StopCause::Canary));
}

#[test]
fn daemon_may_answer_until_the_timeout() {
    let mut canary = Canary::soaked(Daemons::ALL);
    assert_eq!(canary.answer(Daemons::NONE), WAITING);
    canary.script.keep_leases(PLAN.report_within.get() - 1);
    assert_eq!(canary.answer(Daemons::ALL), PROVEN);
}

#[test]
fn agent_that_can_no_longer_be_asked_fails() {
    assert_eq!(Canary::soaked(EARLY).time_out(), (Stage::Unproven, Some(Reason::NoEvidence)));
    let mut mute = Canary::soaked(EARLY);
    mute.answer(Daemons::NONE);
    assert_eq!(mute.time_out(), (Stage::Failed, Some(Reason::DaemonsSilent(EARLY))));
}

#[test]
fn next_group_keeps_the_baseline_only_of_a_rollback() {
    // Without a canary, one failure is tolerated, and the agent keeps the files that have stopped its daemons.
    for (canaries, baseline) in [(1, Some(Daemons::ALL)), (0, None)] {
        let (mut script, [agent, _]) = fleet();
        script.join(agent, "db", false);
        let command = script.stage_conf("web", StagingPlan { canaries, max_in_flight: 1, ..PLAN });
        let next = script.stage_conf("db", PLAN);
        let mut canary = Canary { script, command, agent };
        assert_eq!(canary.report(before(Daemons::ALL)), Ok(()));
        canary.script.soak(&[agent]);
        canary.answer(EARLY);
        assert_eq!(canary.time_out().0, Stage::Failed);
        let delivery = canary.script.delivery(next, agent);
        assert_eq!((delivery.stage, delivery.daemons_before), (Stage::Sent, baseline));
    }
}

#[test]
fn unchecked_daemons_are_weaker_evidence() {
    assert_eq!(Canary::soaked(Daemons::NONE).ending(), WEAK);
    assert_eq!(Canary::soaked(EARLY).answer(EARLY), WEAK);
    assert_eq!(Canary::soaked(EARLY).answer(Daemons::ALL), PROVEN, "the version has repaired them");
}

#[test]
fn strongest_verdict_needs_another_process_of_the_collector() {
    use CollectorProcess::{Stopped, Unknown, WithoutStatistics};
    for (earlier, later, ending) in [
        (OLD, NEW, PROVEN),
        (OLD, WithoutStatistics, PROVEN),
        (Stopped, WithoutStatistics, PROVEN),
        (OLD, OLD, WEAK),
        (OLD, Unknown, WEAK),
        (WithoutStatistics, NEW, WEAK),
        (Unknown, NEW, WEAK),
    ] {
        let (mut script, [agent, _]) = fleet();
        let command = script.stage_conf("web", PLAN);
        let mut canary = Canary { script, command, agent };
        assert_eq!(canary.report(DaemonReport::Before(Daemons::ALL, Some(earlier))), Ok(()));
        canary.script.soak(&[agent]);
        let report =
            DaemonReport::After { answered: Daemons::ALL, asked_at: canary.script.now, collector: Some(later) };
        assert_eq!((canary.report(report), canary.ending()), (Ok(()), ending), "{earlier:?}, then {later:?}");
    }
}

#[test]
fn restart_before_the_push_is_no_evidence() {
    let mut canary = Canary::with_baseline(PLAN, Daemons::ALL);
    canary.script.shut_down(canary.agent);
    let epoch = canary.script.connect(canary.agent, 1);
    canary.script.keepalive(canary.agent, epoch).expect("the agent is connected");
    assert_eq!(canary.report(DaemonReport::Before(Daemons::ALL, Some(NEW))), Ok(()));
    canary.script.soak(&[canary.agent]);
    assert_eq!(canary.answer(Daemons::ALL), WEAK);
}

#[test]
fn rollout_finishes_across_an_upgrade_of_the_cluster() {
    for (is_raised, ending) in [(false, PROVEN), (true, WEAK)] {
        let (mut script, [agent, others @ ..]) = fleet_at::<4>(FeatureLevel::V0_4);
        let command = script.stage_conf("web", PLAN);
        let mut canary = Canary { script, command, agent };
        assert_eq!(canary.report(DaemonReport::Before(Daemons::ALL, None)), Ok(()));
        canary.script.soak(&[agent]);
        if is_raised {
            canary.script.upgrade(FeatureLevel::V0_5);
        }
        let report = DaemonReport::After { answered: Daemons::ALL, asked_at: canary.script.now, collector: None };
        assert_eq!((canary.report(report), canary.ending()), (Ok(()), ending));
        others.iter().for_each(|agent| canary.script.soak(&[*agent]));
        assert_eq!(canary.script.newest_state("web"), VersionState::Current);
    }
}

/// Returns a rollout to nine agents whose first ones have confirmed with weaker evidence, and its next agent.
fn after_weak_canaries(weak: usize, is_stopped: bool) -> Canary {
    let (mut script, agents) = fleet::<9>();
    for agent in agents {
        let report = Evidence::Daemons(DaemonReport::Collector { is_stopped });
        assert_eq!(script.receipt(agent, script.agent(agent).epoch, None, report), Ok(()));
    }
    let command = script.stage_conf("web", PLAN);
    let mut canary = Canary { script, command, agent: agents[0] };
    for next in &agents[1..=weak] {
        assert_eq!(canary.in_flight(), 1);
        assert_eq!(canary.report(before(Daemons::NONE)), Ok(()));
        canary.script.soak(&[canary.agent]);
        assert_eq!(canary.ending(), WEAK);
        canary.agent = *next;
    }
    canary
}

#[test]
fn weak_canary_is_followed_by_another_one() {
    let [mut bad, good] = [EARLY, Daemons::ALL].map(|answered| {
        let mut canary = after_weak_canaries(1, false);
        assert_eq!(canary.report(before(Daemons::ALL)), Ok(()));
        canary.script.soak(&[canary.agent]);
        canary.answer(answered);
        canary
    });
    assert_eq!((bad.in_flight(), good.in_flight()), (1, PLAN.max_in_flight));
    bad.time_out();
    assert_eq!(bad.script.newest_state("web"), VersionState::RolledBack(StopCause::Canary));
}

#[test]
fn further_canaries_are_few_and_must_be_of_use() {
    assert_eq!(after_weak_canaries(6, false).in_flight(), PLAN.max_in_flight);
    assert_eq!(after_weak_canaries(1, true).in_flight(), PLAN.max_in_flight);
}

#[test]
fn answers_from_before_the_reload_do_not_count() {
    let mut canary = Canary::with_baseline(StagingPlan { soak: Millis::new(0), ..PLAN }, Daemons::ALL);
    canary.script.report_files(canary.agent);
    canary.script.keep_leases(14_999);
    let early = after(Daemons::ALL, canary.script.now);
    canary.script.keep_leases(1);
    canary.script.report_files(canary.agent);
    assert_eq!(canary.report(early), Err(Refusal::NoOpenDelivery));
    assert_eq!(canary.answer(Daemons::ALL), PROVEN);
}

#[test]
fn restart_discards_the_answers() {
    let mut canary = Canary::with_baseline(PLAN, Daemons::ALL);
    canary.script.report_files(canary.agent);
    canary.script.keep_leases(PLAN.soak.get());
    assert_eq!(canary.answer(Daemons::ALL), WAITING, "a keepalive is missing");
    canary.script.shut_down(canary.agent);
    canary.script.connect(canary.agent, 1);
    canary.script.soak(&[canary.agent]);
    assert_eq!(canary.ending(), WAITING);
}

#[test]
fn baseline_survives_a_new_owner_and_a_snapshot() {
    let mut canary = Canary::with_baseline(PLAN, Daemons::ALL);
    let (agent, old) = (canary.agent, canary.script.agent(canary.agent).epoch);
    canary.script.connect(agent, 2);
    canary.script.control = canary.script.control.restored();
    assert_eq!(canary.report(before(EARLY)), Ok(()), "the new owner asks for the process of the collector");
    assert_eq!(canary.report(before(EARLY)), Err(Refusal::NoOpenDelivery));
    canary.script.soak(&[agent]);
    let late = Evidence::Daemons(after(Daemons::ALL, canary.script.now));
    assert_eq!(canary.script.receipt(agent, old, Some(canary.command), late), Err(Refusal::StaleEpoch));
    assert_eq!(canary.answer(EARLY), WAITING);
    assert_eq!(canary.answer(Daemons::ALL), PROVEN);
}

#[test]
fn second_try_keeps_the_baseline_until_the_recovery() {
    let kept = Some(Daemons::ALL);
    for (has_old_files, wait, baseline) in [(false, 300_000, kept), (true, 1_000, kept), (true, 300_000, None)] {
        let mut canary = Canary::soaked(Daemons::ALL);
        canary.time_out();
        let Canary { mut script, agent, .. } = canary;
        if has_old_files {
            script.report_files(agent);
        }
        script.keep_leases(wait);
        let again = script.stage_conf("web", PLAN);
        assert_eq!(script.delivery(again, agent).daemons_before, baseline, "{has_old_files}, {wait} ms");
    }
}

#[test]
fn stopped_collector_ends_with_an_answer_or_the_session() {
    let (mut script, [agent, _]) = fleet();
    for is_stopped in [true, false, true] {
        let report = Evidence::Daemons(DaemonReport::Collector { is_stopped });
        assert_eq!(script.receipt(agent, script.agent(agent).epoch, None, report), Ok(()));
        assert_eq!(script.agent(agent).revision, script.control.index());
        for control in [&script.control, &script.control.restored()] {
            assert!(control.agents().with_stopped_collector().eq(is_stopped.then_some(agent)));
        }
    }
    script.shut_down(agent);
    assert_eq!(script.control.agents().with_stopped_collector().count(), 0);
}

#[test]
fn windows_canary_gets_the_weaker_verdict_and_needs_no_second_one() {
    let (mut script, agents) = fleet::<4>();
    let os = crate::OperatingSystem { platform: Some(crate::ShortText::truncated("windows")), ..Default::default() };
    for agent in agents {
        script.report_info(agent, crate::AgentInfo { os: crate::Shared::new(os.clone()), ..Default::default() });
    }
    let command = script.stage_conf("web", StagingPlan { max_in_flight: 10, ..PLAN });
    let mut canary = Canary { script, command, agent: agents[0] };
    assert_eq!(canary.report(before(Daemons::ALL)), Ok(()));
    canary.script.soak(&[canary.agent]);
    assert_eq!((canary.answer(Daemons::ALL), canary.in_flight()), (WEAK, 3));
}
