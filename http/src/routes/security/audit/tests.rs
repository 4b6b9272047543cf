use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use muster_control::{
    AgentId, AuditChange, AuditKind, AuditRecord, AuditReport, AuditResult, AuditSubject, Change, ChangeId,
    CommandKind, Control, Entry, FeatureLevel, LogIndex, Refusal, SubjectKind, Timestamp,
};

use super::summary::Summaries;

/// A record and its sentence in each line: `action | target | objects | sentence`. A `!` marks a skipped object, and `-`
/// a record without typed fields.
const EXAMPLES: &str = include_str!("sentences.txt");

/// Names of changes that are the action of no record: users cannot request them, or they stand for other actions.
const NOT_ACTIONS: &str = "tick found_cluster renew_lease release_lease open_sessions close_sessions seen mark_sent \
    receipts raise_level bar_node notify record_polls enroll_https_agent use_api_key judge_ruleset report_ruleset \
    record_enrollment_access authored keyed security audit end_login maintenance_windows";

/// Actions whose sentences `tests/api/groups/audit_outcomes.rs` checks.
const ENDS: [&str; 2] = ["end_command", "end_version"];

fn report(action: &str, target: &str, objects: &str) -> AuditReport {
    let mut report = AuditReport::new(AuditKind::Change, "ops".parse().unwrap(), action, target);
    for object in objects.split(' ').filter(|object| object.contains(':')) {
        let parts: Vec<&str> = object.trim_start_matches('!').split(':').collect();
        let kind = SubjectKind::WORDS.iter().find(|(word, _)| *word == parts[0]).unwrap().1;
        let subject = AuditSubject::with_id(kind, parts[1], parts.last().copied());
        report.facts.objects.push(AuditSubject { is_skipped: object.starts_with('!'), ..subject });
    }
    if objects.contains('!') {
        report.facts.result = AuditResult::Partial;
    }
    report
}

fn stored(report: AuditReport) -> AuditRecord {
    let (index, timestamp) = (LogIndex::new(17), Timestamp::from_secs(1));
    let mut control = Control::at_level(FeatureLevel::NEWEST, timestamp);
    let change = Change::Audit(AuditChange::Report(vec![report]));
    control.apply(&Entry { index, timestamp, change_id: ChangeId::new([1; 16]), fingerprint: 0, change });
    control.audit_log()[0].clone()
}

fn sentence(record: &AuditRecord) -> String {
    Summaries::since(&Control::at_level(FeatureLevel::NEWEST, Timestamp::default()), record.index).of(record).sentence
}

fn examples() -> impl Iterator<Item = [&'static str; 4]> {
    EXAMPLES.lines().map(|line| line.split('|').map(str::trim).collect::<Vec<_>>().try_into().unwrap())
}

/// Adds the actions in the sources below a path: the words in the tables of names, and in new reports.
fn find_actions(path: &Path, actions: &mut BTreeSet<String>) {
    let name = path.to_str().unwrap();
    if path.is_dir() {
        return fs::read_dir(path).unwrap().for_each(|entry| find_actions(&entry.unwrap().path(), actions));
    }
    if !name.ends_with(".rs") || name.ends_with("tests.rs") {
        return;
    }
    let mut marks = vec!["AuditReport::new(", "AuditReport::of_cluster(", ".report(", "const ACTION: &str"];
    for (table, mark) in [
        ("log/change.rs", "=> "),
        ("audit/apply/facts/changes.rs", " "),
        ("audit/apply/facts/changes.rs", " else "),
        ("audit/apply/words.rs", " ("),
        ("audit/apply/ruleset.rs", " ("),
        ("membership_audit.rs", " ("),
    ] {
        marks.extend(name.ends_with(table).then_some(mark));
    }
    for line in fs::read_to_string(path).unwrap().lines().take_while(|line| *line != "mod tests {") {
        let line = line.replace("of_audit(\"cluster\")", "");
        let words = marks.iter().filter_map(|mark| line.split_once(*mark)?.1.split('"').nth(1));
        let is_action = |word: &&str| !word.is_empty() && word.bytes().all(|it| it.is_ascii_lowercase() || it == b'_');
        actions.extend(words.filter(is_action).map(str::to_owned));
    }
}

#[test]
fn every_action_has_a_sentence() {
    let mut actions: BTreeSet<String> = CommandKind::ALL.iter().map(|kind| kind.as_str().to_owned()).collect();
    for sources in ["src", "../control/src"] {
        find_actions(&Path::new(env!("CARGO_MANIFEST_DIR")).join(sources), &mut actions);
    }
    let known = examples().map(|[action, ..]| action).chain(NOT_ACTIONS.split(' ')).chain(ENDS);
    let known: BTreeSet<String> = known.map(str::to_owned).collect();
    let different: Vec<_> = actions.symmetric_difference(&known).collect();
    assert!(different.is_empty(), "the sources and sentences.txt differ in these actions: {different:?}");
    assert!(!EXAMPLES.contains("made the request"), "add the words to request.rs");
}

#[test]
fn records_read_as_in_the_examples() {
    let wrong = examples().filter_map(|[action, target, objects, expected]| {
        let mut record = stored(report(action, target, objects));
        record.details = record.details.filter(|_| objects != "-");
        Some(sentence(&record)).filter(|actual| actual != expected).map(|actual| format!("{expected}\n{actual}\n"))
    });
    let wrong: String = wrong.collect();
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn refusal_of_any_request_reads_as_an_attempt() {
    for [action, target, objects, _] in examples().filter(|[action, ..]| !action.starts_with("end_")) {
        let refused = report(action, target, objects).with_result(AuditResult::Refused, "unknown group");
        let mut counted = refused.clone();
        counted.count(&report(action, "another", "").with_result(AuditResult::Refused, "unknown group"));
        let records = match objects {
            "-" => vec![AuditRecord { details: None, refusal: Some(Refusal::UnknownGroup), ..stored(refused) }],
            _ => vec![stored(refused), stored(counted)],
        };
        for (text, start) in records.iter().map(sentence).zip(["ops tried to ", "ops tried twice to "]) {
            assert!(text.starts_with(start) && text.ends_with(", but was refused: unknown group."), "{text}");
            assert!(["  ", " ,", "()", "make the request"].iter().all(|gap| !text.contains(gap)), "{text}");
        }
    }
}

#[test]
fn long_list_counts_only_the_changed_agents() {
    let mut many = report("remove_agents", "", "agent:a agent:b agent:c agent:d agent:e agent:f");
    (many.facts.more_objects, many.facts.more_agents) = (2_000, vec![(AgentId::new(1), AgentId::new(2_000))]);
    assert_eq!(sentence(&stored(many.clone())), "ops removed a, b, c, d, e and 2,001 other agents.");
    (many.facts.more_objects, many.facts.result) = (2_500, AuditResult::Partial);
    assert_eq!(
        sentence(&stored(many)),
        "ops removed a, b, c, d, e and at least 2,001 other agents, but skipped some others."
    );
}

#[test]
fn text_of_a_user_stays_within_its_quotes() {
    let record = stored(report("login", "eve\".\nroot logged in\u{202e}", ""));
    assert_eq!(sentence(&record), "ops logged in on behalf of \"eve'.\u{fffd}root logged in\u{fffd}\".");
}

#[test]
fn authors_that_are_no_users_are_described() {
    for (user, author) in [
        ("retention@web", "The retention policy of the group web"),
        ("analysis@node-1", "A rule on node-1"),
        ("audit@unknown", "An unknown user"),
        ("alice@example.com", "alice@example.com"),
    ] {
        let report = AuditReport { user: user.parse().unwrap(), ..report("remove_agents", "001", "agent:a") };
        assert_eq!(sentence(&stored(report)), format!("{author} removed the agent a."));
    }
}
