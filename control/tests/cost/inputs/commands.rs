//! Inputs for commands and rollouts.

use muster_control::{
    ActiveResponse, Change, CommandId, CommandKind, ControlRollout, DaemonReport, Evidence, FailureThreshold,
    IssueCommand, MarkSent, Millis, PackageFile, Probe, Receipt, Receipts, RollOut, RolloutAction, RolloutPlan,
    Selector, Send, Shared, StagingPlan, StagingRequest, Timestamp, TriggeredMessage, TriggeredResponse, Upgrade,
};

use super::agents::EPOCH;
use super::fleet::{DAY, Fleet, GROUPS, Options, group, ids, parse, text};

fn command(kind: CommandKind, selector: Selector) -> IssueCommand {
    let response = ActiveResponse {
        command: parse("!block"),
        arguments: (0..63).map(|number| parse(text(number).as_str())).collect(),
        alert: None,
    };
    let upgrade = Upgrade::File(PackageFile { name: text(0), installer: None });
    IssueCommand {
        active_response: (kind == CommandKind::ActiveResponse).then(|| Shared::new(response)),
        upgrade: (kind == CommandKind::Upgrade).then(|| Shared::new(upgrade)),
        ..IssueCommand::new(kind, selector, None, DAY)
    }
}

/// Returns a command that names each agent once for each of its groups.
pub(super) fn issue(kind: CommandKind) -> Change {
    Change::IssueCommand(command(kind, Selector::Groups((0..GROUPS).map(group).collect())))
}

/// Returns a restart of the groups that divide the fleet into 40 parts.
pub(super) fn restart_parts(fleet: &Fleet) -> Change {
    let groups = (300..=340).take(fleet.part(41)).map(group).collect();
    Change::IssueCommand(command(CommandKind::Restart, Selector::Groups(groups)))
}

pub(super) fn trigger(fleet: &Fleet) -> Change {
    let messages = vec![TriggeredMessage { agent: None, payload: vec![b'a'; 8_192] }; fleet.sized(1_024)];
    let triggered = Some(Shared::new(TriggeredResponse { format: None, messages }));
    Change::IssueCommand(IssueCommand { triggered, ..command(CommandKind::ActiveResponse, Selector::All) })
}

fn rollout(fleet: &Fleet, kind: CommandKind, agents: usize, request: StagingRequest) -> Change {
    let (stop_after, deadline) = (Some(FailureThreshold::Count(1)), fleet.now.plus(DAY));
    let plan = RolloutPlan { stop_after, deadline, windows: None, ..request.rollout_plan(fleet.now) };
    Change::RollOut(RollOut { issue: command(kind, Selector::Agents(ids(agents).collect())), plan })
}

/// Returns a restart that releases all its deliveries at once.
fn wide_restart(fleet: &Fleet, not_before: Option<Timestamp>) -> Change {
    let plan: StagingPlan = Options::NoCanaries.plan();
    rollout(fleet, CommandKind::Restart, fleet.shape.agents, StagingRequest { not_before, ..plan.into() })
}

pub(super) fn roll_out(fleet: &Fleet, kind: CommandKind) -> Change {
    rollout(fleet, kind, fleet.part(fleet.shape.agents), fleet.plan().into())
}

fn first_command(fleet: &Fleet) -> CommandId {
    fleet.control.commands().next().expect("a command").head.id
}

pub(super) fn control(fleet: &Fleet, action: RolloutAction) -> Change {
    Change::ControlRollout(ControlRollout { command: first_command(fleet), action })
}

pub(super) fn mark_sent(fleet: &Fleet, count: usize) -> Change {
    let command = first_command(fleet);
    let probe = Some(Probe::answered_at(fleet.control.index()));
    let send = |agent| Send { agent, epoch: EPOCH, command, attempt: Some(1), heard: None, probe };
    Change::MarkSent(MarkSent { sends: ids(count).map(send).collect() })
}

pub(super) fn receipts(fleet: &mut Fleet) -> Change {
    let batch = fleet.shape.batch();
    let command = Some(first_command(fleet.with_sent_deliveries(batch)));
    let receipt =
        |agent| Receipt { agent, epoch: EPOCH, command, evidence: Evidence::Refused(text(0)), attempt: Some(1) };
    Change::Receipts(Receipts { receipts: ids(batch).map(receipt).collect() })
}

/// Returns reports that each write the record of an agent. Those for a staged version have the limits of keepalives.
pub(super) fn daemon_reports(fleet: &Fleet) -> Change {
    let evidence = || Evidence::Daemons(DaemonReport::Collector { is_stopped: true });
    let receipt = |agent| Receipt { agent, epoch: EPOCH, command: None, evidence: evidence(), attempt: None };
    Change::Receipts(Receipts { receipts: ids(fleet.shape.batch()).map(receipt).collect() })
}

impl Fleet {
    /// Puts the deliveries of rollouts into the queues of all agents.
    pub(super) fn with_queues(&mut self) -> &mut Self {
        self.prepare("queues", |fleet| {
            (0..fleet.shape.commands).for_each(|_| _ = fleet.apply(wide_restart(fleet, None)));
            fleet.finish_backlog();
        })
    }

    pub(super) fn with_sent_deliveries(&mut self, agents: usize) -> &mut Self {
        self.with_queues();
        self.apply(mark_sent(self, agents.min(self.shape.agents)));
        self
    }

    /// Adds rollouts that begin at the same time.
    pub(super) fn with_planned_rollouts(&mut self, count: usize) -> &mut Self {
        let begin = self.now.plus(Millis::from_secs(60));
        (0..count).for_each(|_| _ = self.apply(wide_restart(self, Some(begin))));
        self
    }

    pub(super) fn with_paused_rollout(&mut self) -> &mut Self {
        self.with_planned_rollouts(1);
        self.apply(control(self, RolloutAction::Pause));
        self.wait();
        self
    }

    /// Adds rollouts that are about to begin, and closes the windows of each agent's last group.
    pub(super) fn with_closed_last_groups(&mut self) -> &mut Self {
        self.with_planned_rollouts(self.shape.commands);
        (300..=340).for_each(|number| _ = self.apply(super::groups::set_windows(number)));
        self
    }

    /// Adds rollouts that wait for the windows of group 0.
    pub(super) fn with_waiting_rollouts(&mut self) -> &mut Self {
        self.prepare("waiting rollouts", |fleet| {
            fleet.with_planned_rollouts(fleet.shape.commands).apply(super::groups::set_windows(0));
            fleet.now = fleet.control.first_timer().expect("the start of the rollouts").0;
            fleet.apply(Change::Tick);
            fleet.finish_backlog();
        })
    }
}
