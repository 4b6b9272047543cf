//! Records how orders end: commands, staged versions and restarts of nodes. A record never changes, so the end gets one
//! of its own. Never alter the words in this file: they are part of the state.

use std::collections::BTreeSet;

use crate::audit::apply::names::Names;
use crate::audit::{
    AuditEnd, AuditFacts, AuditFailure, AuditKind, AuditOrder, AuditReport, AuditResult, AuditSubject, AuditVersion,
    SubjectKind,
};
use crate::base::{FeatureLevel, GroupName, LogIndex, NodeId, ShortText, UserName};
use crate::cluster::ManagerRestartState;
use crate::command::{Command, CommandKind, Payload, Reason, RolloutState, Stage, StopCause, Upgrade};
use crate::control::{ApplyContext, Control};
use crate::group_version::{GroupVersion, VersionState};
use crate::log::Event;

/// Largest number of commands whose end one step of an entry records, so that it does not delay other entries.
/// Later ticks record the rest.
const ENDS_AT_ONCE: usize = 4_000;

/// Largest command whose agents are named again. The record of the request names those of larger ones.
const NAMED_AGENTS: usize = 3;

/// Records.
impl Control {
    /// Records the commands of users whose last delivery has ended since the previous call.
    pub(crate) fn record_ended_commands(&mut self, context: &mut ApplyContext) {
        if self.level < FeatureLevel::V0_4 {
            return;
        }
        let mut ids = BTreeSet::new();
        for event in context.events.iter().skip(context.audited_events) {
            if let Event::DeliveryEnded { command, .. } = event {
                ids.insert(*command);
            }
        }
        context.audited_events = context.events.len();
        let mut ended = ids.into_iter().filter_map(|id| self.commands.get(id)).filter(|command| {
            let head = &command.head;
            head.issuer.is_some()
                && head.triggered().is_none()
                && head.configuration().is_none()
                && command.is_finished()
        });
        let reports: Vec<_> =
            ended.by_ref().take(ENDS_AT_ONCE).map(|command| self.report_of_command(command)).collect();
        if self.level >= FeatureLevel::V0_8 {
            ended.for_each(|command| _ = self.backlog.ends.get_or_insert_default().insert(command.head.id, ()));
        }
        reports.into_iter().for_each(|report| self.record(report, context));
    }

    /// Records the next ends of commands that earlier entries have left in the backlog.
    pub(crate) fn record_postponed_ends(&mut self, context: &ApplyContext) {
        let Some(mut ends) = self.backlog.ends.take() else { return };
        for (id, ()) in std::iter::from_fn(|| ends.pop()).take(ENDS_AT_ONCE) {
            if let Some(command) = self.commands.get(id) {
                self.record(self.report_of_command(command), context);
            }
        }
        self.backlog.ends = Some(ends).filter(|ends| !ends.is_empty());
    }

    /// Makes room for a command with `coming` deliveries, unless finished commands still wait for their records.
    pub(crate) fn forget_old_commands(&mut self, coming: usize) {
        if self.backlog.ends.is_none() {
            self.commands.free_capacity(coming, self.has_shares());
        }
    }

    /// Records that a staged version has become current or was rolled back, as its state says.
    pub(crate) fn record_version_end(&mut self, group: &GroupName, version: &GroupVersion, context: &ApplyContext) {
        if self.level >= FeatureLevel::V0_4 {
            self.record(self.report_of_version(group, version), context);
        }
    }

    /// Records the end of the ordered restart of a node.
    pub(crate) fn record_node_restart(&mut self, node: NodeId, result: AuditResult, context: &ApplyContext) {
        self.record_of_node(AuditReport::of_cluster("end_node_restart", "", result), node, context);
    }

    /// Records the hosts to which the membership entry `index` gives a vote, if they have joined with a token. The leader
    /// promotes these by itself, and may die before it can report anything.
    pub fn record_promotions(&mut self, index: LogIndex, nodes: impl IntoIterator<Item = NodeId>) {
        let context = ApplyContext::new(index, self.clock, self.level);
        for node in nodes {
            if self.level >= FeatureLevel::V0_6 && self.has_joined_with_token(node) {
                self.index = index;
                let report = AuditReport::of_cluster("promote_node", &format!("node {node}"), AuditResult::Done);
                self.record_of_node(report, node, &context);
            }
        }
    }

    /// Records the end of the ordered restart of a manager, if this state is one.
    pub(crate) fn record_manager_end(&mut self, node: NodeId, state: &ManagerRestartState, context: &ApplyContext) {
        let (result, why) = match state {
            ManagerRestartState::Ordered | ManagerRestartState::Begun(_) => return,
            ManagerRestartState::Restarted => (AuditResult::Done, ""),
            ManagerRestartState::Refused(why) | ManagerRestartState::Failed(why) => (AuditResult::Failed, why.as_str()),
            ManagerRestartState::Cancelled => (AuditResult::Cancelled, ""),
        };
        self.record_of_node(AuditReport::of_cluster("end_manager_restart", why, result), node, context);
    }

    fn record_of_node(&mut self, report: AuditReport, node: NodeId, context: &ApplyContext) {
        if self.level >= FeatureLevel::V0_4 {
            let node = Names::new(&[&*self]).node(node);
            self.record(report.with_object(node), context);
        }
    }
}

/// Reads.
impl Control {
    /// Returns the report of the end of a command. While the command runs, its order has no end.
    pub fn report_of_command(&self, command: &Command) -> AuditReport {
        let (head, order) = (&command.head, order_of(command));
        let cause = if let RolloutState::Stopped(cause) = head.state { Some(cause) } else { None };
        let result = match command.count(Stage::Confirmed) + command.count(Stage::Written) {
            0 if order.agents == 0 && self.level >= FeatureLevel::V0_8 => AuditResult::Failed,
            reached if reached == order.agents && head.skipped > 0 => AuditResult::Partial,
            reached if reached == order.agents => AuditResult::Done,
            _ if cause == Some(StopCause::Cancelled) => AuditResult::Cancelled,
            _ if cause.is_some() => AuditResult::Failed,
            0 if command.failures() == 0 => AuditResult::Cancelled,
            0 if command.failures() == command.count(Stage::Unproven) => AuditResult::Unknown,
            0 => AuditResult::Failed,
            _ => AuditResult::Partial,
        };
        let mut report =
            AuditReport::of_cluster("end_command", &format!("{} {}", head.kind().as_str(), head.id), result);
        report.facts.objects.push(AuditSubject::with_id(SubjectKind::Command, head.id, None));
        report.facts.objects.extend(self.recipients_of(command));
        let end = command.is_finished().then(|| AuditEnd { stopped_by: cause.map(word), ..self.end_of(command) });
        report.facts.order = Some(Box::new(AuditOrder { end, ..order }));
        report
    }

    /// Returns the report of the end of a staged version. While the version is staged, its order has no end.
    pub fn report_of_version(&self, group: &GroupName, version: &GroupVersion) -> AuditReport {
        let (result, cause) = match version.state {
            VersionState::RolledBack(cause @ (StopCause::Cancelled | StopCause::Superseded)) => {
                (AuditResult::Cancelled, Some(cause))
            }
            VersionState::RolledBack(cause) => (AuditResult::Failed, Some(cause)),
            VersionState::Current | VersionState::Replaced | VersionState::Staged => (AuditResult::Done, None),
        };
        let command = version.command().and_then(|id| self.commands.get(id));
        let end = (version.state != VersionState::Staged).then(|| {
            let confirmed = version.rollout.map_or(0, |rollout| rollout.confirmed);
            let counts = command.map_or(AuditEnd { confirmed, ..AuditEnd::default() }, |command| self.end_of(command));
            let deliveries = command.into_iter().flat_map(|command| command.deliveries.values());
            let unchecked = deliveries.map(|delivery| u32::from(delivery.reason == Some(Reason::Soaked))).sum();
            AuditEnd { stopped_by: cause.map(word), unchecked, ..counts }
        });
        let mut report =
            AuditReport::of_cluster("end_version", &format!("{group}: version {}", version.number), result);
        let facts = &mut report.facts;
        facts.objects.push(AuditSubject::named(SubjectKind::Group, group.as_str()));
        facts.objects.extend(version.command().map(|id| AuditSubject::with_id(SubjectKind::Command, id, None)));
        facts.version = Some(Box::new(version.into()));
        facts.order = Some(Box::new(AuditOrder {
            index: version.index,
            user: version.author.clone(),
            kind: CommandKind::Configuration,
            detail: None,
            agents: command.map_or(0, |command| order_of(command).agents),
            end,
        }));
        report
    }

    /// Adds what a command is about to the record of its pause, resumption or cancellation.
    pub(super) fn add_controlled(&self, command: &Command, facts: &mut AuditFacts) {
        let mut order = order_of(command);
        if let Some(staged) = command.head.configuration() {
            let versions = self.groups.get(&staged.group).map(|group| self.versions.of(group)).unwrap_or_default();
            let version = versions.into_iter().find(|version| version.command() == Some(command.head.id));
            order.index = version.as_ref().map_or(order.index, |version| version.index);
            let message = version.and_then(|version| version.message);
            facts.version = Some(Box::new(AuditVersion { number: staged.version, message, is_staged: true }));
            facts.objects.push(AuditSubject::named(SubjectKind::Group, staged.group.as_str()));
        } else {
            facts.objects.extend(self.recipients_of(command));
        }
        facts.order = Some(Box::new(order));
    }

    /// Returns the groups and nodes that selected the agents of a command, and the agents if they are few. A client may
    /// have resolved a group itself, and then only the record of its request names the group.
    fn recipients_of(&self, command: &Command) -> Vec<AuditSubject> {
        let mut of_entry = self.audit.chain.at(LogIndex::new(command.head.id.get()));
        let request = of_entry.find(|record| record.is_change_of_user()).and_then(|record| record.facts());
        let is_named = |object: &&AuditSubject| match object.kind {
            SubjectKind::Agent => !object.is_skipped && command.deliveries.len() <= NAMED_AGENTS,
            kind => matches!(kind, SubjectKind::Group | SubjectKind::Node),
        };
        request.into_iter().flat_map(|facts| &facts.objects).filter(is_named).cloned().collect()
    }

    fn end_of(&self, command: &Command) -> AuditEnd {
        AuditEnd {
            cancelled_by: command.head.cancelled_by.clone(),
            confirmed: command.count(Stage::Confirmed),
            written: command.count(Stage::Written),
            failed: command.count(Stage::Failed),
            unproven: command.count(Stage::Unproven),
            expired: command.count(Stage::Expired),
            failure: if command.count(Stage::Failed) > 0 { self.first_failure(command) } else { None },
            ..AuditEnd::default()
        }
    }

    fn first_failure(&self, command: &Command) -> Option<AuditFailure> {
        let (id, delivery) = command.deliveries.iter().find(|(_, delivery)| delivery.stage == Stage::Failed)?;
        let (reason, detail) = match delivery.reason.as_ref()? {
            Reason::Refused(text) => ("refused", Some(text.clone())),
            Reason::UpgradeFailed(text) => ("upgrade_failed", Some(text.clone())),
            Reason::FilesRejected(part) => ("files_rejected", Some(part.clone())),
            Reason::DaemonsSilent(daemons) => ("daemons_silent", Some(ShortText::truncated(&daemons.to_string()))),
            Reason::Disappeared => ("disappeared", None),
            _ => ("failed", None),
        };
        let agent = Names::new(&[self]).agent(*id);
        Some(AuditFailure { agent: agent.name.or(agent.id)?, reason: ShortText::truncated(reason), detail })
    }
}

impl AuditReport {
    fn of_cluster(action: &str, target: &str, result: AuditResult) -> Self {
        let mut report = Self::new(AuditKind::Change, UserName::of_audit("cluster"), action, target);
        report.facts.result = result;
        report
    }
}

impl From<&GroupVersion> for AuditVersion {
    fn from(version: &GroupVersion) -> Self {
        Self { number: version.number, message: version.message.clone(), is_staged: version.rollout.is_some() }
    }
}

fn order_of(command: &Command) -> AuditOrder {
    let head = &command.head;
    let detail = match &head.payload {
        Payload::ActiveResponse { program, .. } | Payload::Triggered { program, .. } => {
            Some(program.command.to_string())
        }
        Payload::Upgrade { package, .. } => match &**package {
            Upgrade::Release(release) => Some(release.version.to_string()),
            Upgrade::File(file) => Some(file.name.to_string()),
        },
        Payload::Restart | Payload::Reconnect | Payload::Configuration { .. } => None,
    };
    AuditOrder {
        index: LogIndex::new(head.id.get()),
        user: head.issuer.clone(),
        kind: head.kind(),
        detail: detail.as_deref().map(ShortText::truncated),
        agents: u32::try_from(command.deliveries.len()).unwrap_or(u32::MAX),
        end: None,
    }
}

fn word(cause: StopCause) -> ShortText {
    ShortText::truncated(match cause {
        StopCause::Failures => "too_many_failures",
        StopCause::Canary => "canary_failed",
        StopCause::Cancelled => "cancelled",
        StopCause::Deadline => "deadline_passed",
        StopCause::Unproven => "none_confirmed",
        StopCause::TooFewConfirmed => "too_few_confirmed",
        StopCause::Superseded => "superseded",
    })
}

#[cfg(test)]
mod tests;
