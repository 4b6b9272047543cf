//! Inputs for nodes, notifications and the audit log.

use muster_control::{
    AuditChange, AuditKind, AuditReport, AuditRetention, Change, ConditionKey, Generation, InitializeCluster,
    InterfaceFault, JoinTokenChange, LogIndex, MaintainNodes, MaintenanceStep, Millis, NewNotification, NewUser,
    NodeFacts, NodeId, NotificationKind, NotificationText, NotifyChange, RecordNotification, RecordRecipients,
    ReleaseLease, RenewLease, ReplaceSigningKey, ReplacementCause, ReportBackups, ReportConditions, ReportedCondition,
    ResponseTable, Shared, SigningKey,
};

use super::fleet::{DAY, Fleet, NODE, parse, text};

pub(super) fn initialize() -> Change {
    let users = vec![NewUser { name: parse("wazuh"), password_hash: text(0) }];
    Change::InitializeCluster(InitializeCluster { users, signing_key: SigningKey { pkcs8: vec![1] } })
}

/// Returns the initialization of a fleet that has no signing key.
pub(super) fn initialize_again(fleet: &mut Fleet) -> Change {
    fleet.without_user().control = fleet.control.clone().without_signing_key();
    Change::InitializeCluster(InitializeCluster { users: Vec::new(), signing_key: SigningKey { pkcs8: vec![2] } })
}

pub(super) fn replace_key() -> Change {
    let (signing_key, cause) = (SigningKey { pkcs8: vec![2] }, ReplacementCause::Request);
    Change::ReplaceSigningKey(ReplaceSigningKey { signing_key, cause })
}

/// Returns a renewal. Each generation has other active responses, which changes all bundles.
pub(super) fn renewal(node: u64, generation: u64, lease: Millis) -> Change {
    let responses = Some(Shared::new(ResponseTable::parse(&format!("block{generation} - block - 0"))));
    Change::RenewLease(RenewLease {
        node: NodeId::new(node),
        name: parse(format!("node-{node}")),
        generation: Generation::new(generation),
        lease,
        address: text(0),
        version: text(0),
        system: None,
        responses,
        events: None,
    })
}

pub(super) fn release() -> Change {
    Change::ReleaseLease(ReleaseLease { node: NODE, generation: Generation::new(1) })
}

pub(super) fn maintain(fleet: &mut Fleet, step: MaintenanceStep) -> Change {
    let change = |step| Change::MaintainNodes(MaintainNodes::new((1..=3).map(NodeId::new).collect(), step));
    fleet.apply(change(MaintenanceStep::OrderRestartsWithManagers));
    change(step)
}

/// Returns a notification about all agents.
pub(super) fn conditions(fleet: &Fleet) -> Change {
    let kind = NotificationKind::from_name("outstanding_files").expect("a name");
    let objects = 1..=fleet.shape.agents as u64;
    let reported = objects.map(|object| ReportedCondition { key: ConditionKey { kind, object }, occurrence: 1 });
    let words =
        NotificationText { kind, is_critical: true, title: text(0), detail: text(0), count: 1, examples: Vec::new() };
    let notification = Some(NewNotification { text: Shared::new(words), receivers: (0..100).map(text).collect() });
    Change::Notify(NotifyChange::Report(ReportConditions {
        revision: LogIndex::default(),
        notification,
        reported: reported.collect(),
        ended: Vec::new(),
    }))
}

pub(super) fn sent(fleet: &mut Fleet) -> Change {
    let sent = vec![fleet.apply(conditions(fleet)); 500];
    Change::Notify(NotifyChange::Record(RecordNotification { receiver: text(0), sent, failure: None }))
}

pub(super) fn recipients(fleet: &mut Fleet) -> Change {
    let (notification, recipients) = (fleet.apply(conditions(fleet)), (0..1_000).map(text).collect());
    Change::Notify(NotifyChange::RecordRecipients(RecordRecipients { receiver: text(0), notification, recipients }))
}

pub(super) fn facts() -> Change {
    let faults = (0..100).map(|number| InterfaceFault { interface: text(number), detail: text(0), since: None });
    let facts = NodeFacts {
        node: NODE,
        low_disk: None,
        certificates: Vec::new(),
        agent_listener: None,
        faults: Some(faults.collect()),
        open_enrollment: None,
        wrong_clock: None,
        drops_events_since: None,
        analysis: None,
        host: None,
        agent_ports: None,
    };
    Change::Notify(NotifyChange::Node(Shared::new(facts)))
}

pub(super) fn backups() -> Change {
    Change::Notify(NotifyChange::Backups(Shared::new(ReportBackups { node: NODE, status: None })))
}

pub(super) fn audit_reports(count: usize) -> Change {
    let report = AuditReport::new(AuditKind::Change, parse("wazuh"), "read", text(0).as_str());
    Change::Audit(AuditChange::Report(vec![report; count]))
}

pub(super) fn shrink_audit_log(fleet: &mut Fleet) -> Change {
    fleet.apply(audit_reports(fleet.sized(20_000)));
    Change::Audit(AuditChange::Keep(AuditRetention { days: 1, mebibytes: *AuditRetention::MEBIBYTES.start() }))
}

/// Stores all join tokens but one, and returns the change that creates the last.
pub(super) fn last_join_token(f: &mut Fleet) -> Change {
    let create =
        |n| Change::JoinToken(JoinTokenChange::Create { secret_hash: [n; 32], lowest_node: NODE, valid_for: DAY });
    for secret in 0..63 {
        f.apply(create(secret));
    }
    create(63)
}

pub(super) fn redeem_join_token(f: &mut Fleet) -> Change {
    let last = last_join_token(f);
    f.apply(last);
    Change::JoinToken(JoinTokenChange::Redeem { secret_hash: [63; 32], claim: [0; 32] })
}
