use crate::audit::{
    AuditChange, AuditHash, AuditKind, AuditObject, AuditRecord, AuditReport, AuditResult, AuditRetention,
    RequestOrigin, SelectorKind,
};
use crate::base::{
    Action, AgentId, AgentSet, FeatureLevel, LogIndex, Millis, Refusal, RoleId, SecurityRefusal, Selector, ShortText,
};
use crate::command::{CommandKind, IssueCommand};
use crate::control::Control;
use crate::enrollment::RemoveAgents;
use crate::group::{AssignGroup, FileContent, PutGroupFile, RemoveGroups};
use crate::log::{Change, Outcome};
use crate::security::{SecurityChange, SigningKey};
use crate::testing::Script;

const DAY: u64 = 86_400_000;

fn create(group: &str) -> Change {
    Change::CreateGroup(group.parse().unwrap())
}

fn remove_all_groups() -> Change {
    Change::RemoveGroups(RemoveGroups { groups: None })
}

fn keep(days: u32, mebibytes: u32) -> Change {
    Change::Audit(AuditChange::Keep(AuditRetention { days, mebibytes }))
}

/// Adds records of 1.5 KiB in the name of a user.
fn flood(script: &mut Script, user: &str, kind: AuditKind, records: usize) {
    let report = AuditReport::new(kind, user.parse().unwrap(), "flood", &"x".repeat(1_000));
    assert_eq!(script.apply(Change::Audit(AuditChange::Report(vec![report; records]))), Outcome::Done);
}

fn of_user(script: &Script, user: &str) -> Vec<AuditRecord> {
    script.control.audit_log().into_iter().filter(|record| record.user.as_str() == user).cloned().collect()
}

fn newest(script: &Script) -> AuditRecord {
    script.control.audit_log()[0].clone()
}

/// Returns kind, id and name of each object of a record.
fn objects(record: &AuditRecord) -> Vec<String> {
    let text = |text: &Option<ShortText>| text.as_ref().map_or("-".to_owned(), ShortText::to_string);
    let objects = record.facts().unwrap().objects.iter();
    objects.map(|object| format!("{} {} {}", object.kind.as_str(), text(&object.id), text(&object.name))).collect()
}

fn found(script: &Script, object: &str) -> Vec<String> {
    let object = object.parse::<AuditObject>().unwrap().resolved_in(&script.control);
    let records = script.control.audit_log().into_iter().rev().filter(|record| object.is_in(record));
    records.map(|record| record.action().to_owned()).collect()
}

/// Checks that each number belongs to a stored record or to a removed one, and that neighbours are linked.
fn assert_whole(control: &Control) {
    let chain = control.audit_chain();
    let details: Vec<_> = chain.after(0).map(|record| record.details.as_deref().unwrap()).collect();
    let removed = chain.removed_after(0).flat_map(|(first, last)| first..=last);
    let mut numbers: Vec<u64> = details.iter().map(|details| details.sequence).chain(removed).collect();
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(1..=chain.head().sequence));
    for pair in details.windows(2).filter(|pair| pair[0].sequence + 1 == pair[1].sequence) {
        assert_eq!(pair[0].hash, pair[1].previous);
    }
}

#[test]
fn a_user_without_roles_removes_no_record() {
    let mut script = Script::initialized();
    script.user("idle");
    script.apply_by("wazuh", create("web"));
    script.apply_by("wazuh", create("web")); // refused
    let (before, author) = (of_user(&script, "wazuh"), script.author("idle"));
    for _ in 0..10_001 {
        script.apply(remove_all_groups().with_author(author.clone()));
    }
    assert!(script.control.is_denied_repeatedly(&author));
    script.pass(60_000);
    assert_eq!(of_user(&script, "wazuh"), before);
    let own = of_user(&script, "idle");
    assert_eq!((own.len(), own[0].facts().unwrap().count), (21, 9_981), "20 records and one count");
    assert!(own.iter().all(|record| record.result() == AuditResult::Unchanged));
    assert!(!own[0].is_change_of_user() && !script.control.is_denied_repeatedly(&author));
}

#[test]
fn change_without_effect_is_not_audited_as_a_success() {
    let mut script = Script::initialized();
    let (group, path) = ("default".parse().unwrap(), "a.txt".parse().unwrap());
    let put = Change::PutGroupFile(PutGroupFile { group, path, content: FileContent::new(*b"a"), keep: false });
    script.apply_by("wazuh", create("web"));
    let lenient = Change::Security(SecurityChange::SetStrictPermissions(false));
    for change in [put, remove_all_groups(), lenient, keep(100, 128)] {
        for result in [AuditResult::Done, AuditResult::Unchanged] {
            script.apply_by("wazuh", change.clone());
            assert_eq!(newest(&script).result(), result, "{change:?}");
        }
        assert!(newest(&script).to_json().contains(r#""refused":"nothing was changed""#));
    }
}

#[test]
fn only_a_change_without_an_effect_needs_no_entry() {
    let mut script = Script::initialized();
    script.user("idle");
    script.pass(1_000);
    let by_idle = |change: Change| script.control.without_effect(&change.with_author(script.author("idle")));
    let (outcome, report) = by_idle(create("web")).unwrap();
    assert_eq!((outcome, report.kind), (Outcome::Refused(Refusal::Denied(Action::GroupCreate)), AuditKind::Attempt));
    assert!(by_idle(Change::RevokeTokens("idle".parse().unwrap())).is_none());
}

#[test]
fn full_audit_log_reports_its_displaced_records() {
    let mut script = Script::initialized();
    script.apply_by("wazuh", keep(90, 8));
    flood(&mut script, "script", AuditKind::Read, 3);
    flood(&mut script, "script", AuditKind::Change, 7_000);
    assert_eq!(of_user(&script, "wazuh").len(), 1);
    let chain = script.control.audit_chain();
    assert_eq!(chain.removed_after(0).next().unwrap().0, 5, "its reads stay too");
    assert!(chain.bytes() < 7 << 20 && chain.head().removed_early > 1_500, "{:?}", chain.head());
    let notice = &of_user(&script, "audit@cluster")[0];
    assert!(notice.target.as_str().contains(" changes of script, from record "), "{notice:?}");
    assert!(script.control.audit_after(LogIndex::default()).displaced > LogIndex::default());
    assert_whole(&script.control);
}

#[test]
fn many_users_stay_within_the_size() {
    let mut script = Script::initialized();
    script.apply_by("wazuh", keep(90, 8));
    flood(&mut script, "busy", AuditKind::Change, 1_000);
    for number in 0..30 {
        flood(&mut script, &format!("user-{number}"), AuditKind::Change, 400);
        flood(&mut script, &format!("user-{number}"), AuditKind::Attempt, 50);
        assert!(script.control.audit_chain().bytes() <= 8 << 20);
    }
    assert_eq!((of_user(&script, "wazuh").len(), of_user(&script, "busy").len()), (1, 1_000));
    script.apply_by("wazuh", create("web"));
    assert_eq!(of_user(&script, "wazuh").len(), 2, "a change has a record although the audit log is full");
    assert_whole(&script.control);
}

#[test]
fn clock_jump_removes_no_record() {
    for (level, kept) in [(FeatureLevel::V0_3, 0), (FeatureLevel::NEWEST, 1)] {
        let mut script = Script::at_level(level).with_first_user();
        script.apply_by("wazuh", keep(2, 128));
        script.pass(365 * DAY);
        script.run(2 * DAY - 1);
        assert_eq!(script.control.audit_log().len(), kept, "level {level}");
        script.run(1);
        assert!(script.control.audit_log().is_empty(), "the record has reached its age");
    }
}

#[test]
fn records_stay_for_the_days_of_the_setting() {
    let mut script = Script::initialized();
    script.apply_by("wazuh", create("old"));
    script.run(89 * DAY);
    script.apply_by("wazuh", create("new"));
    assert_eq!(script.control.audit_log().len(), 2);
    script.run(DAY);
    assert_eq!(found(&script, "group old").len() + 2 * found(&script, "group new").len(), 2);
    script.apply_by("wazuh", keep(1, 128));
    script.pass(1);
    assert_eq!(script.control.audit_log().len(), 1);
    assert_eq!(script.control.audit_chain().head().removed_early, 0);
    assert_whole(&script.control);
}

#[test]
fn only_an_administrator_lowers_the_retention() {
    let mut script = Script::initialized();
    script.user_with("ops", &[("allow", &["security:update_config"], &["*:*:*"])]);
    script.user("idle");
    assert_eq!(
        script.apply_by("idle", keep(365, 128)),
        Outcome::Refused(Refusal::Denied(Action::SecurityUpdateConfig))
    );
    assert_eq!(script.apply_by("ops", keep(365, 128)), Outcome::Done);
    for lower in [keep(364, 128), keep(365, 127)] {
        assert_eq!(script.apply_by("ops", lower), Outcome::Refused(SecurityRefusal::MorePermissions.into()));
    }
    let forged = Change::Audit(AuditChange::Report(Vec::new()));
    assert_eq!(script.apply_by("wazuh", forged), Outcome::Refused(Refusal::NotForUsers));
}

#[test]
fn a_granted_role_names_role_and_user() {
    let mut script = Script::initialized();
    let user = script.user("alice");
    script.secure(SecurityChange::LinkRoles(user, vec![RoleId::new(2)], None)).unwrap();
    assert_eq!(newest(&script).target.as_str(), "readonly to alice");
    assert_eq!(objects(&newest(&script)), ["user 100 alice", "role 2 readonly"]);
    script.secure(SecurityChange::UnlinkRoles(user, None)).unwrap();
    script.secure(SecurityChange::RemoveUsers(None)).unwrap();
    assert_eq!(found(&script, "role readonly"), ["link_roles", "unlink_roles"]);
    assert_eq!(found(&script, "user alice"), ["create_user", "link_roles", "unlink_roles", "remove_users"]);
}

#[test]
fn a_restart_names_its_group_and_all_its_agents() {
    let mut script = Script::initialized();
    script.node(1);
    let agents: Vec<AgentId> = (0..40).map(|_| script.connected(1).0).collect();
    script.apply(create("db"));
    let (members, group) = (AgentSet::Only(agents[1..].to_vec()), "db".parse().unwrap());
    script.apply(Change::AssignGroup(AssignGroup { agents: members, group, replace: false }));
    let mut restart = |agents: &[AgentId]| {
        let issue = IssueCommand::new(CommandKind::Restart, Selector::Agents(agents.to_vec()), None, Millis::new(900));
        let origin = RequestOrigin { address: None, query: Some(ShortText::truncated("(group=db)")) };
        script.apply(Change::IssueCommand(issue).with_origin(script.author("wazuh"), Some(origin)));
        let record = newest(&script);
        (record.facts().unwrap().selector.as_ref().unwrap().kind, record)
    };
    let (selector, record) = restart(&agents[1..]);
    assert_eq!((selector, record.target.as_str()), (SelectorKind::Group, "restart: group db"));
    assert_eq!(objects(&record)[2], "agent 002 agent-2");
    assert_eq!(restart(&agents[..2]).0, SelectorKind::List, "agent 001 is no member, whatever the client says");
    for object in ["group db", "agent 040", "agent agent-40", "agent 001"] {
        assert_eq!(found(&script, object), ["restart"], "{object}");
    }
}

#[test]
fn exclusive_assignment_names_the_groups_that_were_left() {
    for (level, names_them) in [(FeatureLevel::V0_7, false), (FeatureLevel::NEWEST, true)] {
        let mut script = Script::at_level(level).with_first_user();
        let agents = [script.enroll(), script.enroll()];
        let assign = |agents: &[AgentId], group: &str, replace| {
            let (agents, group) = (AgentSet::Only(agents.to_vec()), group.parse().unwrap());
            Change::AssignGroup(AssignGroup { agents, group, replace })
        };
        for (group, members) in [("db", &agents[..1]), ("shop", &agents[1..]), ("web", &agents[..])] {
            script.apply(create(group));
            script.apply(assign(members, group, false));
        }
        script.apply_by("wazuh", assign(&agents, "web", true));
        let json = newest(&script).to_json();
        let parameters = r#""parameters":{"left_groups":["db","shop"],"only":true,"to_group":"web"}"#;
        assert_eq!([json.contains(parameters), json.contains("parameters")], [names_them; 2], "{json}");
        assert_eq!(found(&script, "group shop").len(), usize::from(names_them));
        let stored = newest(&script);
        assert_eq!(minicbor::decode::<AuditRecord>(&minicbor::to_vec(&stored).unwrap()).unwrap(), stored);
    }
}

#[test]
fn a_removed_agent_is_found_by_its_name() {
    let mut script = Script::initialized();
    let agents = AgentSet::Only(vec![script.enroll(), AgentId::new(9)]);
    script.apply_by(
        "wazuh",
        Change::RemoveAgents(RemoveAgents { agents, statuses: None, older_than: Millis::new(0), idle: None }),
    );
    assert_eq!(found(&script, "agent agent-1"), ["remove_agents"]);
    let record = newest(&script);
    assert!(record.result() == AuditResult::Partial && record.facts().unwrap().objects[1].is_skipped, "{record:?}");
}

#[test]
fn the_chain_continues_after_snapshot_and_restore() {
    let mut script = Script::at_level(FeatureLevel::MANAGER_HOSTS).with_first_user();
    script.user("idle");
    script.upgrade(FeatureLevel::NEWEST);
    script.apply_by("wazuh", keep(90, 8));
    flood(&mut script, "script", AuditKind::Read, 500);
    let attempt = create("web").with_author(script.author("idle"));
    (0..25).for_each(|_| _ = script.apply(attempt.clone()));
    let mut copies = [script.clone(), script.clone(), script];
    copies[1].control = copies[0].control.restored();
    copies[2].control = copies[0].control.restored().into_new_cluster(SigningKey { pkcs8: vec![2] });
    let ends = copies.map(|mut script| {
        flood(&mut script, "script", AuditKind::Read, 100);
        script.pass(60_000);
        assert_whole(&script.control);
        assert_eq!(newest(&script).facts().unwrap().count, 5);
        let head = *script.control.audit_chain().head();
        script.run(100 * DAY);
        let left = script.control.audit_log();
        assert!(left.len() == 1 && left[0].details.is_none(), "the record of the lower level stays");
        head
    });
    assert!(ends[0] == ends[1] && ends[0] == ends[2]);
}

/// Never change this text: stored records and the tools of auditors depend on it.
#[test]
fn hashed_json_matches_the_documentation() {
    let mut script = Script::initialized();
    let origin = RequestOrigin { address: Some(ShortText::truncated("192.0.2.7")), query: None };
    script.apply(create("web").with_origin(script.author("wazuh"), Some(origin)));
    let format = [
        r#"{"action":"create_group","address":"192.0.2.7","at":"2023-11-14T22:13:20.000Z","change":"create_group","#,
        r#""count":1,"index":2,"more_agents":[],"more_objects":0,"#,
        r#""objects":[{"id":null,"kind":"group","name":"web","skipped":false}],"parameters":{},"#,
        &format!(r#""previous":"{}","refused":null,"result":"done","run_as":false,"#, "0".repeat(64)),
        r#""selector":null,"sequence":1,"since":null,"target":"web","user":"wazuh""#,
    ]
    .concat();
    let hash = AuditHash::of(&format!("{format}}}"));
    assert_eq!(newest(&script).to_json(), format!(r#"{format},"hash":"{hash}"}}"#));
}

#[test]
fn refusal_of_a_newer_level_has_no_report() {
    let mut script = Script::at_level(FeatureLevel::V0_3).with_first_user();
    let change = Change::CreateGroup("web".parse().unwrap()).with_author(script.author("wazuh"));
    let newer = Refusal::Quota(crate::base::QuotaRefusal::Policies);
    for level in [FeatureLevel::V0_3, FeatureLevel::NEWEST] {
        script.upgrade(level);
        assert!(script.control.report_of_refusal(&change, Refusal::NotForUsers).is_some());
        assert_eq!(script.control.report_of_refusal(&change, newer).is_some(), level == FeatureLevel::NEWEST);
    }
}
