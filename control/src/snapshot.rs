//! The state as a sequence of records, for snapshots and for comparisons between replicas.

mod access;
mod record_decoder;
mod rewind;
mod timed_part;

use std::sync::Arc;

use imbl::OrdMap;
use minicbor::{Decode, Encode};

use crate::agent::{Agent, DecodeContext, Interner, RemovedAgent};
use crate::audit::{AuditPart, AuditRecord};
use crate::base::{
    AgentId, Backlog, ClockJumps, CommandId, FeatureLevel, GroupName, LogIndex, Shared, Timer, Timestamp,
};
use crate::cluster::{JoinToken, Node, RemovedNode};
use crate::command::{Command, CommandHead, Commands, Delivery, DeliveryQueue};
use crate::control::{ChargeRecord, Control};
use crate::enrollment::{EnrollmentAccess, EnrollmentToken};
use crate::fleet_history::HistoryRecord;
use crate::group::{Group, GroupFile};
use crate::group_rule::GroupRules;
use crate::group_version::VersionRecord;
use crate::import::StagedPart;
use crate::log::CachedOutcome;
use crate::maintenance_window::GroupSchedule;
use crate::notification::NotificationRecord;
use crate::retention::RetentionRecord;
use crate::ruleset::RulesetRecord;
use crate::security::{ApiKey, EndedLogin, Policy, Role, Rule, Security, SecurityHead, SigningKey, User};

pub use record_decoder::RecordDecoder;
pub use timed_part::TimedPart;

/// One part of the state.
///
/// The records of a state have a fixed order, so equal states have equal bytes. Derived data (indexes, counters,
/// timers) is not in them.
#[derive(Clone, Debug, Encode, Decode)]
#[cbor(context_bound = "DecodeContext")]
pub enum Record {
    /// Single values of the state. Always the first record.
    #[n(0)]
    Head(#[n(0)] Head),
    /// A user.
    #[n(1)]
    User(#[n(0)] User),
    /// A node.
    #[n(2)]
    Node(#[n(0)] Node),
    /// A group.
    #[n(3)]
    Group(#[n(0)] Group),
    /// An agent.
    #[n(4)]
    Agent(#[n(0)] Shared<Agent>),
    /// A command. Its deliveries follow it.
    #[n(5)]
    Command(#[n(0)] CommandHead),
    /// A delivery of the preceding command.
    #[n(6)]
    Delivery(#[n(0)] DeliveryRecord),
    /// The open deliveries of one agent.
    #[n(7)]
    DeliveryQueue(#[n(0)] DeliveryQueueRecord),
    /// A cached outcome.
    #[n(8)]
    CachedOutcome(#[n(0)] Shared<CachedOutcome>),
    /// Ids below the highest one that were never assigned.
    #[n(9)]
    FreeIds(#[n(0)] FreeIdsRecord),
    /// A group file.
    #[n(10)]
    GroupFile(#[n(0)] GroupFileRecord),
    /// Security settings. Roles, policies and rules follow. Missing in snapshots from before there were roles.
    #[n(11)]
    Security(#[n(0)] SecurityHead),
    /// A role.
    #[n(12)]
    Role(#[n(0)] Role),
    /// A policy.
    #[n(13)]
    Policy(#[n(0)] Shared<Policy>),
    /// A rule.
    #[n(14)]
    Rule(#[n(0)] Rule),
    /// A cached outcome of a change with an idempotency key.
    #[n(15)]
    Key(#[n(0)] Shared<CachedOutcome>),
    /// An audit record.
    #[n(16)]
    AuditRecord(#[n(0)] Shared<AuditRecord>),
    /// A removed node.
    #[n(17)]
    RemovedNode(#[n(0)] RemovedNode),
    /// A part of an import that is not committed yet.
    #[n(18)]
    StagedPart(#[n(0)] StagedPart),
    /// The feature level. It is the second record, before all records that require it. Missing at the first level.
    #[n(19)]
    Level(#[n(0)] FeatureLevel),
    /// The retention policies. Missing if there are none.
    #[n(20)]
    Retention(#[n(0)] RetentionRecord),
    /// A notification, or what is known about reported conditions.
    #[n(21)]
    Notification(#[n(0)] NotificationRecord),
    /// An enrollment token.
    #[n(22)]
    EnrollmentToken(#[n(0)] EnrollmentToken),
    /// A part of the ruleset.
    #[n(23)]
    Ruleset(#[n(0)] RulesetRecord),
    /// A login that its user has ended.
    #[n(27)]
    EndedLogin(#[n(0)] EndedLogin),
    /// A part of the audit log other than a record.
    #[n(28)]
    Audit(#[n(0)] AuditPart),
    /// A part of the fleet history.
    #[n(29)]
    History(#[n(0)] HistoryRecord),
    /// A part of the former and staged versions of groups. These records follow all group files.
    #[n(30)]
    GroupVersion(#[n(0)] VersionRecord),
    /// The rules of groups. Missing if no group ever had one.
    #[n(34)]
    GroupRules(#[n(0)] GroupRules),
    /// Work that waits for the next ticks. Missing if there is none.
    #[n(110)]
    Backlog(#[n(0)] Box<Backlog>),
    /// The maintenance windows of a group.
    #[n(36)]
    Windows(#[n(0)] GroupSchedule),
    /// An API key.
    #[n(37)]
    ApiKey(#[n(0)] Shared<ApiKey>),
    /// A version of a policy that limits API keys. These records precede the keys.
    #[n(130)]
    KeyPolicy(#[n(0)] Shared<Policy>),
    /// An object that counts for the share of a user.
    #[n(120)]
    Charge(#[n(0)] ChargeRecord),
    /// A join token.
    #[n(38)]
    JoinToken(#[n(0)] JoinToken),
    /// A removed agent whose id can be requested again. The oldest removal comes first.
    #[n(140)]
    RemovedAgent(#[n(0)] RemovedAgent),
}

/// See [`Record::Head`].
#[derive(Clone, Debug, Encode, Decode)]
pub struct Head {
    #[n(0)]
    index: LogIndex,
    #[n(1)]
    clock: Timestamp,
    #[n(2)]
    last_agent: AgentId,
    #[n(3)]
    signing_key: Option<Shared<SigningKey>>,
    #[cbor(n(4), default)]
    last_task: u64,
    #[n(5)]
    key_set_at: Option<LogIndex>,
    #[n(6)]
    key_exposed_at: Option<LogIndex>,
    #[n(7)]
    imported_at: Option<LogIndex>,
    #[n(8)]
    bundles_changed_at: Option<Timestamp>,
    #[n(9)]
    clock_jumps: Option<ClockJumps>,
    #[n(10)]
    enrollment_access: Option<Shared<EnrollmentAccess>>,
}

/// See [`Record::Delivery`].
#[derive(Clone, Debug, Encode, Decode)]
pub struct DeliveryRecord {
    #[n(0)]
    command: CommandId,
    #[n(1)]
    agent: AgentId,
    #[n(2)]
    delivery: Delivery,
}

/// See [`Record::DeliveryQueue`].
#[derive(Clone, Debug, Encode, Decode)]
pub struct DeliveryQueueRecord {
    #[n(0)]
    agent: AgentId,
    #[n(1)]
    queue: DeliveryQueue,
}

/// See [`Record::FreeIds`].
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub struct FreeIdsRecord {
    #[n(0)]
    first: AgentId,
    #[n(1)]
    last: AgentId,
}

/// See [`Record::GroupFile`].
#[derive(Clone, Debug, Encode, Decode)]
pub struct GroupFileRecord {
    #[n(0)]
    group: GroupName,
    #[n(1)]
    file: GroupFile,
}

impl Record {
    /// Encodes the record.
    pub fn to_bytes(&self) -> Vec<u8> {
        minicbor::to_vec(self).expect("encoding into memory cannot fail")
    }

    /// Appends the bytes of [`Record::to_bytes`] to a buffer.
    pub fn append_to(&self, buffer: &mut Vec<u8>) {
        minicbor::encode(self, buffer).expect("encoding into memory cannot fail");
    }
}

impl Control {
    /// Works like [`Control::records`], but each agent has its [`Control::latest_keepalive`]. It is for backups: the
    /// records may differ between nodes.
    pub fn records_with_keepalives(&self) -> impl Iterator<Item = Record> {
        self.records().map(move |mut record| {
            if let Record::Agent(agent) = &mut record {
                let latest = self.latest_keepalive(agent);
                if latest != agent.last_keepalive {
                    agent.make_mut().last_keepalive = latest;
                }
            }
            record
        })
    }

    /// Returns the whole state as records.
    pub fn records(&self) -> impl Iterator<Item = Record> {
        let head = Record::Head(Head {
            index: self.index,
            clock: self.clock,
            last_agent: self.last_agent,
            signing_key: self.signing_key.clone(),
            last_task: self.commands.last_task(),
            key_set_at: self.key_set_at,
            key_exposed_at: self.key_exposed_at,
            imported_at: self.imported_at,
            bundles_changed_at: self.bundles_changed_at,
            clock_jumps: self.clock_jumps.record(),
            enrollment_access: self.enrollment_access.clone(),
        });
        let level = (self.level > FeatureLevel::FIRST).then_some(Record::Level(self.level));
        std::iter::once(head)
            .chain(level)
            .chain(std::iter::once(Record::Security(self.security.head.clone())))
            .chain(self.security.policies.values().cloned().map(Record::Policy))
            .chain(self.security.rules.values().cloned().map(Record::Rule))
            .chain(self.security.roles.values().cloned().map(Record::Role))
            .chain(self.security.users.values().cloned().map(Record::User))
            .chain(self.security.key_policies.iter().cloned().map(Record::KeyPolicy))
            .chain(self.security.api_keys.values().cloned().map(Record::ApiKey))
            .chain(self.ended_logins.records().map(Record::EndedLogin))
            .chain(self.nodes.values().cloned().map(Record::Node))
            .chain(self.groups.values().cloned().map(Record::Group))
            .chain(self.files.iter().map(|(group, file)| file_record(group, file)))
            .chain(self.agents.iter().map(|agent| Record::Agent(Arc::clone(agent).into())))
            .chain(self.commands.iter().flat_map(|command| command_records(command)))
            .chain(
                self.commands
                    .queues()
                    .map(|(agent, queue)| Record::DeliveryQueue(DeliveryQueueRecord { agent, queue: queue.clone() })),
            )
            .chain(self.outcomes.iter().cloned().map(Record::CachedOutcome))
            .chain(self.idempotency_keys.iter().cloned().map(Record::Key))
            .chain(self.audit.iter().cloned().map(Record::AuditRecord))
            .chain(self.audit.parts().map(Record::Audit))
            .chain(self.free_ids.ranges().map(|(first, last)| Record::FreeIds(FreeIdsRecord { first, last })))
            .chain(self.removed_agents.records().map(Record::RemovedAgent))
            .chain(self.removed_nodes.values().copied().map(Record::RemovedNode))
            .chain(self.join_tokens.values().cloned().map(Record::JoinToken))
            .chain(self.staging.iter().cloned().map(Record::StagedPart)) // after the agents, which a draft copies
            .chain(self.retention.record().map(Record::Retention))
            .chain(self.notifications.records().map(Record::Notification))
            .chain(self.enrollment_tokens.values().cloned().map(Record::EnrollmentToken))
            .chain(self.ruleset.records().map(Record::Ruleset))
            .chain(self.fleet_history.records().map(Record::History))
            .chain(self.versions.records().map(Record::GroupVersion))
            .chain(self.group_rules.record().map(Record::GroupRules))
            .chain(self.has_backlog().then(|| Record::Backlog(Box::new(self.backlog.clone()))))
            .chain(self.windows.records().map(Record::Windows))
            .chain(self.ledger.records().map(Record::Charge))
    }
}

fn file_record(group: &GroupName, file: &GroupFile) -> Record {
    Record::GroupFile(GroupFileRecord { group: group.clone(), file: file.clone() })
}

fn command_records(command: &Command) -> impl Iterator<Item = Record> {
    let id = command.head.id;
    let deliveries = command.deliveries.iter().map(move |(agent, delivery)| {
        Record::Delivery(DeliveryRecord { command: id, agent: *agent, delivery: delivery.clone() })
    });
    std::iter::once(Record::Command(command.head.clone())).chain(deliveries)
}

/// Reason why a state cannot be restored from its records.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// The head is missing, repeated or not the first record.
    #[error("a snapshot must start with exactly one header record")]
    Head,
    /// A delivery does not follow its command.
    #[error("a delivery of command {0} does not follow that command")]
    Delivery(CommandId),
}

/// Restores the state from its records.
#[derive(Debug, Default)]
pub struct Restore {
    control: Option<Control>,
    open: Option<(CommandHead, Vec<(AgentId, Delivery)>)>,
}

impl Restore {
    /// Returns an empty value.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the next record.
    ///
    /// # Errors
    ///
    /// If the record is not allowed at this position.
    pub fn push(&mut self, record: Record) -> Result<(), RestoreError> {
        if let Record::Head(head) = record {
            if self.control.is_some() {
                return Err(RestoreError::Head);
            }
            let Head {
                index,
                clock,
                last_agent,
                signing_key,
                last_task,
                key_set_at,
                key_exposed_at,
                imported_at,
                bundles_changed_at,
                clock_jumps,
                enrollment_access,
            } = head;
            self.control = Some(Control {
                index,
                clock,
                last_agent,
                signing_key,
                key_set_at,
                key_exposed_at,
                imported_at,
                bundles_changed_at,
                clock_jumps: clock_jumps.unwrap_or_default(),
                enrollment_access,
                commands: Commands::after_task(last_task),
                groups: OrdMap::new(),
                ..Control::at_first_level()
            });
            return Ok(());
        }
        if let Record::Delivery(record) = record {
            return match &mut self.open {
                Some((head, deliveries)) if head.id == record.command => {
                    deliveries.push((record.agent, record.delivery));
                    Ok(())
                }
                _ => Err(RestoreError::Delivery(record.command)),
            };
        }
        self.close_command();
        let control = self.control.as_mut().ok_or(RestoreError::Head)?;
        if !matches!(record, Record::Agent(_)) {
            control.agents.finish_restore(); // this record may depend on the agents before it
        }
        match record {
            Record::Head(_) | Record::Delivery(_) => {} // handled above
            Record::Level(level) => control.level = level,
            Record::Security(head) => control.security = Security::empty(head),
            Record::Policy(policy) => _ = control.security.policies.insert(policy.id, policy),
            Record::Rule(rule) => _ = control.security.rules.insert(rule.id, rule),
            Record::Role(role) => _ = control.security.roles.insert(role.id, role),
            Record::User(user) => _ = control.security.users.insert(user.name.clone(), user),
            Record::ApiKey(key) => control.security.insert_api_key(key),
            Record::KeyPolicy(policy) => _ = control.security.key_policies.insert(policy),
            Record::EndedLogin(ended) => control.ended_logins.insert(ended),
            Record::Node(node) => {
                if let Some(due) = node.lease_until {
                    control.timers.set(due, Timer::Lease(node.id));
                }
                control.nodes.insert(node.id, node);
            }
            Record::Group(group) => control.insert_group(group),
            Record::GroupFile(GroupFileRecord { group, file }) => control.files.insert(&group, file),
            Record::Agent(agent) => control.agents.restore(agent),
            Record::Command(head) => self.open = Some((head, Vec::new())),
            Record::DeliveryQueue(DeliveryQueueRecord { agent, queue }) => {
                control.commands.restore_queue(agent, queue, control.clock);
            }
            Record::CachedOutcome(outcome) => control.outcomes.restore(outcome),
            Record::Key(outcome) => control.idempotency_keys.restore(outcome),
            Record::AuditRecord(record) => control.audit.restore(record),
            Record::Audit(part) => control.audit.restore_part(part),
            Record::FreeIds(FreeIdsRecord { first, last }) => control.free_ids.add(first, last),
            Record::RemovedAgent(removed) => control.removed_agents.push(removed),
            Record::RemovedNode(previous) => _ = control.removed_nodes.insert(previous.id, previous),
            Record::JoinToken(token) => _ = control.join_tokens.insert(token.node, token),
            Record::StagedPart(part) => control.staging.restore(part, &control.agents, &mut control.timers),
            Record::Retention(record) => {
                control.retention = record.into();
                if let Some(due) = control.retention.next_check() {
                    control.timers.set(due, Timer::Retention);
                }
            }
            Record::Notification(record) => control.notifications.restore(record),
            Record::EnrollmentToken(token) => _ = control.enrollment_tokens.insert(token.id, token),
            Record::Ruleset(record) => control.restore_ruleset(record),
            Record::GroupVersion(record) => control.versions.restore(record, &control.files),
            Record::GroupRules(rules) => control.restore_group_rules(rules),
            Record::Backlog(backlog) => control.backlog = *backlog,
            Record::Windows(record) => control.set_windows(record),
            Record::Charge(record) => control.ledger.restore(record),
            Record::History(record) => control.fleet_history.make_mut().restore(record),
        }
        Ok(())
    }

    fn close_command(&mut self) {
        if let (Some((head, deliveries)), Some(control)) = (self.open.take(), &mut self.control) {
            control.commands.insert(Command::new(head, deliveries.into_iter().collect()), control.clock);
        }
    }

    /// Returns the state after the last record.
    ///
    /// # Errors
    ///
    /// If there was no record.
    pub fn finish(self) -> Result<Control, RestoreError> {
        self.finish_with(Interner::default())
    }

    fn finish_with(mut self, interner: Interner) -> Result<Control, RestoreError> {
        self.close_command();
        let mut control = self.control.ok_or(RestoreError::Head)?;
        control.agents.finish_restore();
        control.staging.finish_restore(&interner);
        control.agents.set_interner(interner);
        control.find_awaited();
        control.find_closed_agents();
        control.update_ar_conf();
        Ok(control)
    }
}

#[cfg(test)]
mod tests;
