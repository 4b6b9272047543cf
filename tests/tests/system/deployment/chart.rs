//! The Helm chart in `deploy/helm/muster`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use muster_simulator::{AgentConfig, Enroller, Fleet};
use muster_tests::{PASSWORD, Pods, QUICK, enroll_with, until};

use crate::PROGRAM;
use crate::load::Writers;

const DEADLINE: Duration = Duration::from_secs(90);

const AGENTS: usize = 3;

/// Waits until all probes of a pod succeed, in the order of Kubernetes.
async fn until_up(pods: &Pods, number: usize) {
    for probe in ["startupProbe", "readinessProbe", "livenessProbe"] {
        until("the probe succeeds", DEADLINE, async || pods.probe(number, probe).await).await;
    }
}

async fn until_agents_connected(pods: &Pods) {
    until("all agents are connected", DEADLINE, async || {
        let response = pods.clients()[0].get("/agents?status=active&select=id&q=id!=000").await;
        let response = response.map_err(|error| format!("{error:?}"))?;
        let connected = response.body["data"]["affected_items"].as_array().map(Vec::len);
        if connected == Some(AGENTS) { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

/// Waits until each node has only two keys, its own and the server's.
async fn until_only_own_keys(pods: &Pods) {
    let expected = ["/etc/muster/peer.key", "/etc/muster/server.key"].map(Path::new);
    for number in 0..3 {
        until("the node has only its own keys", DEADLINE, async || {
            let keys = pods.readable_keys(number);
            let is_right = keys.keys().eq(expected) && keys.values().all(|key| *key != pods.authority_key());
            if is_right { Ok(()) } else { Err(format!("node {number} has other keys in {:?}", keys.keys())) }
        })
        .await;
    }
}

/// Waits until the log of each node has a line with all of these texts.
async fn until_logged(pods: &Pods, texts: &[&str]) {
    for number in 0..3 {
        until("the log has the line", DEADLINE, async || {
            let has_line = pods.log(number).lines().any(|line| texts.iter().all(|text| line.contains(text)));
            if has_line { Ok(()) } else { Err(format!("node {number} has not logged {texts:?}")) }
        })
        .await;
    }
}

/// Checks that new agents and clients get the addresses from the values, and not the names of the pods.
async fn assert_public_addresses(pods: &Pods) {
    let client = &pods.clients()[0];
    let added = client.get("/v1/agents/add-command?system=debian").await.expect("the node responds");
    let command = added.body["command"].as_str().unwrap_or_default();
    assert!(command.contains("-m 'agents.example.com' -p 8443") && !command.contains("muster-nodes"), "{added:?}");
    let cluster = client.get("/v1/cluster").await.expect("the node responds");
    assert_eq!(cluster.body["api_urls"][0], "https://api.example.com:55000", "{cluster:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check, needs docker and helm and root"]
async fn pods_pass_probes_and_accept_writes_during_restarts() {
    let mut pods = Pods::start(PROGRAM);
    for number in 0..3 {
        until_up(&pods, number).await;
    }
    until_only_own_keys(&pods).await;
    let enroller = Enroller::new(pods.addresses(1515)).with_password(Some(PASSWORD.to_owned()));
    let identities = enroll_with(&enroller, "agent", AGENTS).await;
    let names: Vec<String> = identities.iter().map(|identity| identity.name.to_string()).collect();
    let config = AgentConfig { timings: QUICK, ..AgentConfig::new(pods.addresses(1514)) };
    let _fleet = Fleet::launch(Arc::new(config), identities);
    until_agents_connected(&pods).await;
    assert_public_addresses(&pods).await;

    // Without a majority, clients must not use the pod, and a restart would not help it.
    [1, 2].into_iter().for_each(|number| pods.kill(number));
    until("the pod without a majority is not ready", DEADLINE, async || {
        let readiness = pods.probe(0, "readinessProbe").await;
        pods.probe(0, "livenessProbe").await.expect("Kubernetes must not restart the pod");
        if readiness.is_err() { Ok(()) } else { Err("the readiness probe succeeds".to_owned()) }
    })
    .await;
    [1, 2].into_iter().for_each(|number| pods.start_again(number));
    for number in 0..3 {
        until_up(&pods, number).await;
    }

    // A changed secret reaches the running nodes. The hook below still finds its configuration.
    pods.replace_certificates(PROGRAM);
    until_only_own_keys(&pods).await;
    for (number, client) in pods.clients().iter().enumerate() {
        until("the node has the new certificate and a backup", DEADLINE, async || {
            client.get("/agents?limit=1").await.map_err(|error| format!("{error:?}"))?;
            if pods.has_backup(number) { Ok(()) } else { Err("the volume has no backup".to_owned()) }
        })
        .await;
    }
    until_logged(&pods, &["certificate reloaded", "peers"]).await;

    // A restart by the API reads the changed files in the same container.
    let response = pods.clients()[0].put("/cluster/restart").await.expect("the node responds");
    assert_eq!(response.status, 202, "{response:?}");
    until_logged(&pods, &["restarting the process"]).await;
    for number in 0..3 {
        until_up(&pods, number).await;
    }

    // The hook waits until the agents of the killed pods, and later those of the restarted one, are connected again.
    let writers = Writers::start_with(pods.clients().iter().enumerate(), "while-pods-restart");
    for number in (0..3).rev() {
        pods.delete(number);
        let before = writers.acknowledged();
        until("the other pods accept writes", DEADLINE, async || {
            let now = writers.acknowledged();
            if now > before + 20 { Ok(()) } else { Err(format!("{now} acknowledged writes, {before} before")) }
        })
        .await;
        pods.create(number);
        until_up(&pods, number).await;
    }
    writers.stop().await.with_agents(names).check(&pods.clients()[0]).await;
    until_agents_connected(&pods).await;
}
