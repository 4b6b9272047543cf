//! Notifications by webhook and mail, also while nodes fail.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_simulator::{AgentConfig, Fleet};
use muster_tests::{
    Cluster, MailReceiver, NodeLayout, QUICK, Settings, Tinyproxy, WebhookReceiver, WebhookRequest, enroll, until,
};
use ring::hmac;
use tokio::time::timeout;
use toml::{Table, Value, toml};

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);
const UNHEALTHY: &str = " is unhealthy";
const SECRET: &str = "secret of the receiver";

fn webhook(name: &str, receiver: &WebhookReceiver) -> Table {
    let mut webhook = Table::new();
    for (key, value) in [
        ("name", name.to_owned()),
        ("url", receiver.url()),
        ("secret_file", receiver.secret_file(SECRET).display().to_string()),
        ("ca", receiver.certificate().display().to_string()),
    ] {
        webhook.insert(key.to_owned(), value.into());
    }
    webhook
}

/// Returns settings with short delays, and with this webhook. A busy machine must not delay a node for so long that it
/// counts as lost.
fn settings(receiver: &WebhookReceiver) -> Settings {
    Settings::new()
        .with("node.session_lease", "6s")
        .with("notify.node_lost_after", "1s")
        .with("notify.disk_space", "0B")
        .with("events.allow_no_receiver", true)
        .with("notify.webhooks", Value::Array(vec![Value::Table(webhook("operations", receiver))]))
}

fn mail(receiver: &MailReceiver) -> Table {
    let mut mail = toml! {
        user = "muster"
        from = "muster@example.com"
        to = ["unknown@example.com", "later@example.com", "operations@example.com"]
        kinds = ["lost_node"]
    };
    for (key, value) in [
        ("server", receiver.address()),
        ("password_file", receiver.password_file("secret").display().to_string()),
        ("ca", receiver.certificate().display().to_string()),
    ] {
        mail.insert(key.to_owned(), value.into());
    }
    mail
}

/// Checks the signature as `docs/reference/notifications.md` describes it.
fn assert_signed(request: &WebhookRequest) {
    let header = &request.headers["muster-signature"];
    let (time, signature) = header.strip_prefix("t=").and_then(|rest| rest.split_once(",v1=")).expect("both parts");
    let bytes = |hex: &str| -> Vec<u8> {
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex digits")).collect()
    };
    let signed = [time.as_bytes(), b".", &request.body].concat();
    let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
    hmac::verify(&key, &signed, &bytes(signature)).unwrap_or_else(|_| panic!("wrong signature {header}"));
}

/// Returns the messages about single nodes. At the start, there may be one about the whole cluster. A busy machine causes
/// warnings about the health of a node, which [`assert_no_false_warning`] checks.
fn about_nodes(receiver: &WebhookReceiver) -> Vec<WebhookRequest> {
    let is_about_node = |title: &str| title.starts_with("node-") && !title.ends_with(UNHEALTHY);
    receiver.requests().into_iter().filter(|request| is_about_node(&request.text("title"))).collect()
}

/// Checks that no node was reported as unhealthy, unless that node was overloaded.
fn assert_no_false_warning(cluster: &Cluster, receiver: &WebhookReceiver) {
    for node in (0..3).map(|number| cluster.node(number)) {
        let title = node.layout().name() + UNHEALTHY;
        let warning = receiver.requests().into_iter().find(|request| request.text("title") == title);
        assert!(warning.is_none() || node.log().contains("is overloaded"), "{warning:?}");
    }
}

/// Returns the titles of the accepted messages about nodes, in the order of their arrival.
fn accepted(receiver: &WebhookReceiver) -> Vec<String> {
    let requests = about_nodes(receiver).into_iter();
    requests.filter(|request| request.status == 200).map(|request| request.text("title")).collect()
}

async fn until_accepted(receiver: &WebhookReceiver, titles: &[&str]) {
    until("all notifications have arrived", DEADLINE, async || {
        let found = accepted(receiver);
        if titles.iter().all(|title| found.iter().any(|found| found == title)) {
            Ok(())
        } else {
            Err(format!("{found:?}"))
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn lost_node_causes_one_signed_message_per_receiver() {
    let (receiver, mails) = (WebhookReceiver::start().await, MailReceiver::start().await);
    let settings = settings(&receiver).with("notify.mail", Value::Table(mail(&mails)));
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    cluster.at_newest_level().await;
    let lost = (cluster.leader().await.0 + 1) % 3;
    // These agents know no other node.
    let identities = enroll(&cluster, "agent", 20).await;
    let servers = vec![cluster.node(lost).layout().channel.to_string()];
    let fleet = Fleet::launch(Arc::new(AgentConfig { timings: QUICK, ..AgentConfig::new(servers) }), identities);
    timeout(DEADLINE, fleet.all_online()).await.expect("all agents are connected");
    // The log contains their sessions a moment later.
    until("all agents are active", DEADLINE, async || {
        let response = cluster.any().get("/agents/summary/status").await.map_err(|error| format!("{error:?}"))?;
        let active = &response.body["data"]["connection"]["active"];
        if active == 20 { Ok(()) } else { Err(active.to_string()) }
    })
    .await;

    cluster.node_mut(lost).kill().await;
    let name = cluster.node(lost).layout().name();
    let titles = [format!("{name} is unreachable"), format!("{name} is back")];
    until_accepted(&receiver, &[&titles[0]]).await;
    let request = about_nodes(&receiver).remove(0);
    assert_signed(&request);
    assert!(request.text("detail").contains("have not connected to another node yet: 20."), "{request:?}");
    let mail = until("the mail has arrived", DEADLINE, async || mails.mails().pop().ok_or("no mail".to_owned())).await;
    let (head, body) = mail.split_once("\r\n\r\n").expect("a mail has a head and a body");
    assert!(head.contains(&format!("Subject: [tests] {}\r\n", titles[0])), "{mail}");
    let body = STANDARD.decode(body.trim_end_matches(".\r\n").replace("\r\n", "")).expect("the body is base64");
    assert!(String::from_utf8_lossy(&body).contains(&titles[0]), "{mail}");

    // The next message proves that there was no other one.
    cluster.node_mut(lost).start();
    until_accepted(&receiver, &[&titles[1]]).await;
    assert_eq!(accepted(&receiver), titles);
    assert_no_false_warning(&cluster, &receiver);
    // Mail is for lost nodes only. The server refused one recipient for now.
    let expected = [["operations@example.com"], ["later@example.com"]];
    until("each recipient has the mail once", DEADLINE, async || {
        let recipients = mails.recipients();
        if recipients == expected { Ok(()) } else { Err(format!("{recipients:?}")) }
    })
    .await;
    until("the log contains the result", DEADLINE, async || {
        let listed = cluster.any().get("/v1/notifications").await.map_err(|error| format!("{error:?}"))?.body;
        let newest = &listed["notifications"][0];
        let is_sent = newest["title"] == titles[1].as_str() && newest["receivers"][0]["state"] == "sent";
        if is_sent { Ok(()) } else { Err(listed.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn leader_without_receivers_silences_nothing() {
    let receiver = WebhookReceiver::start().await;
    let mut cluster = Cluster::prepare(PROGRAM, settings(&receiver));
    cluster.configure(2, None, |settings| settings.with("notify.webhooks", Value::Array(Vec::new())));
    (0..3).for_each(|node| cluster.node_mut(node).start());
    cluster.ready().await;
    cluster.at_newest_level().await;
    cluster.transfer_leadership(2).await;
    cluster.node_mut(0).kill().await;
    until_accepted(&receiver, &["node-1 is unreachable"]).await;
    assert_eq!(cluster.leader_among([1, 2]).await.0, 2, "otherwise the run proves nothing");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn notifications_survive_receiver_and_leader_failures() {
    let receiver = WebhookReceiver::start().await;
    let mut cluster = Cluster::start(PROGRAM, settings(&receiver)).await;
    cluster.at_newest_level().await;
    receiver.respond_with(503);
    let (leader, _) = cluster.leader().await;
    let follower = (leader + 1) % 3;
    cluster.node_mut(follower).kill().await;
    until("the receiver is reported as failed", DEADLINE, async || {
        let listed = cluster.api(leader).get("/v1/notifications").await.map_err(|error| format!("{error:?}"))?.body;
        let is_known = listed["failures"][0]["error"].as_str().is_some_and(|error| error.contains("status 503"));
        if is_known && !about_nodes(&receiver).is_empty() { Ok(()) } else { Err(listed.to_string()) }
    })
    .await;
    cluster.node_mut(follower).start();
    cluster.node_ready(follower).await;

    cluster.kill_as_leader(leader).await;
    receiver.respond_with(200);
    let name = |node: usize| cluster.node(node).layout().name();
    let mut titles = [
        format!("{} is unreachable", name(follower)),
        format!("{} is back", name(follower)),
        format!("{} is unreachable", name(leader)),
        format!("{} is back", name(leader)),
    ];
    until_accepted(&receiver, &[&titles[0], &titles[1], &titles[2]]).await;
    cluster.node_mut(leader).start();
    until_accepted(&receiver, &[&titles[3]]).await;
    let mut ids: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for request in about_nodes(&receiver) {
        assert_eq!(request.headers["idempotency-key"], request.text("id"));
        ids.entry(request.text("title")).or_default().insert(request.text("id"));
    }
    assert!(ids.len() == titles.len() && ids.values().all(|ids| ids.len() == 1), "{ids:?}");
    // The receiver accepted none of them from the killed leader, so the next one repeats none. The last message proves
    // that there was no other one.
    let mut once = accepted(&receiver);
    once.sort_unstable();
    titles.sort_unstable();
    assert_eq!(once, titles);
    assert_no_false_warning(&cluster, &receiver);
}

#[tokio::test(flavor = "multi_thread")]
async fn low_disk_space_and_expiring_certificates_are_reported() {
    let receiver = WebhookReceiver::start().await;
    // No disk has that much free space, and the certificates of the nodes are valid for ten years.
    let settings = settings(&receiver)
        .with("notify.disk_space", "1000000000GiB")
        .with("notify.certificate_expiry", "4000d")
        .with("notify.agents_wait", "1s");
    let cluster = Cluster::start(PROGRAM, settings).await;
    for kind in ["low_disk_space", "expiring_certificate"] {
        until("the messages name each node", DEADLINE, async || {
            let requests = receiver.requests().into_iter().filter(|request| request.text("kind") == kind);
            let bodies: String = requests.map(|request| String::from_utf8_lossy(&request.body).into_owned()).collect();
            // The examples have the form `node-1: 900 MiB free`.
            let mut names = cluster.layouts().map(NodeLayout::name);
            if names.all(|name| bodies.contains(&format!("\"{name}: "))) { Ok(()) } else { Err(bodies) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn events_without_a_receiver_are_reported_until_allowed() {
    const KIND: &str = "events_without_receiver";
    let receiver = WebhookReceiver::start().await;
    let webhooks = vec![webhook("operations", &receiver)];
    let settings = Settings::new().single().with("notify.agents_wait", "1s").with("notify.webhooks", webhooks);
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    let message = until("the message has arrived", DEADLINE, async || {
        receiver.requests().into_iter().find(|request| request.text("kind") == KIND).ok_or("no message".to_owned())
    })
    .await;
    assert_eq!(message.text("severity"), "critical");
    let problems = cluster.api(0).get("/v1/problems").await.expect("the node responds").success();
    assert_eq!(problems["problems"][0]["kind"], KIND);
    assert_eq!(problems["problems"][0]["advice"]["steps"][1]["command"], "allow_no_receiver = true");
    let has_count = async |cluster: &Cluster, count: u8| {
        let metrics = cluster.api(0).probe("/metrics").await.map_err(|error| format!("{error:?}"))?;
        let line = format!("muster_problems{{kind=\"{KIND}\",severity=\"critical\"}} {count}\n");
        if String::from_utf8_lossy(&metrics.bytes).contains(&line) { Ok(()) } else { Err(line) }
    };
    assert_eq!(has_count(&cluster, 1).await, Ok(()));

    cluster.node_mut(0).kill().await;
    cluster.configure(0, None, |settings| settings.with("events.allow_no_receiver", true));
    cluster.node_mut(0).start();
    cluster.ready().await;
    until("the problem has ended", DEADLINE, async || has_count(&cluster, 0).await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs tinyproxy"]
async fn webhook_uses_its_proxy_and_waits_for_retry_after() {
    const PASSWORD: &str = "password-of-the-proxy";
    const RETRY_AFTER: u64 = 4;
    let proxy = Tinyproxy::start("muster", PASSWORD).await;
    let (proxied, denied) = (WebhookReceiver::start().await, WebhookReceiver::start().await);
    let (waiting, direct) = (WebhookReceiver::start().await, WebhookReceiver::start().await);
    proxied.limit_next_request(RETRY_AFTER);
    waiting.limit_next_request(600);
    let through_proxy = |mut webhook: Table, user: &str| {
        webhook.insert("proxy".to_owned(), proxy.url().into());
        webhook.insert("proxy_user".to_owned(), user.into());
        webhook.insert("proxy_password_file".to_owned(), proxy.password_file().display().to_string().into());
        webhook
    };
    let webhooks = vec![
        webhook("waiting", &waiting),
        through_proxy(webhook("proxied", &proxied), "muster"),
        through_proxy(webhook("denied", &denied), "unknown"),
        webhook("direct", &direct),
    ];
    // These limits cause two notifications.
    let settings = Settings::new()
        .single()
        .with("events.allow_no_receiver", true)
        .with("notify.disk_space", "1000000000GiB")
        .with("notify.certificate_expiry", "4000d")
        .with("notify.agents_wait", "1s")
        .with("notify.webhooks", webhooks);
    let cluster = Cluster::start(PROGRAM, settings).await;
    for receiver in [&direct, &proxied] {
        until("the receiver has accepted both notifications", DEADLINE, async || {
            let accepted = receiver.requests().into_iter().filter(|request| request.status == 200);
            let kinds: BTreeSet<_> = accepted.map(|request| request.text("kind")).collect();
            let has_both = kinds.contains("low_disk_space") && kinds.contains("expiring_certificate");
            if has_both { Ok(()) } else { Err(format!("{kinds:?}")) }
        })
        .await;
    }

    let requests = proxied.requests();
    assert_eq!((requests[0].status, requests[0].text("id")), (429, requests[1].text("id")));
    assert!(requests[1].at - requests[0].at >= Duration::from_secs(RETRY_AFTER), "{requests:?}");
    assert!(requests.iter().all(|request| !request.headers.contains_key("proxy-authorization")), "{requests:?}");
    assert_signed(&requests[1]);
    assert!(proxy.tunnels_to(&proxied.url()) >= requests.len());
    assert_eq!(proxy.tunnels_to(&direct.url()), 0);
    assert_eq!(waiting.requests().len(), 1, "no other notification is sent in the meantime");

    let refusal = format!("through the proxy {}", proxy.url());
    let log = until("the node reports the refusal of the proxy", DEADLINE, async || {
        let log = cluster.node(0).log();
        if log.contains(&refusal) { Ok(log) } else { Err(log) }
    })
    .await;
    assert!(denied.requests().is_empty(), "the node does not connect without the proxy");
    for secret in [PASSWORD.to_owned(), STANDARD.encode(format!("unknown:{PASSWORD}"))] {
        assert!(!log.contains(&secret), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn node_without_a_quorum_sends_the_message_itself() {
    let receiver = WebhookReceiver::start().await;
    let mut cluster = Cluster::start(PROGRAM, settings(&receiver)).await;
    cluster.at_newest_level().await;
    for node in [1, 2] {
        cluster.node_mut(node).kill().await;
    }
    let request = until("the message has arrived", DEADLINE, async || {
        let mut requests = receiver.requests().into_iter();
        requests.find(|request| request.text("kind") == "no_quorum").ok_or("no message".to_owned())
    })
    .await;
    assert_signed(&request);
    assert_eq!(request.text("title"), format!("No quorum on {}", cluster.node(0).layout().name()));
    assert_eq!(request.text("severity"), "critical");
}
