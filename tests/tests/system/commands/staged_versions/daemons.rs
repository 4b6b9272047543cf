//! Group files that agents accept, and that stop their daemons.

use muster_simulator::STOP_COLLECTOR_MARK;

use super::*;

fn bad() -> String {
    format!("<agent_config>\n  {STOP_COLLECTOR_MARK}\n</agent_config>\n")
}

/// Returns a cluster with one agent of each of the [`kinds`], in this order.
async fn start() -> (Cluster, Vec<Fleet>) {
    let cluster = Cluster::start(PROGRAM, settings()).await;
    cluster.at_newest_level().await;
    configure(cluster.any(), "default", OLD, None).await;
    let (timings, mut fleets) = (AgentTimings { notify: Duration::from_secs(1), ..QUICK }, Vec::new());
    for (name, config) in ["tcp", "udp", "https"].into_iter().zip(kinds(&cluster, timings)) {
        fleets.push(Fleet::launch(config, enroll(&cluster, name, 1).await));
    }
    all_synced(&cluster).await;
    (cluster, fleets)
}

async fn stage(api: &Api, text: &str, canary: u32) -> u64 {
    let plan = json!({ "canary": canary, "soak_seconds": 1, "report_within_seconds": 25 });
    configure(api, "default", text, Some(plan)).await.expect("the change is staged")
}

async fn ended(api: &Api, command: u64) -> Value {
    until_command("the rollout ends", api, command, |status| status["finished"] == true).await;
    api.get(&format!("/v1/commands/{command}")).await.expect("the node responds").body
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn stopped_daemon_rolls_back_across_a_failover() {
    let (mut cluster, fleets) = start().await;
    let body = json!({ "files": [{ "path": "agent.conf", "text": bad() }], "rollout": {} });
    let plan = cluster.any().post("/v1/groups/default/versions?dry_run=true", body).await;
    let plan = plan.expect("the node responds").success();
    assert_eq!(plan["canaries"][0]["kind"], "Linux agents", "{plan}");
    assert_eq!(plan["canaries"][0]["canaries"]["agents"][0]["id"], "001", "{plan}");

    let command = stage(cluster.any(), &bad(), 1).await;
    until_command("the canary has the files", cluster.any(), command, |it| it["stages"]["acknowledged"] == 1).await;
    let killed = cluster.kill_leader().await;
    cluster.node_mut(killed).start();
    cluster.ready().await;

    let api = cluster.any();
    let failed = ended(api, command).await;
    assert_eq!(failed["command"]["outcome"], "rolled_back", "{failed}");
    assert_eq!(failed["deliveries"][0]["reason"], "daemons_silent", "{failed}");
    assert_eq!(failed["deliveries"][0]["answer"], "wazuh-logcollector, wazuh-modulesd");
    assert!(fleets[1..].iter().all(|fleet| !received(&fleet.agents()[0], &bad()).contains(&true)));

    all_synced(&cluster).await;
    let good = ended(api, stage(api, "<agent_config>\n</agent_config>\n", 3).await).await;
    let reasons = [0, 1, 2].map(|agent| good["deliveries"][agent]["reason"].as_str());
    assert_eq!(reasons, ["daemons_answered", "daemons_answered", "soaked"].map(Some), "{good}");
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn stopped_collector_is_a_problem_until_it_runs() {
    let (cluster, _fleets) = start().await;
    let api = cluster.any();
    for (text, is_stopped) in [(bad().as_str(), true), (OLD, false)] {
        configure(api, "default", text, None).await;
        for path in ["/v1/agents/001/history", "/v1/agents/002/history", "/v1/problems"] {
            until("the state of the collectors is shown", DEADLINE, async || {
                sleep(POLL_DELAY).await;
                let body = api.get(path).await.map_err(|error| format!("{error:?}"))?.success().to_string();
                if body.contains("\"stopped_collector\"") == is_stopped { Ok(()) } else { Err(body) }
            })
            .await;
        }
    }
}
