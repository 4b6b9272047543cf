use crate::agent::{AgentInfo, OperatingSystem, RefusedAgent};
use crate::base::{
    AgentId, CommandId, Epoch, FeatureLevel, MigrationRefusal, Millis, Refusal, Selector, Shared, ShortText,
};
use crate::command::{
    CommandKind, Evidence, IssueCommand, Issued, PackageFile, Reason, Release, RollOut, RolloutPlan, Stage, Upgrade,
};
use crate::log::{Change, Outcome};
use crate::session::{CloseCause, LivenessUpdate, Poll, PollKind};
use crate::testing::Script;

use super::INSTALL_WITHIN;

fn release(version: &str, force: bool) -> Upgrade {
    Upgrade::Release(Release { version: ShortText::truncated(version), force, kind: None, fallback_kind: None })
}

fn upgrade_command(upgrade: Upgrade, selector: Selector) -> IssueCommand {
    let issue = IssueCommand::new(CommandKind::Upgrade, selector, None, Millis::from_secs(3_600));
    IssueCommand { upgrade: Some(Shared::new(upgrade)), ..issue }
}

fn report_version(script: &mut Script, agent: AgentId, epoch: Epoch, version: &str) {
    let [platform, arch] = ["debian", "x86_64"].map(|text| Some(ShortText::truncated(text)));
    let os = Shared::new(OperatingSystem { platform, arch, ..OperatingSystem::default() });
    let info = Some(AgentInfo { version: Some(ShortText::truncated(version)), os, ..AgentInfo::default() });
    script
        .record_liveness(LivenessUpdate { agent, epoch, keepalive_at: None, info, withholds: None })
        .expect("its session is open");
}

fn connected(script: &mut Script, version: &str) -> (AgentId, Epoch) {
    let (agent, epoch) = script.connected(1);
    report_version(script, agent, epoch, version);
    (agent, epoch)
}

/// An agent with version 4.14.7 that is upgraded.
struct Case {
    script: Script,
    agent: AgentId,
    epoch: Epoch,
    command: CommandId,
}

impl Case {
    fn queued(upgrade: Upgrade) -> Self {
        Self::queued_in(Script::new(), upgrade)
    }

    fn queued_in(mut script: Script, upgrade: Upgrade) -> Self {
        script.node(1);
        script.node(2);
        let (agent, epoch) = connected(&mut script, "Wazuh v4.14.7");
        let issued = script
            .issue_command(upgrade_command(upgrade, Selector::All))
            .expect("the command is not refused as a whole");
        Self { script, agent, epoch, command: issued.command }
    }

    fn sent(upgrade: Upgrade) -> Self {
        let mut case = Self::queued(upgrade);
        case.script.send(case.agent, case.epoch, case.command).expect("it is queued for this session");
        case
    }

    fn receipt(&mut self, evidence: Evidence) -> Result<(), Refusal> {
        self.script.receipt(self.agent, self.epoch, Some(self.command), evidence)
    }

    fn come_back(&mut self, node: u64) {
        self.epoch = self.script.connect(self.agent, node);
    }

    fn ends(&self) -> (Stage, Option<Reason>) {
        let delivery = self.script.delivery(self.command, self.agent);
        (delivery.stage, delivery.reason)
    }
}

#[test]
fn next_owner_resends_the_package_but_not_the_install() {
    let mut case = Case::queued(release("v4.14.9", false));
    case.receipt(Evidence::Preparing).expect("it is queued");
    assert_eq!(case.ends(), (Stage::Queued, Some(Reason::TransferringPackage)));
    case.come_back(2);
    let offered = case.script.control.sendable(case.agent).expect("the next owner can start the transfer");
    assert_eq!((offered.node.get(), offered.attempt), (2, 1));
    case.script.send(case.agent, case.epoch, case.command).expect("it has the package now");
    assert_eq!(case.receipt(Evidence::Preparing), Err(Refusal::NoOpenDelivery), "the report is too late");
    case.come_back(1);
    assert_eq!((case.script.control.sendable(case.agent), case.ends().0), (None, Stage::Sent));
}

#[test]
fn first_poll_after_an_upgrade_proves_it() {
    let custom = Upgrade::File(PackageFile { name: ShortText::truncated("custom.wpk"), installer: None });
    for upgrade in [release("v5.0.0", false), custom] {
        let mut case = Case::sent(upgrade);
        let before = case.script.agent(case.agent);
        assert!(case.script.control.is_installing(case.agent));
        case.script.close(case.agent, case.epoch, CloseCause::Shutdown).expect("its session is open");
        assert!(case.script.control.is_installing(case.agent), "its silence is expected");
        case.script.pass(1_000);
        let (at, read_at) = (case.script.control.clock(), case.script.control.index());
        let info = Some(AgentInfo { version: Some(ShortText::truncated("Wazuh v5.0.0")), ..AgentInfo::default() });
        let startup = Poll { agent: case.agent, kind: PollKind::Startup, at, read_at, info, started_at: None };
        case.script.polled(startup).expect("it is new");
        assert_eq!(case.ends(), (Stage::Confirmed, Some(Reason::Upgraded)));
        assert!(!case.script.control.is_installing(case.agent));
        let after = case.script.agent(case.agent);
        assert_eq!((&after.key, &after.groups, &after.name), (&before.key, &before.groups, &before.name));
    }
}

/// Returns an agent that has accepted this upgrade.
fn accepted(upgrade: Upgrade) -> Case {
    let mut case = Case::queued(upgrade);
    case.script.send(case.agent, case.epoch, case.command).expect("it is queued for this session");
    case.receipt(Evidence::Replied).expect("the delivery was sent");
    case
}

#[test]
fn upgrade_ends_the_session_even_if_the_startup_is_lost() {
    let mut case = accepted(release("v5.0.0", false));
    case.script.pass(1_000);
    let (at, read_at) = (case.script.control.clock(), case.script.control.index());
    let info = Some(AgentInfo { version: Some(ShortText::truncated("Wazuh v5.0.0")), ..AgentInfo::default() });
    let notify = Poll { agent: case.agent, kind: PollKind::Notify, at, read_at, info, started_at: None };
    case.script.polled(notify).expect("it is new");
    assert_eq!(case.ends(), (Stage::Confirmed, Some(Reason::Upgraded)));
    assert!(case.script.agent(case.agent).is_polling());
}

#[test]
fn installer_failure_before_a_restart_reports_its_reason() {
    let text = || ShortText::truncated("the manager does not answer on port 1517");
    let mut case = accepted(release("v5.0.0", false));
    case.receipt(Evidence::NotUpgraded(text())).expect("the agent accepted the upgrade");
    assert_eq!(case.ends(), (Stage::Failed, Some(Reason::UpgradeFailed(text()))));
    let mut case = accepted(release("v4.14.9", false));
    assert_eq!(
        case.receipt(Evidence::NotUpgraded(text())),
        Err(Refusal::NoOpenDelivery),
        "it is about an earlier upgrade"
    );
}

#[test]
fn a_failed_canary_stops_the_move_to_wazuh_5() {
    let mut script = Script::new();
    script.node(1);
    let agents: Vec<_> = (0..3).map(|_| connected(&mut script, "Wazuh v4.14.7")).collect();
    let plan = RolloutPlan { canaries: 1, ..script.plan() };
    let issue = upgrade_command(release("v5.0.0", false), Selector::All);
    let Outcome::Issued(Issued { command, .. }) = script.apply(Change::RollOut(RollOut { issue, plan })) else {
        panic!("the command is not refused as a whole")
    };
    let (canary, epoch) = agents[0];
    script.send(canary, epoch, command).expect("it is the first one");
    script.receipt(canary, epoch, Some(command), Evidence::Replied).expect("the delivery was sent");
    let stages = |script: &Script| -> Vec<Stage> {
        agents.iter().map(|(agent, _)| script.delivery(command, *agent).stage).collect()
    };
    assert_eq!(stages(&script), [Stage::Acknowledged, Stage::Held, Stage::Held]);
    let failed = Evidence::NotUpgraded(ShortText::truncated("Upgrade failed"));
    script.receipt(canary, epoch, Some(command), failed).expect("the agent accepted the upgrade");
    assert_eq!(stages(&script), [Stage::Failed, Stage::Cancelled, Stage::Cancelled]);
}

#[test]
fn each_package_has_its_own_canary() {
    let mut script = Script::new();
    script.node(1);
    let agents = ["debian", "ubuntu", "windows", "windows"].map(|platform| {
        let (agent, epoch) = connected(&mut script, "Wazuh v4.14.7");
        let [platform, arch] = [platform, "x86_64"].map(|text| Some(ShortText::truncated(text)));
        let os = Shared::new(OperatingSystem { platform, arch, ..OperatingSystem::default() });
        script.report_info(agent, AgentInfo { os, ..AgentInfo::default() });
        (agent, epoch)
    });
    let plan = RolloutPlan { canaries: 1, stop_after: None, ..script.plan() };
    let roll_out = RollOut { issue: upgrade_command(release("v4.14.9", false), Selector::All), plan };
    let planned = script.control.preview_canaries(&roll_out, &agents.map(|(agent, _)| agent));
    assert!(planned.iter().map(|kind| &kind.canaries).eq([&[agents[0].0], &[agents[2].0]]), "{planned:?}");
    assert_eq!(planned[1].kind, "agents that get wazuh_agent_v4.14.9_windows.wpk");

    let Outcome::Issued(Issued { command, .. }) = script.apply(Change::RollOut(roll_out)) else {
        panic!("the command is not refused as a whole")
    };
    let stages = |script: &Script| agents.map(|(agent, _)| script.delivery(command, agent).stage);
    let [(linux, first), _, (windows, second), _] = agents;
    script.send(linux, first, command).expect("it is the first canary");
    let epoch = script.connect(linux, 1);
    report_version(&mut script, linux, epoch, "Wazuh v4.14.9");
    assert_eq!(stages(&script), [Stage::Confirmed, Stage::Held, Stage::Queued, Stage::Held]);
    script.send(windows, second, command).expect("it is the second canary");
    script.keep_leases(INSTALL_WITHIN.get());
    assert_eq!(stages(&script), [Stage::Confirmed, Stage::Cancelled, Stage::Unproven, Stage::Cancelled]);
}

#[test]
fn incompatible_agent_is_not_upgraded_to_wazuh_5() {
    let mut script = Script::new();
    script.node(1);
    let [(old, _), (new, _)] = ["Wazuh v4.13.1", "Wazuh v4.14.7"].map(|version| connected(&mut script, version));
    let issue = upgrade_command(release("v5.0.0", true), Selector::Agents(vec![old, new]));
    assert_eq!(Change::IssueCommand(issue.clone()).needs(), FeatureLevel::FLEET_MAINTENANCE);
    let issued = script.issue_command(issue).expect("a list of agents is not refused as a whole");
    let refusal = Refusal::Migration(MigrationRefusal::Version);
    assert_eq!((issued.targets, issued.refused), (vec![new], vec![RefusedAgent { agent: old, refusal }]));
}

#[test]
fn upgrade_without_its_package_blocks_no_other_command() {
    let mut case = Case::queued(release("v4.14.9", false));
    let restart = case.script.restart(case.agent);
    let next = case.script.control.sendable(case.agent).expect("it is connected");
    assert_eq!(next.command, restart);
    let (agent, epoch) = (case.agent, case.epoch);
    assert_eq!(case.script.send(agent, epoch, case.command), Err(Refusal::NotQueued));
    case.script.send(agent, epoch, restart).expect("it is the head of the queue");
    let reconnect = case.script.issue(CommandKind::Reconnect, Selector::All).expect("it is active").command;
    case.come_back(1);
    let (agent, epoch) = (case.agent, case.epoch);
    case.script.receipt(agent, epoch, Some(restart), crate::testing::STARTED).expect("the delivery was sent");
    let next = |case: &Case| case.script.control.sendable(case.agent).map(|dispatch| dispatch.command);
    assert_eq!(next(&case), Some(reconnect));
    case.script.send(agent, epoch, reconnect).expect("it is the head of the queue");
    case.come_back(1);
    assert_eq!(next(&case), Some(case.command));
}

#[test]
fn upgrade_is_proven_by_result_or_version_not_by_reconnect() {
    for says_so in [true, false] {
        // The result counts only if the agent has the ordered version.
        let mut case = Case::sent(if says_so { release("v4.14.7", true) } else { release("v4.14.9", false) });
        case.receipt(Evidence::Replied).expect("the delivery was sent");
        assert_eq!(
            case.receipt(Evidence::Upgraded),
            Err(Refusal::NoOpenDelivery),
            "the report is about an earlier upgrade"
        );
        case.come_back(2);
        assert_eq!(case.ends().0, Stage::Acknowledged);
        if says_so {
            case.receipt(Evidence::Upgraded).expect("the delivery was sent");
        } else {
            report_version(&mut case.script, case.agent, case.epoch, "Wazuh v4.14.9");
        }
        assert_eq!(case.ends(), (Stage::Confirmed, Some(Reason::Upgraded)));
    }
}

#[test]
fn unchanged_version_proves_no_upgrade() {
    let mut case = Case::sent(release("v4.14.7", true));
    case.come_back(1);
    let (agent, epoch) = (case.agent, case.epoch);
    report_version(&mut case.script, agent, epoch, "Wazuh v4.14.7");
    assert_eq!(case.ends().0, Stage::Sent);
    case.receipt(Evidence::Upgraded).expect("the delivery was sent");
    assert_eq!(case.ends().0, Stage::Confirmed);
}

#[test]
fn reported_upgrade_failure_ends_with_its_reason() {
    let text = || ShortText::truncated("no such file");
    let failed = (Stage::Failed, Some(Reason::UpgradeFailed(text())));
    let mut case = Case::queued(release("v4.14.9", false));
    case.receipt(Evidence::Unprepared(text())).expect("it is queued");
    assert_eq!(case.ends(), failed);
    let mut case = Case::sent(release("v4.14.9", false));
    case.receipt(Evidence::Refused(text())).expect("the delivery was sent");
    assert_eq!(case.ends(), failed);
    let mut case = Case::sent(release("v4.14.9", false));
    case.come_back(1);
    case.receipt(Evidence::NotUpgraded(text())).expect("the delivery was sent");
    assert_eq!(case.ends(), failed);
    assert!(case.script.control.delivery_queue(case.agent).is_none());
}

#[test]
fn later_commands_wait_for_the_installation_window() {
    let mut case = Case::sent(release("v4.14.9", false));
    let restart = case.script.restart(case.agent);
    case.script.keep_leases(INSTALL_WITHIN.get() - 10_000);
    assert_eq!(case.ends().0, Stage::Sent);
    let restart_again = case.script.restart(case.agent);
    case.script.keep_leases(10_000);
    assert_eq!(case.ends(), (Stage::Unproven, Some(Reason::NoEvidence)));
    assert_eq!(case.script.delivery(restart, case.agent).stage, Stage::Expired);
    assert_eq!(case.script.delivery(restart_again, case.agent).stage, Stage::Queued);
    assert_eq!(case.script.control.sendable(case.agent).map(|next| next.command), Some(restart_again));
}

#[test]
fn each_agent_is_upgraded_or_refused_individually() {
    let mut script = Script::new();
    script.node(1);
    let [(old, _), (new, _)] = ["Wazuh v4.14.7", "Wazuh v4.14.9"].map(|version| connected(&mut script, version));
    let (silent, _) = script.connected(1);
    let list = || Selector::Agents(vec![old, new, silent]);
    let Issued { targets, refused, .. } = script
        .issue_command(upgrade_command(release("v4.14.9", false), list()))
        .expect("a list of agents is not refused as a whole");
    assert_eq!(targets, [old]);
    let refusals = [(new, Refusal::NotOlder), (silent, Refusal::UnknownVersion)];
    assert_eq!(refused, refusals.map(|(agent, refusal)| RefusedAgent { agent, refusal }));
    let file = Upgrade::File(PackageFile { name: ShortText::truncated("custom.wpk"), installer: None });
    let issued = script
        .issue_command(upgrade_command(file.clone(), list()))
        .expect("a list of agents is not refused as a whole");
    assert_eq!((issued.targets, issued.refused[0].refusal), (vec![new], Refusal::UnderUpgrade));
    let issued = script.issue_command(upgrade_command(file, Selector::All)).expect("all");
    assert_eq!((issued.targets.len(), issued.refused.len()), (0, 0), "the request named no agents");
}

#[test]
fn tasks_are_numbered_through_all_commands_and_snapshots() {
    let mut script = Script::new();
    script.node(1);
    let agents: Vec<AgentId> = (0..3).map(|_| connected(&mut script, "Wazuh v4.14.7").0).collect();
    let upgrade = |script: &mut Script, agents: &[AgentId]| {
        script
            .issue_command(upgrade_command(release("v4.14.9", false), Selector::Agents(agents.to_vec())))
            .expect("a list of agents is not refused as a whole")
            .first_task
    };
    assert_eq!(upgrade(&mut script, &agents[..2]), Some(1));
    script.control = script.control.restored();
    assert_eq!(upgrade(&mut script, &agents[2..]), Some(3));
    assert_eq!(script.issue(CommandKind::Restart, Selector::All).expect("all").first_task, None);
}

#[test]
fn success_with_the_old_version_is_a_failure() {
    let end = |level, target| {
        let mut case = Case::queued_in(Script::at_level(level), release(target, true));
        case.script.send(case.agent, case.epoch, case.command).expect("it is queued for this session");
        case.epoch = case.script.opened(case.agent, 2); // before its first keepalive
        case.receipt(Evidence::Upgraded).expect("the delivery was sent");
        case.ends()
    };
    let text =
        ShortText::truncated("the installer reported success, but the agent runs Wazuh v4.14.7 instead of v4.14.8");
    assert_eq!(end(FeatureLevel::NEWEST, "v4.14.8"), (Stage::Failed, Some(Reason::UpgradeFailed(text))));
    assert_eq!(end(FeatureLevel::NEWEST, "v4.14.7").0, Stage::Confirmed, "a forced reinstallation");
    assert_eq!(end(FeatureLevel::NEWEST, "v4.5.0").0, Stage::Sent, "this version would not be in the startup");
    assert_eq!(end(FeatureLevel::V0_5, "v4.14.8").0, Stage::Confirmed);
}
