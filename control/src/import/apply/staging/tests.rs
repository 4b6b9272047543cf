use super::*;
use crate::agent::{AgentInfo, RefusedAgent};
use crate::base::{Action, AgentId, GroupName, RegisteredAddress, SecurityRefusal, Shared, UserId};
use crate::group::{FileContent, PutGroupFile};
use crate::import::{ImportAgents, ImportedAgent};
use crate::log::{Change, Event};
use crate::security::{ImportSecurity, ImportedUser, ObjectId, RefusedObject, SecurityChange, UserAccess};
use crate::snapshot::Record;
use crate::testing::Script;

const TEN_MINUTES: u64 = 600_000;

fn web() -> GroupName {
    "web".parse().expect("a group name")
}

fn agent(id: u32, name: &str) -> ImportedAgent {
    ImportedAgent {
        id: AgentId::new(id),
        name: name.parse().expect("a valid agent name"),
        key: format!("{id:064x}").parse().expect("a valid key"),
        address: RegisteredAddress::any(),
        groups: vec![web()],
        registered_at: None,
        past: None,
        info: AgentInfo::default(),
    }
}

fn batch(agents: Vec<ImportedAgent>) -> ImportPart {
    let (through, groups) = (AgentId::new(100), vec![web()]);
    ImportPart::Agents(ImportAgents { through, groups, agents, removed: Vec::new(), skip_conflicts: false })
}

fn agents(ids: std::ops::RangeInclusive<u32>) -> ImportPart {
    batch(ids.map(|id| agent(id, &format!("moved-{id}"))).collect())
}

fn file(content: &[u8]) -> ImportPart {
    let path = "rules/local".parse().expect("a path");
    ImportPart::File(PutGroupFile { group: web(), path, content: FileContent::new(content), keep: true })
}

fn user(id: u64, name: &str, skip_conflicts: bool) -> ImportPart {
    let (name, password_hash) = (name.parse().expect("a user name"), "hash".parse().expect("a label"));
    let user = ImportedUser { id: UserId::new(id), name, password_hash, access: UserAccess::default() };
    let (roles, policies, rules) = (Vec::new(), Vec::new(), Vec::new());
    ImportPart::Security(ImportSecurity {
        users: vec![user],
        roles,
        policies,
        rules,
        skip_conflicts,
        reserved_passwords: false,
    })
}

fn stage(number: u32, part: ImportPart) -> Change {
    Change::StageImport(StageImport { import: IdempotencyKey::of("moving"), number, part: Shared::new(part) })
}

fn commit(parts: u32) -> Change {
    Change::CommitImport(CommitImport { import: IdempotencyKey::of("moving"), parts })
}

fn imported(outcome: Outcome) -> Imported {
    match outcome {
        Outcome::Imported(imported) => imported,
        other => panic!("expected a result of an import, got {other:?}"),
    }
}

/// Returns a cluster with all parts of an import.
fn staged(parts: impl IntoIterator<Item = ImportPart>) -> (Script, u32) {
    let mut script = Script::initialized();
    let mut count = 0;
    for part in parts {
        assert_eq!(script.apply(stage(count, part)), Outcome::Done);
        count += 1;
    }
    (script, count)
}

/// Returns the state without the cached outcomes and audit records of the changes.
fn what_is_there(script: &Script) -> Vec<Vec<u8>> {
    let is_kept =
        |record: &Record| !matches!(record, Record::Head(_) | Record::CachedOutcome(_) | Record::StagedPart(_));
    script.control.records().filter(is_kept).map(|record| record.to_bytes()).collect()
}

fn waiting(script: &Script) -> usize {
    script.control.staging.iter().count()
}

#[test]
fn one_entry_applies_all_parts_of_an_import() {
    let parts = [agents(1..=2), agents(3..=4), file(b"a rule"), user(100, "ops", false)];
    let before = what_is_there(&Script::initialized());
    let (mut script, count) = staged(parts);
    assert_eq!((what_is_there(&script), waiting(&script)), (before, 4));
    assert_eq!(imported(script.apply(commit(count))), Imported::default());
    let at = script.control.index();
    assert_eq!(script.control.agents().iter().map(|agent| agent.revision).collect::<Vec<_>>(), [at; 4]);
    assert_eq!(
        script.control.files().of(&web()).map(|file| file.revision).collect::<Vec<_>>(),
        [at; 2],
        "with agent.conf"
    );
    assert!(script.control.user(&"ops".parse().expect("a user name")).is_some());
    let enrolled = |id| Event::AgentEnrolled { agent: AgentId::new(id) };
    assert_eq!(script.events, [1, 2, 3, 4].map(enrolled));
    assert_eq!(waiting(&script), 0);
}

#[test]
fn conflict_in_one_part_refuses_the_whole_import() {
    let (agent_2, user_1) = (AgentId::new(2), ObjectId::User(UserId::new(1)));
    let agents_refused = vec![RefusedAgent { agent: agent_2, refusal: Refusal::IdTaken }];
    let objects_refused = vec![RefusedObject { object: user_1, refusal: SecurityRefusal::IdTaken.into() }];
    for (bad, why) in [
        (batch(vec![agent(2, "other")]), Imported { agents: agents_refused, ..Imported::default() }),
        (file(b"another"), Imported { file: Some(Refusal::FileDiffers), ..Imported::default() }),
        (user(1, "ops", false), Imported { objects: objects_refused, ..Imported::default() }),
    ] {
        let (mut script, count) = staged([agents(1..=2), file(b"a rule"), bad, agents(7..=9)]);
        let before = what_is_there(&script);
        assert_eq!(imported(script.apply(commit(count))), Imported { stopped_by: Some(2), ..why });
        assert_eq!((what_is_there(&script), script.events.len(), waiting(&script)), (before, 0, 0));
    }
}

#[test]
fn import_is_expected_until_the_first_one_completes() {
    for (part, is_expected) in [(user(100, "ops", false), true), (agents(5..=5), false), (batch(Vec::new()), false)] {
        let (mut script, count) = staged([part]);
        let removed = script.enroll();
        script.remove(removed);
        let can_be_imported = |script: &Script, id| script.control.can_be_imported(AgentId::new(id));
        assert!(can_be_imported(&script, 7));
        assert!(!can_be_imported(&script, removed.get()), "an agent with this id was removed here");
        imported(script.apply(commit(count)));
        assert_eq!(can_be_imported(&script, 200), is_expected);
        assert_eq!(script.control.restored().can_be_imported(AgentId::new(200)), is_expected);
    }
}

#[test]
fn skipped_conflicts_do_not_stop_an_import() {
    let (mut script, count) = staged([agents(1..=1), user(1, "ops", true)]);
    let result = imported(script.apply(commit(count)));
    let refused: Vec<_> = result.objects.iter().map(|refused| refused.refusal).collect();
    assert_eq!((result.stopped_by, refused), (None, vec![SecurityRefusal::IdTaken.into()]));
    assert_eq!(script.control.agents().len(), 1);
}

#[test]
fn import_with_a_missing_part_is_not_committed() {
    let (mut script, _) = staged([agents(1..=1)]);
    assert_eq!(script.apply(stage(2, agents(3..=3))), Outcome::Done);
    for parts in [0, 1, 2, 3] {
        assert_eq!(script.apply(commit(parts)), Outcome::Refused(Refusal::ImportIncomplete), "{parts}");
    }
    for again in 0..2 {
        assert_eq!(script.apply(stage(1, agents(2..=2))), Outcome::Done, "{again}");
    }
    assert_eq!(imported(script.apply(commit(3))), Imported::default());
    assert_eq!(script.control.agents().len(), 3);
    assert_eq!(script.apply(commit(3)), Outcome::Refused(Refusal::ImportIncomplete), "the import has been committed");
}

#[test]
fn staged_parts_expire_after_ten_minutes_also_when_restored() {
    let (mut script, _) = staged([agents(1..=1)]);
    script.pass(TEN_MINUTES - 1);
    script.apply(stage(1, agents(2..=2)));
    let mut late = script.clone();
    late.control = script.control.restored();
    assert_eq!(late.control.next_due(), script.control.next_due());
    for script in [&mut script, &mut late] {
        script.pass(TEN_MINUTES - 1);
        assert_eq!(waiting(script), 2);
        script.pass(1);
        assert_eq!((waiting(script), script.control.next_due()), (0, None));
    }
}

#[test]
fn discarded_import_leaves_no_parts() {
    let (mut script, count) = staged([agents(1..=1), file(b"a rule")]);
    assert_eq!(script.apply(Change::DiscardImport(IdempotencyKey::of("moving"))), Outcome::Done);
    assert_eq!((waiting(&script), script.control.next_due()), (0, None));
    assert_eq!(script.apply(commit(count)), Outcome::Refused(Refusal::ImportIncomplete));
}

#[test]
fn staged_import_is_per_user_and_authorized_at_commit() {
    let mut script = Script::initialized();
    let imports: (_, &[&str], &[&str]) = ("allow", &["agent:import"], &["*:*:*"]);
    script.user_with("mover", &[imports, ("allow", &["group:update_config"], &["group:id:*"])]);
    for (number, part) in [(0, agents(1..=1)), (1, file(b"a rule"))] {
        assert_eq!(script.apply_by("mover", stage(number, part)), Outcome::Done);
    }
    let denied = |action| Outcome::Refused(Refusal::Denied(action));
    assert_eq!(script.apply_by("mover", stage(2, user(100, "ops", false))), denied(Action::SecurityImport));
    assert_eq!(script.apply_by("wazuh", commit(2)), Outcome::Refused(Refusal::ImportIncomplete));
    let policy = script.control.security().policies().find(|policy| policy.name.as_str() == "mover-1").map(|of| of.id);
    script.secure(SecurityChange::RemovePolicies(Some(policy.into_iter().collect()))).expect("the policy exists");
    assert_eq!(script.apply_by("mover", commit(2)), denied(Action::GroupUpdateConfig));
    assert_eq!((script.control.agents().len(), waiting(&script)), (0, 2));
    let changes: Vec<_> = script.control.audit_log().iter().map(|record| record.change.to_string()).collect();
    let parts = changes.iter().filter(|change| *change == "stage_import").count();
    assert_eq!(parts, 1, "only the refused part has a result: {changes:?}");
}
