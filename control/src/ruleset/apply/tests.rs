use super::*;
use crate::base::{Action, CommitImport, IdempotencyKey};
use crate::cluster::RemovedNode;
use crate::group::FileContent;
use crate::import::StageImport;
use crate::log::Change;
use crate::ruleset::RulesetPath;
use crate::security::FileKind;
use crate::testing::{Script, node};

fn path(text: &str) -> RulesetPath {
    text.parse().unwrap()
}

fn create(name: &str, content: &str) -> RulesetEdit {
    RulesetEdit::Create(path(name), FileContent::new(content.as_bytes()))
}

fn replace(name: &str, content: &str) -> RulesetEdit {
    RulesetEdit::Replace(path(name), FileContent::new(content.as_bytes()))
}

fn proposal(edits: Vec<RulesetEdit>) -> Change {
    Change::Ruleset(RulesetChange::Propose(ProposeRuleset { staged: None, edits, is_strict: false }))
}

fn refused(refusal: RulesetRefusal) -> Outcome {
    Outcome::Refused(refusal.into())
}

/// Returns a cluster with this number of hosts. Their leases do not end during a test.
fn cluster(hosts: u64) -> Script {
    let mut script = Script::initialized();
    script.lease = crate::Millis::from_secs(3_600);
    for number in 1..=hosts {
        script.node(number);
        script.report(number, HostState::Loaded);
    }
    script
}

impl Script {
    fn report(&mut self, number: u64, state: HostState) -> Outcome {
        let (generation, revision) = (self.generation(number), self.control.ruleset.revision);
        let host = RulesetHost { node: node(number), generation, revision, state, messages: Vec::new() };
        self.apply(Change::Ruleset(RulesetChange::Report(Shared::new(host))))
    }

    fn propose_edits(&mut self, edits: Vec<RulesetEdit>) -> LogIndex {
        assert_eq!(self.apply_by("wazuh", proposal(edits)), Outcome::Done);
        self.control.index()
    }

    fn report_verdict(&mut self, change: LogIndex, number: u64, verdict: Verdict) -> Outcome {
        let report = TrialReport { change, node: node(number), verdict, messages: vec![ShortText::truncated("text")] };
        self.apply(Change::Ruleset(RulesetChange::Judge(report)))
    }

    fn accept(&mut self, edits: Vec<RulesetEdit>) {
        let change = self.propose_edits(edits);
        assert_eq!(self.report_verdict(change, 1, Verdict::Accepted), Outcome::Done);
    }

    fn stage_edits(&mut self, user: &str, number: u32, edits: Vec<RulesetEdit>) -> Outcome {
        let part = Shared::new(ImportPart::Ruleset(edits));
        self.apply_by(user, Change::StageImport(StageImport { import: IdempotencyKey::of("a"), number, part }))
    }

    fn trying_host(&self) -> Option<u64> {
        self.control.ruleset().trial().and_then(RulesetTrial::host).map(NodeId::get)
    }

    fn ruleset_files(&self) -> Vec<String> {
        let files = self.control.ruleset().files().iter();
        files.map(|file| format!("{} {}", file.path, String::from_utf8_lossy(&file.content))).collect()
    }
}

#[test]
fn files_change_only_after_a_host_accepts_them() {
    let mut script = cluster(2);
    let change = script.propose_edits(vec![create("rules/a.xml", "1")]);
    assert!(script.ruleset_files().is_empty() && script.control.audit_log().is_empty());
    assert_eq!(script.apply_by("wazuh", proposal(vec![create("rules/b.xml", "")])), refused(RulesetRefusal::Busy));
    assert_eq!(script.report_verdict(change, 2, Verdict::Accepted), refused(RulesetRefusal::NoTrial));
    assert_eq!(script.report_verdict(change, 1, Verdict::Accepted), Outcome::Done);
    assert_eq!(script.ruleset_files(), ["rules/a.xml 1"]);

    let bad = script.propose_edits(vec![replace("rules/a.xml", "2"), RulesetEdit::Delete(path("lists/b"))]);
    assert_eq!(script.report_verdict(change, 1, Verdict::Accepted), refused(RulesetRefusal::NoTrial), "a late verdict");
    script.report_verdict(bad, 1, Verdict::Refused(RulesetRefusal::Invalid));
    assert_eq!((script.ruleset_files(), script.control.ruleset().revision()), (vec!["rules/a.xml 1".into()], change));
    let result = script.control.ruleset().result(bad).unwrap();
    assert_eq!((result.refusal, result.messages[0].as_str()), (Some(RulesetRefusal::Invalid), "text"));
    let records = script.control.audit_log();
    let records: Vec<_> = records.iter().map(|one| (one.user.as_str(), one.target.as_str(), one.refusal)).collect();
    let invalid = Some(RulesetRefusal::Invalid.into());
    assert_eq!(records, [("wazuh", "+rules/a.xml -lists/b", invalid), ("wazuh", "+rules/a.xml", None)]);
}

#[test]
fn trial_fails_over_until_no_host_is_left() {
    let mut script = cluster(3);
    script.report(1, HostState::Stopped);
    let change = script.propose_edits(vec![create("rules/a.xml", "1")]);
    assert_eq!(script.trying_host(), Some(2), "its analysis daemon runs");
    script.restart_node(2);
    assert_eq!(script.report_verdict(change, 2, Verdict::Accepted), refused(RulesetRefusal::NoTrial));
    assert_eq!(script.trying_host(), Some(3));
    script.pass(RulesetTrial::TIMEOUT.get());
    script.report_verdict(change, 1, Verdict::Unable);
    let result = script.control.ruleset().result(change).unwrap();
    assert_eq!(result.refusal, Some(RulesetRefusal::NoHost));
    let reasons: Vec<_> = result.messages.iter().map(ShortText::as_str).collect();
    assert_eq!(reasons, ["node-2: the node was lost", "node-3: the node gave no verdict in time", "node-1: text"]);
    assert!(script.ruleset_files().is_empty() && script.trying_host().is_none());
}

#[test]
fn node_without_a_manager_stops_being_a_host() {
    let mut script = cluster(2);
    script.restart_node(1);
    assert_eq!(script.control.ruleset_hosts().count(), 2, "it may still report");
    script.pass(60_000);
    script.node(1);
    assert_eq!(script.control.ruleset_hosts().count(), 1);
    let change = script.propose_edits(vec![create("rules/a.xml", "1")]);
    script.control.retire_nodes(change.next(), [RemovedNode { id: node(2), disk: None }]);
    assert_eq!(script.control.ruleset().result(change).unwrap().refusal, Some(RulesetRefusal::NoHost));
    assert!(script.control.ruleset().host(node(2)).is_none());
}

#[test]
fn hosts_keep_other_files_until_the_takeover() {
    let mut script = cluster(1);
    let governs = |script: &Script, name| script.control.ruleset().files().governs(&path(name));
    script.accept(vec![create("rules/a.xml", "1"), RulesetEdit::Delete(path("rules/b.xml"))]);
    assert!(governs(&script, "rules/a.xml") && governs(&script, "rules/b.xml") && !governs(&script, "rules/c.xml"));
    script.accept(vec![RulesetEdit::TakeOver(FileKind::Rules)]);
    assert!(governs(&script, "rules/c.xml") && !governs(&script, "lists/c"));
    let same = script.propose_edits(vec![replace("rules/a.xml", "1"), RulesetEdit::TakeOver(FileKind::Rules)]);
    assert_eq!(script.control.ruleset().result(same).unwrap().refusal, None, "it needs no trial");
    assert!(script.control.ruleset().revision() < same);
}

#[test]
fn invalid_edits_and_limits_refuse_the_whole_change() {
    let mut script = cluster(1);
    script.accept(vec![create("rules/a", "1"), RulesetEdit::TakeOver(FileKind::Rules)]);
    let largest = FileContent::new(vec![0; RulesetFiles::FILE_BYTES_LIMIT]);
    let large = |number| RulesetEdit::Create(path(&format!("lists/{number}")), largest.clone());
    let append = |name| RulesetEdit::Append(path(name), FileContent::new(*b"x"));
    let many = (0..RulesetFiles::COUNT_LIMIT).map(|number| create(&format!("lists/{number}"), ""));
    for (edits, refusal) in [
        (vec![create("rules/b", ""), create("rules/a", "1")], RulesetRefusal::Exists),
        (vec![RulesetEdit::Delete(path("rules/b"))], RulesetRefusal::Missing),
        (vec![create("rules/a/b", "")], RulesetRefusal::InTheWay),
        (vec![create("rules/b", ""), append("rules/a")], RulesetRefusal::NothingToContinue),
        (vec![large(0), append("lists/0")], RulesetRefusal::TooLarge),
        ((0..4).map(large).collect(), RulesetRefusal::Full),
        (many.collect(), RulesetRefusal::Full),
    ] {
        assert_eq!(script.apply_by("wazuh", proposal(edits)), refused(refusal));
    }
    assert_eq!(script.ruleset_files(), ["rules/a 1"]);
}

#[test]
fn each_edit_needs_the_permissions_of_wazuh() {
    let mut script = cluster(1);
    let policies: [(&str, &[&str], &[&str]); 2] = [
        ("allow", &["rules:update", "group:create"], &["*:*:*"]),
        ("allow", &["rules:delete"], &["rule:file:mine.xml"]),
    ];
    script.user_with("ops", &policies);
    for (edit, action) in [
        (create("lists/a", ""), Action::ListsUpdate),
        (replace("rules/other.xml", ""), Action::RulesDelete),
        (RulesetEdit::Delete(path("decoders/mine.xml")), Action::DecodersDelete),
        (RulesetEdit::TakeOver(FileKind::Rules), Action::RulesDelete),
    ] {
        let denied = Outcome::Refused(Refusal::Denied(action));
        assert_eq!(script.stage_edits("ops", 0, vec![edit.clone()]), denied);
        assert_eq!(script.apply_by("ops", proposal(vec![edit])), denied);
        assert_eq!(script.control.audit_log()[0].refusal, Some(Refusal::Denied(action)));
    }
    assert_eq!(script.stage_edits("ops", 0, Vec::new()), Outcome::Refused(Refusal::Denied(Action::AgentImport)));
    let edits = vec![create("rules/other.xml", ""), replace("rules/sub/mine.xml", "")];
    assert_eq!(script.apply_by("ops", proposal(edits)), Outcome::Done);
    let report =
        TrialReport { change: script.control.index(), node: node(1), verdict: Verdict::Accepted, messages: vec![] };
    let forged = script.apply_by("wazuh", Change::Ruleset(RulesetChange::Judge(report)));
    assert_eq!(forged, Outcome::Refused(Refusal::NotForUsers));
}

#[test]
fn file_in_parts_and_its_trial_survive_a_snapshot() {
    let mut script = cluster(1);
    script.stage_edits("wazuh", 0, vec![create("lists/a", "1")]);
    script.stage_edits("wazuh", 1, vec![RulesetEdit::Append(path("lists/a"), FileContent::new(*b"2"))]);
    let staged = Some(CommitImport { import: IdempotencyKey::of("a"), parts: 2 });
    let propose = ProposeRuleset { staged, edits: vec![create("rules/b", "3")], is_strict: false };
    assert_eq!(script.apply_by("wazuh", Change::Ruleset(RulesetChange::Propose(propose))), Outcome::Done);
    let (change, due) = (script.control.index(), script.control.next_due());
    script.control = script.control.restored();
    assert_eq!((script.control.next_due(), script.control.staging.iter().count()), (due, 0));
    script.report_verdict(change, 1, Verdict::Accepted);
    assert_eq!(script.ruleset_files(), ["lists/a 12", "rules/b 3"]);
}

#[test]
fn import_needs_no_host_but_waits_for_a_trial() {
    let mut script = cluster(1);
    let commit = Change::CommitImport(CommitImport { import: IdempotencyKey::of("a"), parts: 1 });
    let change = script.propose_edits(vec![create("rules/a", "1")]);
    script.stage_edits("wazuh", 0, vec![create("rules/b", "2"), RulesetEdit::TakeOver(FileKind::Rules)]);
    assert_eq!(script.apply_by("wazuh", commit.clone()), refused(RulesetRefusal::Busy));
    script.report_verdict(change, 1, Verdict::Accepted);
    assert!(matches!(script.apply_by("wazuh", commit), Outcome::Imported(result) if result.stopped_by.is_none()));
    assert_eq!(script.ruleset_files(), ["rules/a 1", "rules/b 2"]);
    script.report(1, HostState::Refused);
    assert!(!script.control.ruleset().is_tried());
    script.report(1, HostState::Loaded);
    assert!(script.control.ruleset().is_tried());
}
