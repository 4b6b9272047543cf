//! One host with a substitute for analysisd, and a state machine in place of the cluster.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use muster_control::{
    ChangeId, CommitImport, Control, Entry, FeatureLevel, FileContent, FileKind, Generation, IdempotencyKey,
    ImportPart, Millis, NodeId, Outcome, ProposeRuleset, RenewLease, RulesetEdit, RulesetRefusal, StageImport,
    Timestamp,
};
use tempfile::TempDir;

use super::substitute::{Analysisd, BAD, IGNORED, REFUSAL, WARNING, install};
use super::*;

const NODE: NodeId = NodeId::new(1);
const INVALID: Verdict = Verdict::Refused(RulesetRefusal::Invalid);

struct Site {
    home: TempDir,
    control: Control,
    host: Host,
    uses_wazuh_api: bool,
}

fn write(path: &str, content: &str) -> RulesetEdit {
    RulesetEdit::Replace(path.parse().unwrap(), FileContent::new(content.as_bytes()))
}

fn delete(path: &str) -> RulesetEdit {
    RulesetEdit::Delete(path.parse().unwrap())
}

impl Site {
    fn start() -> (Self, Analysisd) {
        let home = tempfile::tempdir().unwrap();
        install(home.path());
        let (analysisd, host) = (Analysisd::start(home.path()), Host::new(Home::new(home.path().into()), "a"));
        let mut site = Self {
            home,
            control: Control::at_level(FeatureLevel::NEWEST, Timestamp::default()),
            host,
            uses_wazuh_api: true,
        };
        let (generation, text) = (Generation::new(1), ShortText::truncated(""));
        site.apply(Change::RenewLease(RenewLease {
            node: NODE,
            name: "one".parse().unwrap(),
            generation,
            lease: Millis::from_secs(1),
            address: text.clone(),
            version: text,
            system: None,
            responses: None,
            events: None,
        }));
        let host = RulesetHost {
            node: NODE,
            generation,
            revision: LogIndex::default(),
            state: HostState::Loaded,
            messages: vec![],
        };
        site.apply(Change::Ruleset(RulesetChange::Report(Shared::new(host))));
        (site, analysisd)
    }

    /// Replaces the process of the node.
    fn restart(&mut self, cluster: &str) {
        self.host = Host::new(Home::new(self.home.path().into()), cluster);
    }

    fn apply(&mut self, change: Change) {
        let index = self.control.index().next();
        let change_id = ChangeId::new(u128::from(index.get()).to_be_bytes());
        let applied =
            self.control.apply(&Entry { index, timestamp: Timestamp::default(), change_id, fingerprint: 0, change });
        assert!(!matches!(applied.outcome, Outcome::Refused(_)), "{applied:?}");
    }

    fn propose(&mut self, edits: Vec<RulesetEdit>) -> RulesetTrial {
        let is_strict = self.uses_wazuh_api;
        self.apply(Change::Ruleset(RulesetChange::Propose(ProposeRuleset { staged: None, edits, is_strict })));
        self.control.ruleset().trial().unwrap().clone()
    }

    fn judge(&mut self, change: LogIndex, verdict: Verdict) {
        self.apply(Change::Ruleset(RulesetChange::Judge(TrialReport {
            change,
            node: NODE,
            verdict,
            messages: vec![],
        })));
    }

    /// Lets this host try a change.
    async fn try_here(&mut self, edits: Vec<RulesetEdit>) -> (Verdict, Vec<String>) {
        let trial = self.propose(edits);
        let (verdict, messages) = self.host.try_change(self.control.ruleset(), &trial).await;
        if verdict == Verdict::Accepted {
            self.host.keep_trial(self.control.ruleset()).await.unwrap();
        }
        self.judge(trial.change, verdict);
        (verdict, messages)
    }

    /// Commits a change as if another host had accepted it.
    fn accept(&mut self, edits: Vec<RulesetEdit>) {
        let change = self.propose(edits).change;
        self.judge(change, Verdict::Accepted);
    }

    async fn load(&mut self) -> HostState {
        self.host.load(self.control.ruleset()).await.0
    }

    fn read(&self, path: &str) -> Option<String> {
        fs::read_to_string(self.home.path().join("etc").join(path)).ok()
    }

    fn edit_locally(&self, path: &str, content: &str) {
        fs::write(self.home.path().join("etc").join(path), content).unwrap();
    }

    fn copies(&self, path: &str) -> Vec<String> {
        let entries =
            fs::read_dir(self.home.path().join("etc/muster-ruleset/replaced").join(path)).into_iter().flatten();
        let mut copies: Vec<_> = entries.map(|entry| fs::read_to_string(entry.unwrap().path()).unwrap()).collect();
        copies.sort();
        copies
    }
}

#[tokio::test]
async fn only_files_that_the_cluster_once_had_are_removed() {
    let (mut site, analysisd) = Site::start();
    assert_eq!((site.load().await, analysisd.daemon().reloads), (HostState::Loaded, 0));
    assert_eq!(site.try_here(vec![write("rules/a.xml", "a ")]).await, (Verdict::Accepted, vec![]));
    assert_eq!((site.load().await, analysisd.daemon().reloads), (HostState::Loaded, 1), "the trial has loaded it");
    assert_eq!(analysisd.daemon().rules, "a local ");
    assert_eq!(fs::metadata(site.home.path().join("etc/rules/a.xml")).unwrap().permissions().mode() & 0o777, 0o660);

    site.accept(vec![delete("rules/a.xml"), write("rules/b.xml", "b "), RulesetEdit::TakeOver(FileKind::Rules)]);
    site.restart("a");
    assert_eq!((site.load().await, analysisd.daemon().rules.clone()), (HostState::Loaded, "b local ".to_owned()));
    assert_eq!((site.read("rules/a.xml"), site.copies("rules/a.xml")), (None, vec![]));

    site.restart("restored");
    site.accept(vec![delete("rules/b.xml"), delete("lists/keys")]);
    site.load().await;
    assert!(site.read("rules/b.xml").is_some(), "the restored cluster may never have had it");
    assert_eq!((site.copies("lists/keys"), site.read("lists/keys.cdb")), (vec!["local:\n".to_owned()], None));
}

#[tokio::test]
async fn drift_is_reported_until_it_is_adopted_or_deleted() {
    let (mut site, analysisd) = Site::start();
    site.load().await;
    assert_eq!(site.host.drift(), None, "the cluster has not taken over any folder");
    site.accept(FileKind::ALL.map(RulesetEdit::TakeOver).into());
    assert_eq!(site.load().await, HostState::Loaded);
    let drift = site.host.drift().unwrap();
    assert!(drift.ends_with("Files: etc/lists/keys, etc/rules/local.xml."), "{drift}");
    assert!(drift.contains(&format!("`muster import --ruleset {}/etc`", site.home.path().display())), "{drift}");

    let (verdict, warnings) = site.try_here(vec![write("lists/keys", "local:\n")]).await;
    assert!(verdict == Verdict::Accepted && warnings[0].contains("together with etc/rules/local.xml"), "{warnings:?}");
    site.load().await;
    assert!(site.host.drift().unwrap().ends_with("Files: etc/rules/local.xml."));
    assert_eq!(analysisd.daemon().rules, "local ");
    site.restart("a");
    fs::remove_file(site.home.path().join("etc/rules/local.xml")).unwrap();
    assert_eq!((site.load().await, site.host.drift()), (HostState::Loaded, None));
    assert_eq!(analysisd.daemon().rules, "", "the deleted rule is no longer in use");
}

#[tokio::test]
async fn files_of_editors_and_package_managers_are_no_drift() {
    let (mut site, _analysisd) = Site::start();
    let ends = ["~", ".dpkg-new", ".dpkg-tmp", ".dpkg-dist", ";695f3a0c", ".rpmnew", ".rpmsave"];
    let paths = ends.map(|end| format!("rules/local.xml{end}"));
    paths.iter().for_each(|path| site.edit_locally(path, "of another program"));
    site.accept(vec![write("rules/local.xml", "cluster"), RulesetEdit::TakeOver(FileKind::Rules)]);
    assert_eq!((site.load().await, site.host.drift()), (HostState::Loaded, None));
    assert!(paths.iter().all(|path| site.read(path).is_some()));
}

#[tokio::test]
async fn local_edits_are_repaired_with_limited_copies() {
    let (mut site, analysisd) = Site::start();
    site.try_here(vec![write("rules/local.xml", "cluster")]).await;
    for number in 10..22 {
        site.edit_locally("rules/local.xml", &number.to_string());
        assert_eq!((site.load().await, site.read("rules/local.xml").unwrap()), (HostState::Loaded, "cluster".into()));
    }
    let copies = site.copies("rules/local.xml");
    assert!(copies.len() == 10 && copies.ends_with(&["21".into(), "local ".into()]), "{copies:?}");

    site.edit_locally("rules/local.xml", "edited here, then pushed");
    site.accept(vec![write("rules/local.xml", "edited here, then pushed")]);
    site.load().await;
    assert_eq!(analysisd.daemon().rules, "edited here, then pushed");
}

#[tokio::test]
async fn refused_change_leaves_no_file_and_no_compiled_list() {
    let (mut site, analysisd) = Site::start();
    let edits = vec![write("lists/keys", "new:\n"), write("rules/a.xml", BAD), delete("rules/local.xml")];
    assert_eq!(site.try_here(edits).await, (INVALID, vec![format!("etc/rules/a.xml: {REFUSAL}")]));
    let files = ["lists/keys", "lists/keys.cdb", "rules/a.xml", "rules/local.xml"].map(|path| site.read(path));
    assert_eq!(files.each_ref().map(Option::as_deref), [Some("local:\n"), Some("local:\n"), None, Some("local ")]);
    assert_eq!((site.load().await, analysisd.daemon().reloads), (HostState::Loaded, 1), "it kept the previous rules");
}

#[tokio::test]
async fn list_is_compiled_after_each_change_in_one_second() {
    let (mut site, _analysisd) = Site::start();
    for content in ["1:\n", "2:\n", "3:\n"] {
        site.try_here(vec![write("lists/keys", content)]).await;
        assert_eq!(site.read("lists/keys.cdb").unwrap(), content);
    }
}

#[tokio::test]
async fn host_checks_its_own_files_and_returns_warnings() {
    let (mut site, _analysisd) = Site::start();
    let create = RulesetEdit::Create("rules/local.xml".parse().unwrap(), FileContent::default());
    for (edit, refusal) in [
        (create, RulesetRefusal::Exists),
        (delete("rules/other.xml"), RulesetRefusal::Missing),
        (write("rules/sub/a.xml", ""), RulesetRefusal::NotRead),
    ] {
        assert_eq!(site.try_here(vec![edit]).await.0, Verdict::Refused(refusal));
    }
    let (verdict, warnings) = site.try_here(vec![write("rules/a.xml", "a"), write("lists/other", "a")]).await;
    assert_eq!((verdict, warnings.len()), (Verdict::Accepted, 2));
    assert!(
        warnings[0].contains("<list>etc/lists/other</list>") && warnings[1].contains("skips line 1"),
        "{warnings:?}"
    );
}

#[tokio::test]
async fn change_with_an_ignored_rule_is_refused() {
    for uses_wazuh_api in [false, true] {
        let (mut site, analysisd) = Site::start();
        site.uses_wazuh_api = uses_wazuh_api;
        let refused = site.try_here(vec![write("rules/a.xml", IGNORED)]).await;
        assert_eq!(refused, (INVALID, vec![WARNING.to_owned()]));
        assert!(!site.home.path().join("etc/rules/a.xml").exists() && !analysisd.daemon().rules.contains(IGNORED));
        assert!(!site.host.may_use_trial());
    }
}

#[tokio::test]
async fn rule_that_was_ignored_before_stops_no_push() {
    let (mut site, analysisd) = Site::start();
    site.uses_wazuh_api = false;
    std::fs::write(site.home.path().join("etc/rules/stock.xml"), IGNORED).unwrap();
    for (content, reloads) in [("first", 3), ("second", 4)] {
        assert_eq!(site.try_here(vec![write("rules/a.xml", content)]).await.0, Verdict::Accepted);
        let daemon = analysisd.daemon();
        assert!(daemon.rules.contains(content) && daemon.reloads == reloads, "{}", daemon.reloads);
    }
}

#[tokio::test]
async fn next_process_undoes_an_interrupted_trial() {
    for content in [BAD, "good"] {
        let (mut site, analysisd) = Site::start();
        analysisd.daemon().is_held = true;
        let trial =
            site.propose(vec![write("rules/local.xml", content), write("rules/b.xml", ""), write("lists/keys", "b:")]);
        let reloads = async {
            while analysisd.daemon().reloads == 0 {
                sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::select! {
            verdict = site.host.try_change(site.control.ruleset(), &trial) => panic!("{verdict:?}"),
            started = timeout(Duration::from_secs(60), reloads) => started.unwrap(),
        }
        analysisd.daemon().is_held = false;
        analysisd::ping(&Home::new(site.home.path().into())).await.unwrap();
        site.restart("a");
        site.host.undo().await.unwrap();
        assert_eq!((site.read("rules/local.xml"), site.read("rules/b.xml")), (Some("local ".into()), None));
        site.judge(trial.change, Verdict::Unable);
        assert_eq!((site.load().await, analysisd.daemon().rules.clone()), (HostState::Loaded, "local ".into()));
        assert_eq!(site.read("lists/keys.cdb").unwrap(), "local:\n");
    }
}

#[tokio::test]
async fn change_that_crashes_analysisd_reaches_no_other_host() {
    let (mut site, analysisd) = Site::start();
    analysisd.daemon().crashes = true;
    let (verdict, messages) = site.try_here(vec![write("rules/a.xml", "a")]).await;
    assert_eq!((verdict, site.read("rules/a.xml")), (INVALID, None));
    assert!(messages[0].contains("exited while"), "{messages:?}");
    drop(analysisd);
    let (verdict, messages) = site.try_here(vec![write("rules/a.xml", "a")]).await;
    assert_eq!((verdict, site.read("rules/a.xml")), (Verdict::Unable, None), "{messages:?}");
}

#[tokio::test]
async fn stopped_analysisd_gets_only_files_that_were_tried() {
    let (mut site, analysisd) = Site::start();
    drop(analysisd);
    site.accept(vec![write("rules/a.xml", "a ")]);
    assert_eq!((site.load().await, site.read("rules/a.xml")), (HostState::Stopped, Some("a ".into())));
    let (import, part) = (IdempotencyKey::of("a"), Shared::new(ImportPart::Ruleset(vec![write("rules/b.xml", BAD)])));
    site.apply(Change::StageImport(StageImport { import, number: 0, part }));
    site.apply(Change::CommitImport(CommitImport { import, parts: 1 }));
    assert_eq!((site.load().await, site.read("rules/b.xml")), (HostState::Stopped, None));
    let analysisd = Analysisd::start(site.home.path());
    assert_eq!((site.load().await, site.read("rules/b.xml")), (HostState::Refused, None));
    site.try_here(vec![write("rules/b.xml", "b ")]).await;
    assert_eq!((site.load().await, analysisd.daemon().rules.clone()), (HostState::Loaded, "a b local ".into()));
}

#[tokio::test]
async fn refused_revision_is_written_again_only_after_a_change() {
    let (mut site, analysisd) = Site::start();
    analysisd.daemon().refuses = Some("a ");
    site.accept(vec![write("rules/a.xml", "a ")]);
    for _ in 0..2 {
        assert_eq!((site.load().await, analysisd.daemon().reloads), (HostState::Refused, 1));
        site.restart("a");
    }
    drop(analysisd);
    assert_eq!((site.load().await, site.read("rules/a.xml")), (HostState::Refused, None), "it would not start");
    site.edit_locally("ossec.conf", "<ossec_config/>");
    let analysisd = Analysisd::start(site.home.path());
    assert_eq!((site.load().await, analysisd.daemon().rules.clone()), (HostState::Loaded, "a local ".into()));
}

#[tokio::test]
async fn file_and_folder_can_replace_each_other() {
    let (mut site, _analysisd) = Site::start();
    site.edit_locally("lists/a", "a:");
    let edits = vec![delete("lists/a"), write("lists/a/b", "b:"), write("rules/a.xml", BAD)];
    assert_eq!((site.try_here(edits).await.0, site.read("lists/a")), (INVALID, Some("a:".into())));
    site.try_here(vec![write("lists/b/c", "c:")]).await;
    assert_eq!(site.try_here(vec![delete("lists/b/c"), write("lists/b", "b:")]).await.0, Verdict::Accepted);
    assert_eq!(site.read("lists/b").unwrap(), "b:");
}
