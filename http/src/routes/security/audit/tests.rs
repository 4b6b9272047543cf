use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use muster_control::{
    AgentId, AuditChange, AuditKind, AuditRecord, AuditReport, AuditResult, AuditSubject, AuditValue, Change, ChangeId,
    CommandKind, Control, Entry, FeatureLevel, LogIndex, Millis, Refusal, ShortText, SubjectKind, Timestamp,
};

use super::request::templates;
use super::summary::Summaries;

/// A record and its sentence in each line: `action | target | objects and parameters | sentence`. A `!` marks a skipped
/// object, and `-` a record without typed fields.
const EXAMPLES: &str = include_str!("sentences.txt");

/// Names of changes that are the action of no record: users cannot request them, or they stand for other actions.
const NOT_ACTIONS: &str = "tick found_cluster renew_lease release_lease open_sessions close_sessions seen mark_sent \
    receipts raise_level bar_node notify record_polls enroll_https_agent use_api_key judge_ruleset report_ruleset \
    record_enrollment_access authored keyed security audit end_login maintenance_windows issue_command roll_out \
    steer_command retention enrollment_token maintain_nodes";

/// Actions whose sentences have no template.
const ENDS: [&str; 4] = ["end_command", "end_version", "end_node_restart", "end_manager_restart"];

fn value(text: &str) -> AuditValue {
    let number = text.parse().ok().filter(|_| !text.starts_with('0')).map(AuditValue::Number);
    let seconds = text.strip_suffix('s').and_then(|seconds| seconds.parse().ok()).map(Millis::from_secs);
    let list = || AuditValue::List(text.split_terminator(',').map(ShortText::truncated).collect());
    let typed = text.parse().ok().map(AuditValue::Flag).or(number).or(seconds.map(AuditValue::Duration));
    typed.unwrap_or_else(|| if text.contains(',') { list() } else { AuditValue::text(text) })
}

fn report(action: &str, target: &str, objects: &str) -> AuditReport {
    let mut report = AuditReport::new(AuditKind::Change, "ops".parse().unwrap(), action, target);
    for (name, text) in objects.split(' ').filter_map(|parameter| parameter.split_once('=')) {
        report = report.with_parameter(name, value(text));
    }
    for object in objects.split(' ').filter(|object| object.contains(':') && !object.contains('=')) {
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
    let templated = || templates().flat_map(|[actions, ..]| actions.split(' '));
    let known: BTreeSet<String> = templated().chain(NOT_ACTIONS.split(' ')).chain(ENDS).map(str::to_owned).collect();
    let different: Vec<_> = actions.symmetric_difference(&known).collect();
    assert!(different.is_empty(), "the sources and templates.txt differ in these actions: {different:?}");
    assert_eq!(templated().find(|action| examples().all(|[own, ..]| own != *action)), None, "add it to sentences.txt");
}

#[test]
fn examples_have_the_parameters_that_the_sources_set() {
    let read = |path: &str| fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap();
    let sources = [
        "../control/src/audit/apply/facts/parameters.rs",
        "../control/src/enrollment/apply.rs",
        "src/routes/cluster/join.rs",
        "src/routes/cluster/membership_audit.rs",
        "src/routes/commands/scans.rs",
        "src/routes/import.rs",
        "src/routes/relay/audit.rs",
    ];
    let sources = sources.map(read).concat();
    let calls = ["all.set(\"", ".with_parameter(\""].into_iter().flat_map(|call| sources.split(call).skip(1));
    let set: BTreeSet<&str> = calls.filter_map(|rest| rest.split('"').next()).collect();
    let words = examples().flat_map(|[_, _, objects, _]| objects.split(' '));
    assert_eq!(words.filter_map(|word| Some(word.split_once('=')?.0)).collect::<BTreeSet<_>>(), set);
    let manual = read("../docs/reference/audit-records.md");
    assert_eq!(set.iter().find(|name| !manual.contains(&format!("`{name}`"))), None, "add it to the manual");
}

#[test]
fn record_of_an_earlier_release_shows_its_change_and_target() {
    let mut record = stored(report("require_staging", "web, not any more", "group:web"));
    record.details.as_mut().unwrap().facts.parameters = None;
    assert_eq!(sentence(&record), r#"ops made the request require_staging ("web, not any more")."#);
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
            assert!(["  ", " ,", "()", "{", "["].iter().all(|gap| !text.contains(gap)), "{text}");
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
