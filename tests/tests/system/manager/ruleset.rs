//! Rules, decoders and lists on nodes beside substitutes for analysisd.

#[path = "../../../../crates/manager/src/ruleset/substitute.rs"]
mod substitute;

mod package_upgrade;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use muster_tests::{Cluster, PASSWORD, Settings, memory_bytes, until};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;

use crate::PROGRAM;
use crate::manager::import::expect_exit;
use substitute::{Analysisd, BAD, IGNORED, REFUSAL, WARNING, install};

const DEADLINE: Duration = Duration::from_secs(60);

/// Three nodes. The first two have a manager.
struct Site {
    cluster: Cluster,
    daemons: [Option<Analysisd>; 2],
    directory: TempDir,
}

impl Site {
    async fn start() -> Self {
        let cluster = Cluster::prepare(PROGRAM, Settings::new());
        let mut site = Self { cluster, daemons: [None, None], directory: tempfile::tempdir().expect("a directory") };
        for host in 0..2 {
            let home = site.home(host);
            install(&home);
            site.daemons[host] = Some(Analysisd::start(&home));
            site.cluster.configure(host, None, |settings| settings.with("manager.home", home.display().to_string()));
        }
        (0..3).for_each(|node| site.cluster.node_mut(node).start());
        site.cluster.ready().await;
        site.until_states(["loaded", "loaded"]).await;
        site
    }

    fn home(&self, host: usize) -> PathBuf {
        self.directory.path().join(host.to_string())
    }

    fn read(&self, host: usize, path: &str) -> Option<String> {
        fs::read_to_string(self.home(host).join("etc").join(path)).ok()
    }

    fn analysisd(&self, host: usize) -> &Analysisd {
        self.daemons[host].as_ref().expect("it runs")
    }

    fn rules(&self, host: usize) -> String {
        self.analysisd(host).daemon().rules.clone()
    }

    /// Uploads a rule through the node without a manager. Returns the status and the body of the response.
    async fn upload(&self, name: &str, content: &str) -> (u16, Value) {
        let path = format!("/rules/files/{name}");
        let response =
            self.cluster.api(2).put_text(&path, "application/octet-stream", content).await.expect("a response");
        (response.status, response.body)
    }

    async fn until_states(&self, expected: [&str; 2]) {
        until(&format!("the hosts are {expected:?}"), DEADLINE, async || {
            let status = self.cluster.api(2).get("/v1/ruleset").await.map_err(|error| format!("{error:?}"))?.body;
            let states: Vec<_> = status["hosts"].as_array().into_iter().flatten().map(|host| &host["state"]).collect();
            (json!(states) == json!(expected) && status["on_trial"].is_null()).then_some(()).ok_or(status.to_string())
        })
        .await;
    }

    async fn muster(&self, arguments: &[&str], directory: &Path) -> Output {
        let mut program = Command::new(PROGRAM);
        program.args(arguments).args(Some(directory).filter(|directory| !directory.as_os_str().is_empty()));
        program.arg("--api").arg(format!("https://{}", self.cluster.node(2).layout().api));
        program.arg("--ca").arg(self.cluster.server_certificate()).env("MUSTER_PASSWORD", PASSWORD);
        program.stdin(Stdio::null()).output().await.expect("the program starts")
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_valid_change_reaches_a_host_that_was_down() {
    let mut site = Site::start().await;
    let (first, second) = tokio::join!(site.upload("a.xml", "a "), site.upload("b.xml", "b "));
    assert_eq!((&first.1["error"], &second.1["error"]), (&json!(0), &json!(0)), "{first:?} {second:?}");
    let (_, ignored) = site.upload("c.xml", IGNORED).await;
    assert!(ignored["error"] == 1 && ignored.to_string().contains(WARNING), "{ignored}");
    site.until_states(["loaded", "loaded"]).await;
    assert_eq!([site.rules(0), site.rules(1)], ["a b local "; 2]);

    let (_, refused) = site.upload("c.xml", BAD).await;
    let error = &refused["data"]["failed_items"][0]["error"];
    assert!(error["code"] == 1113 && error["message"].as_str().is_some_and(|text| text.contains(REFUSAL)), "{refused}");
    assert_eq!((site.read(0, "rules/c.xml"), site.read(1, "rules/c.xml")), (None, None));

    site.cluster.node_mut(0).stop().await;
    site.until_states(["down", "loaded"]).await;
    let deleted = site.cluster.api(2).delete("/rules/files/b.xml").await.expect("a response").success();
    assert!(deleted["warnings"][0].as_str().is_some_and(|text| text.ends_with("its state is down")), "{deleted}");
    assert_eq!(site.upload("d.xml", "d ").await.1["error"], 0);
    let written = site.cluster.api(2).get("/rules/files/d.xml?raw=true").await.expect("a response");
    assert_eq!(written.bytes, b"d ");
    site.cluster.node_mut(0).start();
    site.until_states(["loaded", "loaded"]).await;
    assert_eq!([site.rules(0), site.rules(1)], ["a d local "; 2]);

    site.daemons[0] = None;
    assert_eq!(site.upload("e.xml", "e ").await.1["error"], 0, "the other host tries it");
    site.daemons[1] = None;
    let (status, problem) = site.upload("f.xml", "f ").await;
    assert!(
        status == 503 && problem["detail"].to_string().matches("wazuh-analysisd does not run").count() == 2,
        "{problem}"
    );
    site.daemons = [0, 1].map(|host| Some(Analysisd::start(&site.home(host))));
    site.until_states(["loaded", "loaded"]).await;
    assert_eq!([site.rules(0), site.rules(1)], ["a d e local "; 2]);
    site.cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn host_with_a_stray_file_passes_the_trial_on() {
    let site = Site::start().await;
    expect_exit(&site.muster(&["import", "--ruleset"], &site.home(0).join("etc")).await, 0);
    site.until_states(["loaded", "loaded"]).await;
    fs::write(site.home(0).join("etc/rules/parent.xml"), "parent ").expect("a file");
    site.analysisd(1).daemon().refuses = Some("child");
    let (_, refused) = site.upload("a.xml", "child ").await;
    assert!(refused["error"] == 1 && refused.to_string().contains(REFUSAL), "{refused}");
    assert_eq!(site.read(0, "rules/a.xml"), None);

    fs::write(site.home(1).join("etc/rules/parent.xml"), "parent ").expect("a file");
    let (_, accepted) = site.upload("b.xml", "b ").await;
    assert_eq!(accepted["error"], 0, "the last host tries the change despite its file: {accepted}");
}

#[tokio::test(flavor = "multi_thread")]
async fn second_host_reloads_only_after_the_first() {
    let site = Site::start().await;
    site.analysisd(0).daemon().is_held = true;
    let master = site.directory.path().join("master");
    install(&master);
    fs::write(master.join("etc/rules/new.xml"), "new ").expect("a file");
    let etc = master.join("etc");
    let order = async {
        until("the first host reloads", DEADLINE, async || {
            (site.analysisd(0).daemon().reloads == 1).then_some(()).ok_or(String::new())
        })
        .await;
        // Without its wait, the second host would reload within 50 ms.
        tokio::time::sleep(Duration::from_secs(2)).await;
        let reloads = site.analysisd(1).daemon().reloads;
        site.analysisd(0).daemon().is_held = false;
        reloads
    };
    let (imported, early_reloads) = tokio::join!(site.muster(&["import", "--ruleset"], &etc), order);
    expect_exit(&imported, 0);
    assert_eq!(early_reloads, 0);
    site.until_states(["loaded", "loaded"]).await;
    assert_eq!([site.rules(0), site.rules(1)], ["local new "; 2]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn leader_that_is_killed_in_a_trial_keeps_no_bad_file() {
    let mut site = Site::start().await;
    site.cluster.transfer_leadership(0).await;
    site.analysisd(0).daemon().is_held = true;
    let edit = muster_api::ruleset::FileEdit::new(
        muster_api::ruleset::EditAction::Replace,
        "rules/local.xml",
        Some(BAD.as_bytes()),
    );
    let started = site.cluster.api(2).post("/v1/ruleset/changes", json!({"edits": [edit]})).await.expect("a response");
    until("the first host reloads", DEADLINE, async || {
        (site.analysisd(0).daemon().reloads == 1).then_some(()).ok_or(String::new())
    })
    .await;
    site.cluster.node_mut(0).kill().await;
    assert_eq!(site.read(0, "rules/local.xml").as_deref(), Some(BAD));
    site.analysisd(0).daemon().is_held = false;

    site.until_states(["down", "loaded"]).await;
    let path = format!("/v1/ruleset/changes/{}", started.body["change"]);
    let result = site.cluster.api(2).get(&path).await.expect("a response").body;
    let cause = format!("etc/rules/local.xml: {REFUSAL}");
    assert_eq!((&result["state"], &result["messages"]), (&json!("refused"), &json!([cause])), "{result}");

    site.cluster.node_mut(1).kill().await;
    site.cluster.node_mut(2).kill().await;
    site.cluster.node_mut(0).start();
    until("the node restores the file without a majority", DEADLINE, async || {
        site.read(0, "rules/local.xml").filter(|text| text == "local ").ok_or(String::new())
    })
    .await;
    assert_eq!(site.read(1, "rules/local.xml").as_deref(), Some("local "));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn ruleset_is_imported_pulled_and_pushed() {
    let site = Site::start().await;
    fs::write(site.home(1).join("etc/rules/own.xml"), "own ").expect("a file");
    let master = site.directory.path().join("master");
    install(&master);
    fs::write(master.join("etc/client.keys"), format!("001 web any {}\n", "a".repeat(64))).expect("a file");
    let imported = expect_exit(&site.muster(&["import", "--manager"], &master).await, 0);
    assert!(imported.contains("1 registered") && imported.contains("lists: 2, 2 imported"), "{imported}");
    site.until_states(["loaded", "loaded"]).await;
    assert_eq!((site.read(1, "rules/own.xml"), site.analysisd(0).daemon().reloads), (Some("own ".to_owned()), 0));
    let status = expect_exit(&site.muster(&["ruleset", "status"], Path::new("")).await, 0);
    assert!(status.contains("Files: etc/rules/own.xml."), "{status}");
    let again = expect_exit(&site.muster(&["import", "--ruleset"], &master.join("etc")).await, 0);
    assert!(again.contains("0 imported, 2 unchanged"), "{again}");
    fs::write(master.join("etc/rules/bad.xml"), BAD).expect("a file");
    let refused = site.muster(&["import", "--ruleset"], &master.join("etc")).await;
    expect_exit(&refused, 65);
    assert!(String::from_utf8_lossy(&refused.stderr).contains(REFUSAL), "a later import has a trial: {refused:?}");

    let work = site.directory.path().join("work");
    assert_eq!(expect_exit(&site.muster(&["ruleset", "pull"], &work).await, 0), "files: 2 written, 0 unchanged\n");
    let large = "10.0.0.1:\n".repeat(500_000);
    fs::write(work.join("lists/keys"), &large).expect("a file");
    fs::rename(work.join("rules/local.xml"), work.join("rules/new #1.xml")).expect("a file");
    fs::write(work.join("rules/bad.xml"), BAD).expect("a file");
    let refused = site.muster(&["ruleset", "push"], &work).await;
    assert!(expect_exit(&refused, 65).contains("2 new, 1 changed, 0 unchanged, 1 only in the cluster"));
    assert!(String::from_utf8_lossy(&refused.stderr).contains(REFUSAL), "{refused:?}");
    fs::remove_file(work.join("rules/bad.xml")).expect("a file");
    assert!(
        expect_exit(&site.muster(&["ruleset", "push", "--delete", "--dry-run"], &work).await, 0)
            .contains("delete:  rules/local")
    );
    assert_eq!([0, 1].map(|host| site.read(host, "lists/keys")), [(); 2].map(|()| Some("local:\n".to_owned())));

    site.analysisd(1).daemon().refuses = Some("local");
    let pushed = expect_exit(&site.muster(&["ruleset", "push", "--delete"], &work).await, 0);
    assert!(pushed.contains("was accepted by") && pushed.contains("refused"), "{pushed}");
    assert!(site.read(0, "lists/keys.cdb") == Some(large) && site.read(0, "rules/local.xml").is_none());
    assert!(expect_exit(&site.muster(&["ruleset", "status"], Path::new("")).await, 0).contains(REFUSAL));
    until("the second host is a problem", DEADLINE, async || {
        let problems = site.cluster.api(2).get("/v1/problems").await.expect("a response").body.to_string();
        if problems.contains("has not loaded the current rules") { Ok(()) } else { Err(problems) }
    })
    .await;
    expect_exit(&site.muster(&["ruleset", "pull"], &master.join("etc")).await, 1);
    expect_exit(&site.muster(&["ruleset", "pull", "--overwrite"], &master.join("etc")).await, 0);
    assert!(master.join("etc/rules/new #1.xml").exists());

    fs::remove_file(work.join("lists/keys")).expect("a file");
    std::os::unix::fs::symlink("../../master/etc/client.keys", work.join("lists/keys")).expect("a link");
    let refused = site.muster(&["ruleset", "pull", "--overwrite"], &work).await;
    assert!(String::from_utf8_lossy(&refused.stderr).contains("leads out of"), "{refused:?}");
    assert!(fs::read_to_string(master.join("etc/client.keys")).expect("a file").starts_with("001 web"));
}

#[tokio::test(flavor = "multi_thread")]
async fn plan_with_a_refused_rule_changes_nothing() {
    let site = Site::start().await;
    site.cluster.at_newest_level().await;
    let directory = site.directory.path().join("config");
    expect_exit(&site.muster(&["config", "export"], &directory).await, 0);
    fs::create_dir_all(directory.join("ruleset/rules")).expect("a folder");
    fs::write(directory.join("roles.toml"), "[ops]\npolicies = []\n").expect("a file");
    fs::write(directory.join("ruleset/rules/a.xml"), BAD).expect("a file");
    let refused = site.muster(&["config", "apply", "--yes"], &directory).await;
    expect_exit(&refused, 65);
    assert!(String::from_utf8_lossy(&refused.stderr).contains(REFUSAL), "{refused:?}");
    let rest = expect_exit(&site.muster(&["config", "diff"], &directory).await, 2);
    assert!(rest.contains("create role ops") && site.read(0, "rules/a.xml").is_none(), "{rest}");

    fs::write(directory.join("ruleset/rules/a.xml"), "a\r\n").expect("a file");
    expect_exit(&site.muster(&["config", "apply", "--yes"], &directory).await, 0);
    expect_exit(&site.muster(&["config", "diff"], &directory).await, 0);
    site.until_states(["loaded", "loaded"]).await;
    assert_eq!([site.rules(0), site.rules(1)], ["a\nlocal "; 2]);
    site.cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn rule_file_of_small_elements_needs_little_memory() {
    let site = Site::start().await;
    let element = "<a b=\"\"/>";
    let file = element.repeat((1 << 20) / element.len());
    let pid = site.cluster.node(2).pid();
    let peak = || memory_bytes(pid, "VmHWM").unwrap();
    // This sets the peak to the present size.
    fs::write(format!("/proc/{pid}/clear_refs"), "5").unwrap();
    let before = peak();
    assert_eq!(site.upload("a.xml", &file).await.1["error"], 0);
    let uploaded = peak() - before;
    let parsed = site.cluster.api(2).get("/rules/files/a.xml").await.unwrap().success();
    assert_eq!(parsed["data"]["affected_items"][0]["a"].as_array().map(Vec::len), Some(file.len() / element.len()));
    let read = peak() - before;
    // A tree of values needs about 80 times the size of the file.
    assert!(read < 32 * file.len() as u64, "{uploaded} bytes after the upload, and {read} after the read");
}
