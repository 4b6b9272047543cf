//! What an operator can find out during an outage: `muster debug`, the problems and the log.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::{Output, Stdio};

use muster_tests::{Cluster, Nodes, PASSWORD, Settings, enroll, until};
use tokio::process::Command;

use super::DEADLINE;
use crate::PROGRAM;

const ENROLLMENT_PASSWORD: &str = "enrollment-secret-7731";
const WEBHOOK_TOKEN: &str = "webhook-secret-5520";

/// Runs a command as a user whose logins are in the folder of the cluster.
async fn muster(cluster: &Cluster, arguments: &[&str]) -> Output {
    let mut command = Command::new(PROGRAM);
    command.args(arguments).env("XDG_CONFIG_HOME", cluster.directory()).env("MUSTER_PASSWORD", PASSWORD);
    let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await.expect("the program starts");
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    output
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

/// Runs `muster debug` on the host of a node, and returns the files in the archive.
pub(super) async fn archive(cluster: &Cluster, node: usize) -> BTreeMap<String, String> {
    let folder = tempfile::tempdir().expect("a folder");
    let file = text(&folder.path().join("debug.tar.gz"));
    muster(cluster, &["debug", &file, "--config", &text(&cluster.node(node).layout().config())]).await;
    let listed = Command::new("tar").args(["-xzvf", &file]).current_dir(&folder).output().await.expect("tar starts");
    assert!(listed.status.success(), "{listed:?}");
    let read = |path: &str| {
        let name = path.split_once('/').expect("a top folder").1;
        (name.to_owned(), fs::read_to_string(folder.path().join(path)).expect("a text file"))
    };
    String::from_utf8_lossy(&listed.stdout).lines().map(read).collect()
}

async fn log_in(cluster: &Cluster, node: usize) {
    let api = cluster.node(node).layout().api.to_string();
    muster(cluster, &["login", &api, "--ca", &text(&cluster.server_certificate())]).await;
}

async fn until_logged(cluster: &Cluster, node: usize, words: &[&str]) {
    until(&format!("the log has {words:?}"), DEADLINE, async || {
        let log = cluster.node(node).log();
        if log.lines().any(|line| words.iter().all(|word| line.contains(word))) { Ok(()) } else { Err(log) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn survivor_explains_the_loss_of_two_nodes() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let first = cluster.kill_leader().await;
    let second = cluster.leader_among((0..3).filter(|node| *node != first)).await.0;
    let survivor = 3 - first - second;
    let [first_name, second_name, name] = [first, second, survivor].map(|node| cluster.node(node).layout().name());
    until_logged(&cluster, survivor, &["new leader", &second_name]).await;
    cluster.node_ready(survivor).await;
    log_in(&cluster, survivor).await;
    cluster.node_mut(second).kill().await;
    for words in [&["node is unavailable", &first_name][..], &["node is unavailable", &second_name], &["quorum lost"]] {
        until_logged(&cluster, survivor, words).await;
    }

    let config = text(&cluster.node(survivor).layout().config());
    for has_login in [true, false] {
        let local = if has_login { &[][..] } else { &["--config", config.as_str()] };
        for (command, expected) in
            [(&["problems"][..], "no_quorum"), (&["cluster", "logs", "--node", &name], "quorum lost")]
        {
            let output = muster(&cluster, &[command, local].concat()).await;
            assert!(String::from_utf8_lossy(&output.stdout).contains(expected), "{output:?}");
            assert!(String::from_utf8_lossy(&output.stderr).contains("local to one node"), "{output:?}");
        }
        // With a login, even the host of a dead node collects from the survivor.
        let files = archive(&cluster, if has_login { first } else { survivor }).await;
        let cause = files["summary.txt"].lines().find(|line| line.contains("no_quorum"));
        assert!(
            cause.is_some_and(|line| line.contains(&first_name) && line.contains(&second_name)),
            "{}",
            files["summary.txt"]
        );
        if has_login {
            fs::remove_dir_all(cluster.directory().join("muster")).unwrap();
        }
    }

    fs::remove_file(cluster.node(first).layout().dir.join("peer.key")).unwrap();
    let files = archive(&cluster, first).await;
    assert!(
        files["summary.txt"].contains("not running") && files["this-host/host.txt"].contains("peer.key"),
        "{files:?}"
    );

    cluster.node_mut(second).start();
    until_logged(&cluster, survivor, &["quorum restored"]).await;
    until_logged(&cluster, survivor, &["node is available again", &second_name]).await;
}

/// Sends a request with the administrator's password or with a token.
async fn send(cluster: &Cluster, node: usize, path: &str, token: Option<&str>) -> reqwest::Response {
    let client = reqwest::Client::builder().tls_danger_accept_invalid_certs(true).no_proxy().build().expect("a client");
    let request =
        client.get(format!("https://{}{path}", cluster.node(node).layout().api)).header("x-request-id", "ticket-42");
    let request =
        if let Some(token) = token { request.bearer_auth(token) } else { request.basic_auth("wazuh", Some(PASSWORD)) };
    request.send().await.expect("a response")
}

async fn token(cluster: &Cluster) -> String {
    until("a login", DEADLINE, async || {
        let response = send(cluster, 0, "/security/user/authenticate?raw=true", None).await;
        Ok(response.error_for_status().map_err(|error| error.to_string())?.text().await.expect("a token"))
    })
    .await
}

/// Returns settings with a manager whose API is down.
fn without_manager(settings: Settings, password_file: &Path, port: u16) -> Settings {
    let settings = settings.with("upstream.url", format!("https://127.0.0.1:{port}")).with("upstream.ca", "ca.pem");
    settings.with("upstream.user", "wazuh").with("upstream.password_file", text(password_file))
}

#[tokio::test(flavor = "multi_thread")]
async fn archive_has_failed_requests_but_no_secret() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let agents = enroll(&cluster, "web", 3).await;
    let (ports, password_file) = (muster_tests::Ports::take(), cluster.directory().join("upstream.password"));
    fs::write(&password_file, "upstream-secret-9014").unwrap();
    let webhook =
        format!("name = 'chat'\nformat = 'slack'\nurl = 'https://{}/hooks/{WEBHOOK_TOKEN}'", ports.address(1));
    for node in 0..3 {
        cluster.node_mut(node).kill().await;
        cluster.configure(node, None, |settings| {
            let settings = without_manager(settings, &password_file, ports.port(0));
            settings
                .with("enrollment.password", ENROLLMENT_PASSWORD)
                .with("notify.webhooks", vec![webhook.parse::<toml::Table>().unwrap()])
        });
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    let token = token(&cluster).await;

    let files = until("the follower and the leader log the request", DEADLINE, async || {
        let leader = cluster.leader().await.0;
        let follower = (leader + 1) % 3;
        let response = send(&cluster, follower, "/mitre/groups", Some(&token)).await;
        assert!(
            response.status().is_server_error() && response.headers()["x-request-id"] == "ticket-42",
            "{response:?}"
        );
        let files = archive(&cluster, 0).await;
        let has_id = |node: usize| {
            files.get(&format!("nodes/{0}-node-{0}/log.jsonl", node + 1)).is_some_and(|log| log.contains("ticket-42"))
        };
        let is_complete = files.keys().filter(|name| name.starts_with("nodes/")).count() == 3 * 6;
        if is_complete && has_id(follower) && has_id(leader) { Ok(files) } else { Err(files["summary.txt"].clone()) }
    })
    .await;

    let known =
        [PASSWORD, ENROLLMENT_PASSWORD, WEBHOOK_TOKEN, "upstream-secret-9014", &token, "$argon2", "PRIVATE KEY"];
    let mut secrets = Vec::from(known.map(str::to_owned));
    secrets.extend(agents.iter().map(|agent| agent.to_string().rsplit(' ').next().unwrap().to_owned()));
    for folder in cluster.layouts().map(|layout| layout.dir.as_path()).chain([cluster.directory()]) {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            let key = fs::read_to_string(path).ok().filter(|text| text.contains("PRIVATE KEY")).unwrap_or_default();
            secrets.extend(key.lines().filter(|line| line.len() == 64).map(str::to_owned));
        }
    }
    assert!(secrets.len() >= known.len() + 6, "the agents and the nodes have keys");
    for (name, content) in &files {
        assert_eq!(secrets.iter().find(|secret| content.contains(*secret)), None, "{name}");
    }
}
