//! Changes of the audit log. They require [`FeatureLevel::LIMITS_AND_AUDIT`].

use muster_control::{
    AgentId, AuditChange, AuditKind, AuditReport, AuditResult, AuditRetention, AuditSelector, AuditSubject, Author,
    Change, FeatureLevel, RequestOrigin, SelectorKind, ShortText, SubjectKind, Timestamp, UserName,
};

pub(super) const GOLDEN: &str = include_str!("audit.txt");

/// Returns a report, a setting, and a change with the origin of its request.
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
    let changes = vec![
        Change::Audit(AuditChange::Report(vec![report])),
        Change::Audit(AuditChange::Keep(AuditRetention { days: 365, mebibytes: 256 })),
        Change::CreateGroup("db".parse().expect("a name")).with_origin(author, Some(RequestOrigin { address, query })),
    ];
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::LIMITS_AND_AUDIT));
    changes
}
