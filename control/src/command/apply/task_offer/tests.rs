//! Tests of commands for agents without a connection.

use super::*;
use crate::agent::{AgentInfo, OperatingSystem, PerAgent, Status};
use crate::base::{FeatureLevel, Selector, Shared};
use crate::command::apply::package_download::{DOWNLOAD_WITHIN, MAX_ATTEMPTS, RETRY_DELAY};
use crate::command::{Delivery, DeliveryQueue, IssueCommand, PackageFile, Receipts, Release, RollOut, RolloutPlan};
use crate::log::{Change, Outcome};
use crate::session::PollKind;
use crate::testing::Script;

/// Returns a script with an agent that has run for `runs_for` milliseconds.
fn running(runs_for: u64) -> (Script, AgentId) {
    running_at(FeatureLevel::NEWEST, runs_for)
}

fn running_at(level: FeatureLevel, runs_for: u64) -> (Script, AgentId) {
    let mut script = Script::at_level(level);
    script.node(1);
    let agent = script.enroll();
    poll(&mut script, agent, PollKind::Startup);
    script.keep_leases(runs_for);
    poll(&mut script, agent, PollKind::Notify);
    (script, agent)
}

/// Returns a request that was received now.
fn request(script: &Script, agent: AgentId, kind: PollKind) -> Poll {
    let (at, read_at) = (script.control.clock(), script.control.index());
    Poll { agent, kind, at, read_at, info: None, started_at: None }
}

/// Records a request one second later.
fn poll(script: &mut Script, agent: AgentId, kind: PollKind) {
    script.pass(1_000);
    script.poll(agent, kind).expect("it is new");
}

/// Requests the permit to offer a command.
fn permit(script: &mut Script, agent: AgentId, command: CommandId) {
    let epoch = script.agent(agent).epoch;
    script.send(agent, epoch, command).expect("it waits");
}

/// Issues a restart, and requests the permit to offer it.
fn offered(script: &mut Script, agent: AgentId) -> CommandId {
    let command = script.restart(agent);
    permit(script, agent, command);
    command
}

fn end(script: &Script, command: CommandId, agent: AgentId) -> (Stage, Option<Reason>) {
    let Delivery { stage, reason, .. } = script.delivery(command, agent);
    (stage, reason)
}

#[test]
fn trap_16_restart_offer_repeats_until_stop_and_start() {
    let (mut script, agent) = running(0);
    let command = script.restart(agent);
    let waiting = script.control.task_offer(agent).expect("it waits");
    assert!(!waiting.is_permitted);
    let epoch = script.agent(agent).epoch;
    assert_eq!(script.send(agent, epoch, command), Ok(()));
    assert_eq!(script.send(agent, epoch, command), Err(Refusal::NotQueued), "another node was faster");
    for kind in [PollKind::Notify, PollKind::Startup, PollKind::Notify] {
        let offer = script.control.task_offer(agent);
        assert_eq!(offer, Some(TaskOffer { is_permitted: true, ..waiting }), "before {kind:?}");
        poll(&mut script, agent, kind);
    }
    poll(&mut script, agent, PollKind::Shutdown);
    assert_eq!(end(&script, command, agent), (Stage::Sent, None));
    poll(&mut script, agent, PollKind::Startup);
    assert_eq!(end(&script, command, agent), (Stage::Confirmed, Some(Reason::ShutdownThenStartup)));
    assert_eq!(script.control.task_offer(agent), None);
}

#[test]
fn late_reported_stop_still_proves_the_restart() {
    let (mut script, agent) = running(0);
    let (began, before) = (script.control.clock(), script.control.index());
    let command = offered(&mut script, agent);
    let permitted = script.control.index();
    script.pass(10_000);
    let request = |kind, after, read_at| {
        let at = began.plus(Millis::new(after));
        Poll { agent, kind, at, read_at, info: None, started_at: None }
    };
    assert_eq!(script.polled(request(PollKind::Notify, 9_000, permitted)), Ok(()));
    let earlier = request(PollKind::Shutdown, 5_000, before);
    assert_eq!(script.polled(earlier), Err(Refusal::StaleEpoch), "the agent stopped before the offer");
    assert_eq!(script.polled(request(PollKind::Shutdown, 5_000, permitted)), Ok(()));
    assert_eq!(end(&script, command, agent), (Stage::Confirmed, Some(Reason::ShutdownThenStartup)));
}

/// Reports a process that started at this time on the clock of the agent.
fn report_start(script: &mut Script, agent: AgentId, started_at: u64) -> Result<(), Refusal> {
    script.pass(1_000);
    let started_at = Some(Timestamp::from_millis(started_at));
    let info = Poll { started_at, ..request(script, agent, PollKind::Started) };
    script.polled(info)
}

#[test]
fn trap_15_only_a_newer_process_proves_a_restart() {
    let long = REPORTED_WITHIN.get();
    for (runs_for, known, reported, expected, why) in [
        (long, Some(5), 6, Stage::Confirmed, "it is a new process"),
        (long, Some(5), 5, Stage::Sent, "the response to the report was lost, and the agent repeats it"),
        (long, Some(5), 4, Stage::Sent, "the report is late"),
        (long, None, 6, Stage::Sent, "the process may have started before the offer"),
        (60_000, Some(5), 6, Stage::Sent, "the report about the newest startup may still come"),
    ] {
        let (mut script, agent) = running(runs_for);
        if let Some(known) = known {
            report_start(&mut script, agent, known).expect("it is the first");
        }
        let command = offered(&mut script, agent);
        _ = report_start(&mut script, agent, reported);
        assert_eq!(end(&script, command, agent).0, expected, "{why}");
    }
}

#[test]
fn reported_start_before_the_offer_proves_nothing() {
    let (mut script, agent) = running(REPORTED_WITHIN.get());
    report_start(&mut script, agent, 5).expect("it is the first");
    let early = Poll { started_at: Some(Timestamp::from_millis(6)), ..request(&script, agent, PollKind::Started) };
    let command = offered(&mut script, agent);
    assert_eq!(script.polled(early), Ok(()));
    assert_eq!(end(&script, command, agent).0, Stage::Sent);
}

#[test]
fn unproven_offer_ends_and_the_next_restart_is_new() {
    let (mut script, agent) = running(0);
    let command = offered(&mut script, agent);
    script.pass(1_000);
    let next = script.restart(agent);
    script.keep_leases(PROVE_WITHIN.get() - 1_000);
    assert_eq!(end(&script, command, agent), (Stage::Unproven, Some(Reason::NoEvidence)));
    let offer = script.control.task_offer(agent).expect("the next one waits");
    assert_eq!((offer.command, offer.is_permitted), (next, false));
}

fn respond(script: &mut Script, agent: AgentId) -> CommandId {
    script.respond("!block-ip", Selector::Agents(vec![agent])).command
}

#[test]
fn active_responses_share_an_offer_and_end_as_written() {
    let (mut script, agent) = running(0);
    let [first, second] = [respond(&mut script, agent), respond(&mut script, agent)];
    permit(&mut script, agent, first);
    let next = respond(&mut script, agent);
    let head = script.control.delivery_queue(agent).and_then(DeliveryQueue::head).expect("it is offered");
    assert_eq!(head.commands().collect::<Vec<_>>(), [first, second]);
    for kind in [PollKind::Shutdown, PollKind::Startup, PollKind::Notify] {
        poll(&mut script, agent, kind);
        assert_eq!(end(&script, first, agent), (Stage::Sent, None), "a restart proves nothing");
    }
    script.keep_leases(OFFERED_FOR.get() - 3_000);
    poll(&mut script, agent, PollKind::Notify);
    assert_eq!(end(&script, first, agent).0, Stage::Sent, "since its start, the agent had too little time");
    poll(&mut script, agent, PollKind::Notify);
    for command in [first, second] {
        assert_eq!(end(&script, command, agent), (Stage::Written, Some(Reason::NoReplyExpected)));
    }
    let offer = script.control.task_offer(agent).expect("the next one waits");
    assert_eq!((offer.command, offer.is_permitted), (next, false));
}

#[test]
fn active_response_stays_unproven_if_polls_stop() {
    let (mut script, agent) = running(0);
    let command = respond(&mut script, agent);
    permit(&mut script, agent, command);
    script.keep_leases(PROVE_WITHIN.get());
    assert_eq!(end(&script, command, agent), (Stage::Unproven, Some(Reason::NoEvidence)));
}

#[test]
fn trap_21_a_program_of_earlier_agents_is_refused() {
    let mut script = Script::new();
    script.node(1);
    let (agent, _) = script.connected_with(1, "Wazuh v4.14.7");
    let list = || Selector::Agents(vec![agent]);
    let [retired, own] = ["!firewall-drop", "!own.sh"].map(|program| script.respond(program, list()).command);
    poll(&mut script, agent, PollKind::Startup); // it was upgraded to 5.x
    let epoch = script.agent(agent).epoch;
    assert_eq!(script.send(agent, epoch, retired), Err(Refusal::UnknownResponse));
    let text = ShortText::truncated(&Refusal::RetiredResponse.to_string());
    assert_eq!(end(&script, retired, agent), (Stage::Failed, Some(Reason::Refused(text))));
    assert_eq!(script.send(agent, epoch, own), Ok(()));
    poll(&mut script, agent, PollKind::Notify);
    let issued = script.respond("!firewall-drop", list());
    assert_eq!((issued.targets.len(), issued.refused[0].refusal), (0, Refusal::RetiredResponse));
}

#[test]
fn a_reconnect_is_proven_only_by_agents_that_restart_for_it() {
    for (restarts, expected) in [
        (true, (Stage::Confirmed, Some(Reason::ShutdownThenStartup))),
        (false, (Stage::Written, Some(Reason::NoReplyExpected))),
    ] {
        let (mut script, agent) = running(0);
        let issued = script.issue(CommandKind::Reconnect, Selector::Agents(vec![agent])).expect("it names agents");
        permit(&mut script, agent, issued.command);
        if restarts {
            poll(&mut script, agent, PollKind::Shutdown);
            poll(&mut script, agent, PollKind::Startup);
        }
        script.keep_leases(OFFERED_FOR.get());
        poll(&mut script, agent, PollKind::Notify);
        assert_eq!(end(&script, issued.command, agent), expected);
    }
}

#[test]
fn one_rollout_reaches_agents_with_and_without_a_connection() {
    let (mut script, polling) = running(0);
    let (connected, epoch) = script.connected_with(1, "Wazuh v4.14.7");
    let plan = RolloutPlan { max_in_flight: Some(1), ..script.plan() };
    let issue = IssueCommand::new(CommandKind::Reconnect, Selector::All, None, Millis::new(0));
    let Outcome::Issued(issued) = script.apply(Change::RollOut(RollOut { issue, plan })) else { panic!("not issued") };
    assert_eq!(issued.targets, [polling, connected]);
    permit(&mut script, polling, issued.command);
    assert_eq!(end(&script, issued.command, connected).0, Stage::Held);
    script.keep_leases(OFFERED_FOR.get());
    poll(&mut script, polling, PollKind::Notify);
    assert_eq!(end(&script, issued.command, polling).0, Stage::Written);
    assert_eq!(script.send(connected, epoch, issued.command), Ok(()));
    script.connect(connected, 1);
    assert_eq!(end(&script, issued.command, connected).0, Stage::Confirmed);
}

fn info(version: &str) -> Option<AgentInfo> {
    let [platform, arch] = ["debian", "x86_64"].map(|text| Some(ShortText::truncated(text)));
    let os = Shared::new(OperatingSystem { platform, arch, ..OperatingSystem::default() });
    Some(AgentInfo { version: Some(ShortText::truncated(version)), os, ..AgentInfo::default() })
}

/// Records a startup one second later.
fn start_up(script: &mut Script, agent: AgentId, version: &str) {
    script.pass(1_000);
    let startup = Poll { info: info(version), ..request(script, agent, PollKind::Startup) };
    script.polled(startup).expect("it is new");
}

fn packages() -> [Upgrade; 2] {
    let release = Release { version: ShortText::truncated("v5.0.1"), force: false, kind: None, fallback_kind: None };
    let file = PackageFile { name: ShortText::truncated("custom.wpk"), installer: None };
    [Upgrade::Release(release), Upgrade::File(file)]
}

/// Returns an agent with version 5.0.0 that has an upgrade in its queue.
fn upgrading(upgrade: Upgrade) -> (Script, AgentId, CommandId) {
    upgrading_at(FeatureLevel::NEWEST, upgrade)
}

fn upgrading_at(level: FeatureLevel, upgrade: Upgrade) -> (Script, AgentId, CommandId) {
    let (mut script, agent) = running_at(level, 0);
    start_up(&mut script, agent, "Wazuh v5.0.0");
    poll(&mut script, agent, PollKind::Notify);
    let issue = IssueCommand::new(CommandKind::Upgrade, Selector::Agents(vec![agent]), None, Millis::from_secs(86_400));
    let issued =
        script.issue_command(IssueCommand { upgrade: Some(Shared::new(upgrade)), ..issue }).expect("it names agents");
    assert_eq!(issued.targets, [agent]);
    (script, agent, issued.command)
}

#[test]
fn an_upgrade_is_proven_by_a_start_with_the_new_version() {
    for upgrade in packages() {
        let (mut script, agent, command) = upgrading(upgrade);
        permit(&mut script, agent, command);
        start_up(&mut script, agent, "Wazuh v5.0.0");
        script.keep_leases(PROVE_WITHIN.get());
        assert_eq!(end(&script, command, agent), (Stage::Sent, None), "the installation takes longer");
        start_up(&mut script, agent, "Wazuh v5.0.1");
        assert_eq!(end(&script, command, agent), (Stage::Confirmed, Some(Reason::Upgraded)));
    }
}

#[test]
fn an_upgrade_is_proven_also_if_the_startup_is_reported_late_or_never() {
    for upgrade in packages() {
        let (mut script, agent, command) = upgrading(upgrade);
        permit(&mut script, agent, command);
        script.pass(1_000);
        let startup = Poll { info: info("Wazuh v5.0.1"), ..request(&script, agent, PollKind::Startup) };
        script.pass(1_000);
        let notify = Poll { info: info("Wazuh v5.0.1"), ..request(&script, agent, PollKind::Notify) };
        script.polled(notify).expect("it is new");
        assert_eq!(end(&script, command, agent), (Stage::Confirmed, Some(Reason::Upgraded)));

        let started_at = Some(startup.at);
        assert_eq!(script.polled(startup.clone()), Ok(()));
        assert_eq!(script.polled(startup), Err(Refusal::StaleEpoch), "it is known");
        let record = script.agent(agent);
        assert_eq!(record.polling.as_ref().and_then(|polling| polling.started_at), started_at);
        assert_eq!(record.status, Status::Active);
    }
}

/// Reports something about the first attempt of a command.
fn receipt(script: &mut Script, agent: AgentId, command: CommandId, evidence: Evidence) -> Result<(), Refusal> {
    let epoch = script.agent(agent).epoch;
    let receipt = Receipt { agent, epoch, command: Some(command), evidence, attempt: Some(1) };
    match script.apply(Change::Receipts(Receipts { receipts: vec![receipt] })) {
        Outcome::Agents(PerAgent { refused, .. }) => refused.first().map_or(Ok(()), |refused| Err(refused.refusal)),
        other => panic!("unexpected outcome: {other:?}"),
    }
}

#[test]
fn upgrade_fails_on_agent_error_or_missing_package() {
    let text = || ShortText::truncated("the signature is invalid");
    let failed = (Stage::Failed, Some(Reason::UpgradeFailed(text())));
    let [release, file] = packages();

    let (mut script, agent, command) = upgrading(release.clone());
    assert_eq!(receipt(&mut script, agent, command, Evidence::Unprepared(text())), Ok(()));
    assert_eq!(end(&script, command, agent), failed);

    let (mut script, agent, command) = upgrading(release);
    permit(&mut script, agent, command);
    let late = receipt(&mut script, agent, command, Evidence::Unprepared(text()));
    assert_eq!(late, Err(Refusal::NoOpenDelivery), "another node has the package");
    assert_eq!(receipt(&mut script, agent, command, Evidence::NotUpgraded(text())), Ok(()));
    assert_eq!(end(&script, command, agent), failed);

    let (mut script, agent, command) = upgrading(file);
    permit(&mut script, agent, command);
    let repeated = receipt(&mut script, agent, command, Evidence::Upgraded);
    assert_eq!(repeated, Err(Refusal::NoOpenDelivery), "the agent has not restarted since");
    start_up(&mut script, agent, "Wazuh v5.0.0");
    assert_eq!(receipt(&mut script, agent, command, Evidence::Upgraded), Ok(()));
    assert_eq!(end(&script, command, agent), (Stage::Confirmed, Some(Reason::Upgraded)));
}

/// Returns an agent whose upgrade is offered.
fn downloading() -> (Script, AgentId, CommandId) {
    let [release, _] = packages();
    let (mut script, agent, command) = upgrading(release);
    permit(&mut script, agent, command);
    (script, agent, command)
}

#[test]
fn failed_download_gets_new_attempts_and_then_fails() {
    let (mut script, agent, command) = downloading();
    for attempt in 2..=MAX_ATTEMPTS {
        script.keep_leases(DOWNLOAD_WITHIN.get() + 1_000);
        assert_eq!(end(&script, command, agent), (Stage::Queued, Some(Reason::NotReceived)));
        assert_eq!(script.control.task_offer(agent), None, "the agent may still try the previous task");
        script.keep_leases(RETRY_DELAY.get());
        poll(&mut script, agent, PollKind::Notify);
        permit(&mut script, agent, command);
        assert_eq!(script.control.task_offer(agent).map(|offer| offer.attempt), Some(attempt));
        let late = receipt(&mut script, agent, command, Evidence::Downloaded);
        assert_eq!(late, Err(Refusal::NoOpenDelivery), "the download of the first attempt must not end");
    }
    script.keep_leases(DOWNLOAD_WITHIN.get() + 1_000);
    let reason = Reason::UpgradeFailed(ShortText::truncated("the agent did not download the package"));
    assert_eq!(end(&script, command, agent), (Stage::Failed, Some(reason)));
}

#[test]
fn package_that_may_be_downloaded_gets_no_new_attempt() {
    let (mut recorded, agent, command) = downloading();
    for _ in 0..2 {
        assert_eq!(receipt(&mut recorded, agent, command, Evidence::Downloaded), Ok(()));
    }
    // A node of an earlier version reports no download.
    let [release, _] = packages();
    let (mut earlier, other, first) = upgrading_at(FeatureLevel::FLEET_MAINTENANCE, release);
    permit(&mut earlier, other, first);
    earlier.upgrade(FeatureLevel::V0_3);
    for (mut script, agent, command) in [(recorded, agent, command), (earlier, other, first)] {
        script.keep_leases(2 * DOWNLOAD_WITHIN.get());
        assert_eq!(end(&script, command, agent), (Stage::Sent, None));
        poll(&mut script, agent, PollKind::Notify);
        script.keep_leases(2 * DOWNLOAD_WITHIN.get());
        assert_eq!(end(&script, command, agent), (Stage::Unproven, Some(Reason::NoEvidence)));
    }
}
