//! `muster config` with real processes, and the example in `deploy/config`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use muster_simulator::{Agent, REJECT_MARK};
use muster_tests::{Cluster, PASSWORD, PseudoTerminal, QUICK, Settings, enroll, fleet_config};

use crate::PROGRAM;
use crate::agents::group_files::all_synced;

/// A file that is not a text, although it begins like UTF-16 and has CRLF.
const BINARY: &[u8] = b"\xff\xfe\x01\x80\r\n\x7f";

async fn start() -> Cluster {
    let cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    cluster.at_newest_level().await;
    cluster
}

fn command(cluster: &Cluster, line: &str) -> Command {
    let mut command = Command::new(PROGRAM);
    command.args(line.split(' ')).arg("--api").arg(format!("https://{}", cluster.node(0).layout().api));
    command.arg("--ca").arg(cluster.server_certificate()).env("MUSTER_PASSWORD", PASSWORD);
    command
}

/// Runs a command without a terminal, checks its exit code, and returns both outputs.
async fn run(cluster: &Cluster, line: &str, code: i32) -> String {
    let mut command = tokio::process::Command::from(command(cluster, line));
    let output = command.stdin(Stdio::null()).output().await.expect("the program starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{line}: {text}");
    text
}

/// Returns all files below a directory.
fn files(root: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let (mut unread, mut files) = (vec![root.to_owned()], BTreeMap::new());
    while let Some(path) = unread.pop() {
        if path.is_dir() {
            unread.extend(fs::read_dir(&path).expect("a folder").map(|entry| entry.expect("an entry").path()));
        } else {
            files.insert(path.strip_prefix(root).expect("it is below").to_owned(), fs::read(&path).expect("a file"));
        }
    }
    files
}

#[tokio::test(flavor = "multi_thread")]
async fn export_of_the_example_rebuilds_an_empty_cluster() {
    let (first, second) = tokio::join!(start(), start());
    let directory = tempfile::tempdir().expect("a directory");
    let (root, example) = (directory.path().display(), concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/config"));

    // The commands of the CI job.
    let shown = run(&first, &format!("config diff {example} --prune --save-plan {root}/plan"), 2).await;
    assert!(shown.contains("+rule = \"os.platform=windows;name=dc-*\"") && !shown.contains("unknown"), "{shown}");
    let apply = format!("config apply {example} --prune --plan-file {root}/plan --message first");
    run(&first, &apply, 0).await;
    let audit = first.api(0).get("/v1/audit?action=apply_config").await.expect("a response").body.to_string();
    assert!(audit.contains("+group:domain-controllers"), "{audit}");
    assert!(run(&first, &apply, 0).await.contains("no changes"));
    run(&first, &format!("config diff {example} --prune"), 0).await;

    // Files that a careless copy would alter.
    run(&first, "groups create .hidden", 0).await;
    for (path, content) in [("a.bin", BINARY), (&"long/".repeat(30)[..149], b"a\r\nb"), ("empty", b"")] {
        fs::write(directory.path().join("upload"), content).expect("a file");
        run(&first, &format!("groups put-file .hidden {path} {root}/upload"), 0).await;
    }
    run(&first, &format!("config export {root}/first"), 0).await;
    let exported = files(&directory.path().join("first"));
    assert_eq!(exported[Path::new("groups/%2Ehidden/a.bin")], BINARY);

    assert!(run(&second, &format!("config apply {root}/first"), 64).await.contains("set --yes"));
    for (answer, code) in [("n\n", 1), ("y\n", 0)] {
        let mut terminal = PseudoTerminal::start(120, &command(&second, &format!("config apply {root}/first")));
        terminal.shows("0 to delete)? [y/N] ").await;
        terminal.type_keys(answer);
        let (ended, output) = terminal.ended().await;
        assert_eq!(ended, Some(code), "{output}");
    }
    run(&second, &format!("config export {root}/second"), 0).await;
    assert_eq!(files(&directory.path().join("second")), exported);
    assert!(run(&second, &format!("config apply {root}/first --prune"), 0).await.contains("no changes"));

    // A later export follows the cluster, and a mistake is no drift.
    run(&second, "groups remove .hidden --yes", 0).await;
    run(&second, &format!("config diff {root}/second"), 2).await;
    run(&second, &format!("config export {root}/second"), 0).await;
    assert!(!directory.path().join("second/groups/%2Ehidden").exists());
    fs::write(directory.path().join("second/roles.toml"), "[ops]\npolices = []\n").expect("a file");
    let wrong = run(&second, &format!("config diff {root}/second"), 65).await;
    assert!(wrong.contains("/second/roles.toml:2: unknown key polices (did you mean policies?)"), "{wrong}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn apply_fails_if_its_rollout_is_rolled_back() {
    let cluster = Cluster::start(PROGRAM, Settings::new().single().with_group_files()).await;
    cluster.at_newest_level().await;
    let identity = enroll(&cluster, "web", 1).await.remove(0);
    let _agent = Agent::start(fleet_config(&cluster, QUICK), identity, 0, None);
    all_synced(&cluster).await;
    let directory = tempfile::tempdir().expect("a directory");
    let root = directory.path().display();
    run(&cluster, &format!("config export {root} --only groups"), 0).await;
    let conf = directory.path().join("groups/default/agent.conf");
    fs::write(directory.path().join("groups.toml"), "[default]\nrequires_staging = true\nsoak = '0s'\n")
        .expect("a file");
    fs::write(&conf, format!("<agent_config>\n{REJECT_MARK}\n</agent_config>\n")).expect("a file");
    let failed = run(&cluster, &format!("config apply {root} --yes"), 65).await;
    assert!(failed.contains("the plan is applied, but the rollout of default did not succeed"), "{failed}");
    let drift = run(&cluster, &format!("config diff {root}"), 2).await;
    assert!(drift.contains("default/agent.conf (goes out as a rollout)") && drift.contains("1 to update"), "{drift}");

    fs::write(&conf, "<agent_config>\n</agent_config>\n").expect("a file");
    run(&cluster, &format!("config apply {root} --yes"), 0).await;
    run(&cluster, &format!("config diff {root}"), 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn diff_prints_secrets_only_on_request() {
    let cluster = start().await;
    let body = serde_json::json!({"files": [{"path": "login", "text": "token=hunter2"}]});
    cluster.api(0).post("/v1/groups/default/versions", body).await.expect("a response").success();
    assert!(run(&cluster, "groups diff default 2", 0).await.contains("token=*****"));
    assert!(run(&cluster, "groups diff default 2 --with-secrets", 0).await.contains("token=hunter2"));
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_secret_is_unreadable_after_a_purge() {
    let cluster = start().await;
    for text in ["hunter2", "nothing"] {
        let body = serde_json::json!({"files": [{"path": "login", "text": text}]});
        cluster.api(0).post("/v1/groups/default/versions", body).await.expect("a response").success();
    }
    assert!(run(&cluster, "groups purge-history default", 64).await.contains("set --yes"));
    assert!(run(&cluster, "groups diff default 3", 0).await.contains("hunter2"));
    run(&cluster, "groups purge-history default --yes", 0).await;
    assert!(!run(&cluster, "groups diff default 3", 0).await.contains("hunter2"));
    let get = async |path| cluster.api(0).get(path).await.expect("a response");
    assert_eq!(get("/v1/groups/default/versions/2/files/login").await.status, 404);
    let audit = get("/v1/audit?action=purge_group_history").await.success().to_string();
    assert!(audit.contains(r#""target":"default""#), "{audit}");
}

#[tokio::test(flavor = "multi_thread")]
async fn export_has_secrets_in_full_or_not_at_all() {
    let cluster = start().await;
    let body = serde_json::json!({"files": [
        {"path": "fluent.xml", "text": "<shared_key>hunter2</shared_key>"},
        {"path": "login.json", "text": r#"{"password": "hunter2"}"#},
    ]});
    cluster.api(0).post("/v1/groups/default/versions", body).await.expect("a response").success();
    for (option, expected) in [("", 0), (" --with-secrets", 2)] {
        let directory = tempfile::tempdir().expect("a directory");
        run(&cluster, &format!("config export {}{option}", directory.path().display()), 0).await;
        let exported = files(directory.path()).into_values();
        assert_eq!(exported.filter(|content| String::from_utf8_lossy(content).contains("hunter2")).count(), expected);
    }

    let reader = serde_json::json!({"username": "reader", "password": PASSWORD});
    for (path, body) in [("/security/users", reader), ("/security/users/100/roles?role_ids=2", serde_json::json!({}))] {
        cluster.api(0).post(path, body).await.expect("a response").success();
    }
    let directory = tempfile::tempdir().expect("a directory");
    let root = directory.path().display();
    run(&cluster, &format!("config export {root}/old --only groups --with-secrets"), 0).await;
    let before = files(directory.path());
    for line in [
        format!("config export {root}/old --with-secrets"),
        format!("config export {root}/new --only groups --with-secrets"),
        format!("export --groups {root}/new"),
    ] {
        let error = run(&cluster, &format!("{line} --user reader"), 1).await;
        assert!(error.contains("credentials in default/fluent.xml, default/login.json"), "{line}: {error}");
        assert_eq!(files(directory.path()), before, "{line}");
    }
    let shown = run(&cluster, "groups show default login.json --user reader", 0).await;
    assert!(shown.contains("warning: login.json has *****") && !shown.contains("hunter2"), "{shown}");
    // The first export excludes the files with secrets, so the second one does not need them.
    for option in ["", " --with-secrets"] {
        run(&cluster, &format!("config export {root}/plain --only groups --user reader{option}"), 0).await;
    }
}
