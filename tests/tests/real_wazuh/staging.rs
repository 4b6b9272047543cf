//! Staged versions of group files, with real agents and three nodes. They need no manager.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use muster_tests::{Api, Cluster, Delivery, Settings, TestNetwork, until};
use serde_json::{Value, json};

use crate::agent::Agent;
use crate::manager::ENROLLMENT_PASSWORD;
use crate::{inputs, report, wait};

const NODES: usize = 3;
const AGENTS: usize = 3;

const DEADLINE: Duration = Duration::from_secs(180);

const OLD: &str = "<agent_config>\n  <labels><label key=\"version\">old</label></labels>\n</agent_config>\n";
pub(crate) const GOOD: &str =
    "<agent_config>\n  <labels><label key=\"version\">good</label></labels>\n</agent_config>\n";

/// It passes the check of muster, but PCRE2 does not know this script.
const BAD: &str = "<agent_config>
  <localfile>
    <log_format>syslog</log_format>
    <location>/var/log/none.log</location>
    <ignore>\\p{Klingon}</ignore>
  </localfile>
</agent_config>
";

/// Parts of lines in `ossec.log`. With `agent.debug=2`, an agent logs each message that it receives.
const PUSH: &str = "Received message: '#!-up file ";
const RELOADED: &str = "Reload agentd";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wazuh: make real-wazuh"]
async fn staged_file_that_agents_reject_stops_at_the_canary() -> Result<()> {
    let network = TestNetwork::create(u8::try_from(NODES + AGENTS)?);
    // Only the networks of this test reach these ports.
    let settings = Settings::new().with_group_files().on(&network);
    let settings = settings.with("channel.listen", "0.0.0.0:1514").with("enrollment.listen", "0.0.0.0:1515");
    let settings = settings.with("enrollment.password", ENROLLMENT_PASSWORD);
    let mut cluster = Cluster::prepare(env!("CARGO_BIN_EXE_muster-under-test"), settings);
    for number in 0..NODES {
        cluster.node_mut(number).install(inputs::program());
        cluster.node_mut(number).start();
    }
    cluster.ready().await;
    cluster.at_newest_level().await;
    let files = json!([{ "path": "agent.conf", "text": OLD }, { "path": "hosts", "text": "a\n" }]);
    configure(cluster.any(), json!({ "files": files })).await;

    let mut root = tempfile::Builder::new();
    let mut root = root.prefix("real-wazuh-").permissions(Permissions::from_mode(0o755)).tempdir()?;
    root.disable_cleanup(true);
    println!("after a failure, the files of the agents stay in {}", root.path().display());
    let agents = wait::for_all(enroll(root.path(), &network)?, |agent| agent.start().map(|()| agent))?;
    until_loaded(&agents, OLD, 1)?;
    all_synced(cluster.any()).await;

    rejected_version_is_rolled_back(cluster.any(), &agents).await?;
    version_that_cannot_be_unpacked_is_rolled_back(cluster.any(), &agents).await?;
    accepted_version_finishes(cluster.any(), &agents).await?;
    drop(agents);
    root.disable_cleanup(false);
    Ok(())
}

async fn rejected_version_is_rolled_back(api: &Api, agents: &[Agent]) -> Result<()> {
    let began = Instant::now();
    let (status, deliveries) = stage(api, json!([{ "path": "agent.conf", "text": BAD }])).await?;
    let stages: Vec<&str> = deliveries.iter().map(|delivery| delivery.stage.as_str()).collect();
    ensure!(status["outcome"] == "rolled_back", "{status}");
    ensure!(stages == ["failed", "cancelled", "cancelled"], "{deliveries:?}");
    wait::until("the old file on the canary", || has(&agents[0], OLD))?;
    report::note(&format!("a rejected file is rolled back, also on the canary, after {:.1?}", began.elapsed()));
    until_loaded(&agents[..1], OLD, 2)?;
    all_synced(api).await;
    for (agent, expected) in agents.iter().zip([(3, true), (1, false), (1, false)]) {
        let found = (lines(agent, PUSH), lines(agent, "/var/log/none.log") > 0);
        ensure!(found == expected, "pushes to {}, and whether it has seen the file: {found:?}", agent.name);
    }
    Ok(())
}

/// An agent cannot replace a file by a folder. It still writes the other files, and reports its previous checksum.
async fn version_that_cannot_be_unpacked_is_rolled_back(api: &Api, agents: &[Agent]) -> Result<()> {
    let files = json!([
        { "path": "agent.conf", "text": GOOD },
        { "path": "hosts", "remove": true },
        { "path": "hosts/web", "text": "a\n" },
    ]);
    let (status, deliveries) = stage(api, files).await?;
    ensure!(status["outcome"] == "rolled_back" && deliveries[0].stage == "failed", "{status} {deliveries:?}");
    until_loaded(&agents[..1], OLD, 3)
}

async fn accepted_version_finishes(api: &Api, agents: &[Agent]) -> Result<()> {
    let began = Instant::now();
    let (status, deliveries) = stage(api, json!([{ "path": "agent.conf", "text": GOOD }])).await?;
    ensure!(status["stages"]["confirmed"] == AGENTS, "{status} {deliveries:?}");
    report::note(&format!("a good file is confirmed by {AGENTS} agents after {:.1?}", began.elapsed()));
    until_loaded(&agents[..1], GOOD, 4)?;
    until_loaded(&agents[1..], GOOD, 2)?;
    all_synced(api).await;
    let pushes: Vec<usize> = agents.iter().map(|agent| lines(agent, PUSH)).collect();
    ensure!(pushes == [6, 2, 2], "pushes: {pushes:?}");
    Ok(())
}

/// Returns agents in the order of their ids, each with another first node. They reload for new files, as by default.
fn enroll(root: &Path, network: &TestNetwork) -> Result<Vec<Agent>> {
    let (nodes, hosts) = network.hosts().split_at(NODES);
    let mut servers: Vec<_> = nodes.iter().map(|node| node.address).collect();
    let mut agents = Vec::new();
    for (number, host) in (1..).zip(hosts) {
        let agent = Agent::enroll(root, &format!("agent-{number}"), *host, &servers, "default")?;
        agent.reload_for_new_files()?;
        agents.push(agent);
        servers.rotate_left(1);
    }
    Ok(agents)
}

/// Creates a version of the default group, and returns the response.
async fn configure(api: &Api, body: Value) -> Value {
    api.post("/v1/groups/default/versions", body).await.expect("the node responds").success()
}

/// Stages changes of files, and returns the command and the deliveries after the end. The soak covers a reload.
pub(crate) async fn stage(api: &Api, files: Value) -> Result<(Value, Vec<Delivery>)> {
    let plan = json!({ "canary": 1, "soak_seconds": 15 });
    let staged = configure(api, json!({ "files": files, "rollout": plan })).await;
    let command = staged["command"].as_u64().with_context(|| format!("the version is not staged: {staged}"))?;
    let status = until("the rollout ends", DEADLINE, async || {
        let response = api.get(&format!("/v1/commands/{command}?limit=1")).await;
        let status = response.map_err(|error| format!("{error:?}"))?.body["command"].take();
        if status["finished"] == true { Ok(status) } else { Err(status.to_string()) }
    })
    .await;
    Ok((status, api.deliveries(command).await))
}

async fn all_synced(api: &Api) {
    until("all agents are synced", DEADLINE, async || {
        let response = api.get("/agents/summary/status").await.map_err(|error| format!("{error:?}"))?;
        let counts = &response.body["data"]["configuration"];
        if counts["synced"] == AGENTS { Ok(()) } else { Err(counts.to_string()) }
    })
    .await;
}

/// Waits until the agents have this `agent.conf`, and have finished this number of reloads.
fn until_loaded(agents: &[Agent], text: &str, reloads: usize) -> Result<()> {
    agents.iter().try_for_each(|agent| {
        wait::until(&format!("reload {reloads} of {}", agent.name), || {
            let done = lines(agent, RELOADED);
            ensure!(done == reloads, "it has reloaded {done} times");
            has(agent, text)
        })
    })
}

fn has(agent: &Agent, text: &str) -> Result<()> {
    let found = agent.host.read("etc/shared/agent.conf");
    ensure!(found == text, "{} has {found:?}", agent.name);
    Ok(())
}

/// Returns how many lines of an agent's log contain this text.
fn lines(agent: &Agent, text: &str) -> usize {
    agent.host.read("logs/ossec.log").lines().filter(|line| line.contains(text)).count()
}
