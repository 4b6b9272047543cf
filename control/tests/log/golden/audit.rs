//! Changes of the audit log. They require at least [`FeatureLevel::LIMITS_AND_AUDIT`].

use muster_control::{
    AgentId, AuditChange, AuditEnd, AuditFailure, AuditKind, AuditOrder, AuditReport, AuditResult, AuditRetention,
    AuditSelector, AuditSubject, AuditValue, AuditVersion, Author, Change, CommandKind, FeatureLevel, LogIndex, Millis,
    RequestOrigin, SelectorKind, ShortText, SubjectKind, Timestamp, UserName, VersionNumber,
};

pub(super) const GOLDEN: &str = include_str!("audit.txt");

/// Returns a report, a setting, a change with the origin of its request, and reports with an order and with parameters.
pub(super) fn changes() -> Vec<Change> {
    let user: UserName = "ops".parse().expect("a user name");
    let [address, query] = ["192.0.2.7", "group=db"].map(|text| Some(ShortText::truncated(text)));
    let mut report = AuditReport::new(AuditKind::Read, user.clone(), "read_key", "007")
        .with_object(AuditSubject::with_id(SubjectKind::Agent, "007", Some("db-07")))
        .with_result(AuditResult::Refused, "denied");
    let facts = &mut report.facts;
    (facts.address, facts.since, facts.count) = (address.clone(), Some(Timestamp::from_millis(5)), 3);
    (facts.more_objects, facts.more_agents) = (2, vec![(AgentId::new(8), AgentId::new(9))]);
    facts.selector = Some(AuditSelector { kind: SelectorKind::Group, query: query.clone() });
    let author =
        Author { user, token_issued_at: Timestamp::from_millis(1_000), run_as: None, key_set_at: None, api_key: None };
    let mut changes = vec![
        Change::Audit(AuditChange::Report(vec![report])),
        Change::Audit(AuditChange::Keep(AuditRetention { days: 365, mebibytes: 256 })),
        Change::CreateGroup("db".parse().expect("a name")).with_origin(author, Some(RequestOrigin { address, query })),
    ];
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::LIMITS_AND_AUDIT));
    changes.extend([about_an_order(), with_parameters()]);
    changes
}

fn with_parameters() -> Change {
    let report = AuditReport::new(AuditKind::Change, "ops".parse().expect("a user name"), "scan", "")
        .with_parameter("a", AuditValue::Flag(true))
        .with_parameter("b", AuditValue::Number(2))
        .with_parameter("c", AuditValue::Duration(Millis::new(3)))
        .with_parameter("d", AuditValue::text("e"))
        .with_parameter("f", AuditValue::List(vec![ShortText::truncated("g")]));
    let change = Change::Audit(AuditChange::Report(vec![report]));
    assert_eq!(change.needs(), FeatureLevel::V0_8);
    change
}

fn about_an_order() -> Change {
    let (user, text): (UserName, _) = ("ops".parse().expect("a user name"), ShortText::truncated);
    let end = AuditEnd {
        stopped_by: Some(text("cancelled")),
        cancelled_by: Some(user.clone()),
        confirmed: 2,
        written: 3,
        failed: 4,
        unproven: 5,
        expired: 6,
        failure: Some(AuditFailure { agent: text("db-07"), reason: text("refused"), detail: Some(text("busy")) }),
        unchecked: 1,
    };
    let mut report = AuditReport::new(AuditKind::Change, user.clone(), "end_version", "db");
    let version = AuditVersion { number: VersionNumber::new(3), message: Some(text("why")), is_staged: true };
    let (index, kind) = (LogIndex::new(9), CommandKind::Configuration);
    let order = AuditOrder { index, user: Some(user), kind, detail: Some(text("v4")), agents: 20, end: Some(end) };
    let facts = &mut report.facts;
    (facts.result, facts.version, facts.order) =
        (AuditResult::Cancelled, Some(Box::new(version)), Some(Box::new(order)));
    let change = Change::Audit(AuditChange::Report(vec![report]));
    assert_eq!(change.needs(), FeatureLevel::V0_4);
    change
}
