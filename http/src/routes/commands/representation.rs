//! Converts commands and deliveries to the types of the API.

use muster_api::ApiTimestamp;
use muster_api::commands::{
    self as api, CommandConfiguration, CommandOutcome, CommandSelector, CommandState, DeliveryReason, Fallback,
};
use muster_control::{
    AgentId, Command, CommandHead, Control, Delivery, FailureThreshold, GroupName, LogIndex, NodeName, Offline, Reason,
    Resource, RolloutPlan, RolloutState, Scope, Selector, ShortText, Stage, StopCause, SubjectKind, Upgrade,
    WindowMode,
};

use super::staged_version::seconds;
use super::wait;
use crate::routes::read_scopes::ReadScopes;

/// A command without its deliveries. It counts only deliveries to agents that the caller may read.
pub(in crate::routes) struct ReadableCommand<'a> {
    command: &'a Command,
    control: &'a Control,
    scopes: &'a ReadScopes,
    /// Number of deliveries in each stage, by [`Stage::index`].
    counts: [u32; Stage::ALL.len()],
    /// Message of the staged version, if the caller may read its group.
    message: Option<ShortText>,
}

impl<'a> ReadableCommand<'a> {
    /// Returns `None` if the caller may read none of the agents, and not the group whose files the command rolls out.
    pub(in crate::routes) fn of(command: &'a Command, control: &'a Control, scopes: &'a ReadScopes) -> Option<Self> {
        let (scope, head) = (&scopes.agents, &command.head);
        let staged = head.configuration().filter(|staged| scopes.groups.allows(Resource::Group(&staged.group)));
        // The group may have been removed and created again since.
        let version = staged.and_then(|staged| control.group_version(&staged.group, staged.version));
        let message = version.filter(|version| version.command() == Some(head.id)).and_then(|version| version.message);
        if scope.has_all_agents() {
            return Some(Self {
                command,
                control,
                scopes,
                counts: Stage::ALL.map(|stage| command.count(stage)),
                message,
            });
        }
        let mut counts = [0; Stage::ALL.len()];
        let readable = command.deliveries.iter().filter(|(agent, _)| is_readable(control, scope, **agent));
        readable.for_each(|(_, delivery)| counts[delivery.stage.index()] += 1);
        (staged.is_some() || counts.iter().any(|count| *count > 0)).then_some(Self {
            command,
            control,
            scopes,
            counts,
            message,
        })
    }

    /// Returns the command as the caller may read it.
    pub(in crate::routes) fn to_api(&self) -> api::Command {
        let head = &self.command.head;
        let (version, package) = match head.upgrade() {
            Some(Upgrade::Release(release)) => (Some(release.version.as_str().to_owned()), None),
            Some(Upgrade::File(file)) => (None, Some(file.name.as_str().to_owned())),
            None => (None, None),
        };
        let finished = self.command.is_finished();
        let (state, stopped_by) = match head.state {
            RolloutState::Stopped(cause) => (CommandState::Stopped, Some(stop_cause(cause))),
            _ if finished => (CommandState::Finished, None),
            RolloutState::Paused => (CommandState::Paused, None),
            RolloutState::Running => (CommandState::Running, None),
        };
        let has_plan = head.rollout.is_some();
        api::Command {
            id: head.id.get(),
            kind: head.kind().as_str().into(),
            // Callers that may list commands do not see the arguments of the program.
            active_response: head.active_response().map(|response| response.command.as_str().to_owned()),
            version,
            package,
            configuration: head.configuration().map(|staged| CommandConfiguration {
                group: self.scopes.groups.allows(Resource::Group(&staged.group)).then(|| staged.group.to_string()),
                version: staged.version.get(),
                message: self.message.as_ref().map(ToString::to_string),
                soak_seconds: seconds(staged.soak),
                rolled_back: stopped_by.is_some(),
            }),
            selector: selector(head, self.scopes),
            from_groups: self.source_groups(),
            issuer: issuer(self.command, self.scopes).map(str::to_owned),
            issued_at: ApiTimestamp::millis(head.issued_at),
            send_before: ApiTimestamp::millis(head.send_before),
            revision: head.revision.get(),
            state,
            waiting: wait::of(self.command, self.control, self.scopes),
            cancelled_by: head.cancelled_by.as_ref().map(ToString::to_string),
            stopped_by,
            finished,
            outcome: finished.then(|| self.outcome()),
            rollout: head.rollout.as_ref().map(|state| rollout(&state.plan)),
            in_flight: has_plan.then(|| self.count(Stage::is_in_flight)),
            failures: has_plan.then(|| self.count(Stage::is_failure)),
            deliveries: self.count(|_| true),
            skipped: (head.skipped > 0 && self.scopes.agents.has_all_agents()).then_some(head.skipped),
            stages: Stage::ALL.iter().map(|stage| (stage.as_str().into(), self.counts[stage.index()])).collect(),
        }
    }

    /// Returns the groups from which a list or a query selected the agents. The command has only the agents' ids, but its
    /// audit record names the groups if the selected agents were really their members.
    fn source_groups(&self) -> Option<Vec<String>> {
        let head = &self.command.head;
        if !matches!(*head.selector, Selector::Agents(_) | Selector::Among(_)) {
            return None;
        }
        let mut of_entry = self.control.audit_chain().at(LogIndex::new(head.id.get()));
        let facts = of_entry.find(|record| record.is_change_of_user())?.facts()?;
        // The groups precede the command. A record without the command has been truncated, so it may lack some groups.
        let end = facts.objects.iter().position(|object| object.kind == SubjectKind::Command)?;
        let groups = facts.objects[..end].iter().filter(|object| object.kind == SubjectKind::Group);
        let readable = groups.map(|object| {
            let name: GroupName = object.name.as_ref()?.as_str().parse().ok()?;
            self.scopes.groups.allows(Resource::Group(&name)).then(|| name.to_string())
        });
        readable.collect::<Option<Vec<_>>>().filter(|names| !names.is_empty())
    }

    /// Returns the result of a command whose deliveries have ended.
    fn outcome(&self) -> CommandOutcome {
        let has_success = self.count(|stage| matches!(stage, Stage::Confirmed | Stage::Written)) > 0;
        let is_stopped = matches!(self.command.head.state, RolloutState::Stopped(_));
        if self.command.head.state == RolloutState::Stopped(StopCause::Superseded) {
            CommandOutcome::Cancelled
        } else if self.command.head.configuration().is_some() {
            // Agents that the rollout has passed over get the version too, when it is current.
            match (is_stopped, self.count(Stage::is_failure)) {
                (true, _) => CommandOutcome::RolledBack,
                (false, 0) => CommandOutcome::Succeeded,
                (false, _) => CommandOutcome::PartlyFailed,
            }
        } else if self.count(Stage::is_failure) > 0 || self.command.deliveries.is_empty() {
            if has_success { CommandOutcome::PartlyFailed } else { CommandOutcome::Failed }
        } else if self.count(|stage| stage == Stage::Cancelled) > 0 && (is_stopped || !has_success) {
            CommandOutcome::Cancelled
        } else if self.command.head.skipped > 0 {
            CommandOutcome::PartlyFailed
        } else {
            CommandOutcome::Succeeded
        }
    }

    /// Returns the deliveries that the caller may read, sorted by agent.
    pub(in crate::routes) fn deliveries(
        &self,
        control: &'a Control,
    ) -> impl Iterator<Item = (AgentId, &'a Delivery)> + use<'a> {
        let (command, scopes) = (self.command, self.scopes);
        let reads_all = scopes.agents.has_all_agents();
        let all = command.deliveries.iter().map(|(agent, delivery)| -> (AgentId, &'a Delivery) { (*agent, delivery) });
        all.filter(move |(agent, _)| reads_all || is_readable(control, &scopes.agents, *agent))
    }

    /// Returns the number of agents that confirmed a staged version without a check of all daemons, if there are some.
    pub(super) fn weakly_confirmed(&self) -> Option<usize> {
        self.command.head.configuration()?;
        let weak = self.deliveries(self.control).filter(|(_, delivery)| delivery.reason == Some(Reason::Soaked));
        Some(weak.count()).filter(|count| *count > 0)
    }

    /// Returns the number of deliveries in the selected stages.
    pub(in crate::routes) fn count(&self, is_selected: impl Fn(Stage) -> bool) -> usize {
        let selected = Stage::ALL.into_iter().filter(|stage| is_selected(*stage));
        selected.map(|stage| self.counts[stage.index()] as usize).sum()
    }
}

/// Returns the user that requested the command, or the analysis daemon that wrote it. Callers without the permission for
/// its node do not see which one.
pub(in crate::routes) fn issuer<'a>(command: &'a Command, scopes: &ReadScopes) -> Option<&'a str> {
    let issuer = command.head.issuer.as_ref()?.as_str();
    let daemon = issuer.split_once('@').filter(|_| command.head.triggered().is_some());
    let is_hidden = daemon
        .and_then(|(_, node)| node.parse::<NodeName>().ok())
        .is_some_and(|node| !scopes.nodes.allows(Resource::Node(&node)));
    Some(daemon.filter(|_| is_hidden).map_or(issuer, |(daemon, _)| daemon))
}

/// Checks whether the caller may read the agent. The agent may have been removed since the command.
pub(in crate::routes) fn is_readable(control: &Control, scope: &Scope, agent: AgentId) -> bool {
    let removed = Resource::Agent(agent, &[]);
    scope.allows(control.agents().get(agent).map_or(removed, |agent| agent.as_resource()))
}

fn rollout(plan: &RolloutPlan) -> api::Rollout {
    let RolloutPlan { max_in_flight, stop_after, canaries, not_before, deadline: _, offline, windows } = *plan;
    api::Rollout {
        max_in_flight,
        stop_after_failures: stop_after.map(failure_threshold),
        canary: canaries,
        not_before: not_before.map(ApiTimestamp::millis),
        offline: match offline {
            Offline::Fail => api::Offline::Fail,
            Offline::Wait => api::Offline::Wait,
        },
        override_windows: windows == Some(WindowMode::Override),
    }
}

/// Returns a threshold in the form of a request.
pub(in crate::routes) fn failure_threshold(threshold: FailureThreshold) -> api::FailureThreshold {
    match threshold {
        FailureThreshold::Count(count) => api::FailureThreshold::Count(count),
        FailureThreshold::Percent(percent) => api::FailureThreshold::Percent(format!("{percent}%")),
    }
}

/// Returns the selector without the groups and nodes that the caller may not read.
fn selector(head: &CommandHead, scopes: &ReadScopes) -> CommandSelector {
    let group = |name: &GroupName| scopes.groups.allows(Resource::Group(name)).then(|| name.to_string());
    let node = |name: &NodeName| scopes.nodes.allows(Resource::Node(name)).then(|| name.to_string());
    let mut selector = CommandSelector::default();
    match &*head.selector {
        Selector::All => selector.all = Some(true),
        Selector::Agents(_) => selector.agents = Some(head.listed as usize),
        Selector::Among(_) => selector.among = Some(head.listed as usize),
        Selector::Group(name) => selector.group = Some(group(name)),
        Selector::Node(name) => selector.node = Some(node(name)),
        Selector::Groups(names) => selector.groups = Some(names.iter().filter_map(group).collect()),
        Selector::Nodes(names) => selector.nodes = Some(names.iter().filter_map(node).collect()),
    }
    selector
}

/// Returns the state of the delivery to one agent.
pub(in crate::routes) fn delivery_state(agent: AgentId, delivery: &Delivery) -> api::Delivery {
    let fallback = |reason: &Reason| Fallback {
        reason: delivery_reason(reason),
        answer: if let Reason::Refused(text) = reason { Some(text.to_string()) } else { None },
    };
    api::Delivery {
        agent: agent.to_string(),
        stage: delivery.stage.as_str().into(),
        reason: delivery.reason.as_ref().map(delivery_reason),
        answer: match &delivery.reason {
            Some(Reason::Refused(text) | Reason::UpgradeFailed(text)) => Some(text.to_string()),
            Some(Reason::FilesRejected(part)) => Some(part.to_string()),
            Some(Reason::DaemonsSilent(daemons)) => Some(daemons.to_string()),
            _ => None,
        },
        form: delivery.format.map(|format| format.as_str().to_owned()),
        fell_back: delivery.fallback_reason.as_ref().map(fallback),
        shares: delivery.coalesced_into.map(|command| command.get()),
        epoch: delivery.epoch.map(|epoch| epoch.get()),
        sent_at: delivery.sent_at.map(ApiTimestamp::millis),
        attempts: delivery.attempts,
        since: ApiTimestamp::millis(delivery.since),
        revision: delivery.revision.get(),
    }
}

pub(super) fn delivery_reason(reason: &Reason) -> DeliveryReason {
    match reason {
        Reason::Started => DeliveryReason::Started,
        Reason::ShutdownThenStartup => DeliveryReason::ShutdownThenStartup,
        Reason::NewProcess => DeliveryReason::NewProcess,
        Reason::Reconnected => DeliveryReason::Reconnected,
        Reason::Refused(_) => DeliveryReason::Refused,
        Reason::Unwritten => DeliveryReason::Unwritten,
        Reason::NoEvidence => DeliveryReason::NoEvidence,
        Reason::NotSentInTime => DeliveryReason::NotSentInTime,
        Reason::AgentRemoved => DeliveryReason::AgentRemoved,
        Reason::NoReplyExpected => DeliveryReason::NoReplyExpected,
        Reason::NotConnected => DeliveryReason::NotConnected,
        Reason::Stopped(StopCause::Failures) => DeliveryReason::TooManyFailures,
        Reason::Stopped(StopCause::Canary) => DeliveryReason::CanaryFailed,
        Reason::Stopped(StopCause::Cancelled) => DeliveryReason::Cancelled,
        Reason::Stopped(StopCause::Deadline) => DeliveryReason::DeadlinePassed,
        Reason::Stopped(StopCause::Unproven) => DeliveryReason::NoneConfirmed,
        Reason::Stopped(StopCause::TooFewConfirmed) => DeliveryReason::TooFewConfirmed,
        Reason::Stopped(StopCause::Superseded) => DeliveryReason::Superseded,
        Reason::TransferringPackage => DeliveryReason::PackageInTransfer,
        Reason::Upgraded => DeliveryReason::Upgraded,
        Reason::UpgradeFailed(_) => DeliveryReason::NoEffect,
        Reason::NotReceived => DeliveryReason::NotReceived,
        Reason::NotReturned => DeliveryReason::NotReturned,
        Reason::Soaked => DeliveryReason::Soaked,
        Reason::DaemonsAnswered => DeliveryReason::DaemonsAnswered,
        Reason::DaemonsSilent(_) => DeliveryReason::DaemonsSilent,
        Reason::FilesRejected(_) => DeliveryReason::FilesRejected,
        Reason::Disappeared => DeliveryReason::Disappeared,
        Reason::LeftGroup => DeliveryReason::LeftGroup,
        Reason::Unaffected => DeliveryReason::Unaffected,
        Reason::WindowsConflict => DeliveryReason::WindowsConflict,
    }
}

/// Returns the keyword of a cause.
pub(in crate::routes) const fn stop_cause(cause: StopCause) -> api::StopCause {
    match cause {
        StopCause::Failures => api::StopCause::TooManyFailures,
        StopCause::Canary => api::StopCause::CanaryFailed,
        StopCause::Cancelled => api::StopCause::Cancelled,
        StopCause::Deadline => api::StopCause::DeadlinePassed,
        StopCause::Unproven => api::StopCause::NoneConfirmed,
        StopCause::TooFewConfirmed => api::StopCause::TooFewConfirmed,
        StopCause::Superseded => api::StopCause::Superseded,
    }
}
