//! Agent upgrades: from the package to the reported version.

use std::time::Duration;

use muster_simulator::{AgentTimings, Count, Fleet, InjectedFaults, Transport};
use muster_tests::{Cluster, QUICK, Settings, enroll, fleet_config, until};
use serde_json::{Value, json};

use crate::PROGRAM;
use crate::agents::agent_queries::{agent_at, owner_of};

const DEADLINE: Duration = Duration::from_secs(90);

/// File name of a package. Simulated agents ignore its content.
const PACKAGE: &str = "wazuh_agent_v4.14.9_linux_amd64.deb.wpk";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn upgrade_runs_once_if_the_owner_dies_during_the_transfer() {
    let packages = tempfile::tempdir().expect("the temporary directory can be created");
    std::fs::write(packages.path().join(PACKAGE), vec![7; 16 << 20]).expect("the file can be written");
    let directory = packages.path().to_str().expect("the path is UTF-8");
    let settings = Settings::new().with("upgrades.directory", directory).with("agents.manager_version", "v4.14.9");
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    let names: Vec<String> = cluster.layouts().map(|layout| layout.name()).collect();
    let (leader, _) = cluster.leader().await;
    let owner = (leader + 1) % 3;
    let api = cluster.api(leader).clone();

    let identity = enroll(&cluster, "old", 1).await.remove(0);
    let agent = agent_at(&cluster, owner, identity, Transport::Tcp);
    owner_of(&api, &agent, &names[owner..=owner]).await;
    let reported = async |field: &str| -> Result<Value, String> {
        let response = api.get(&format!("/agents?q=id!=0&select={field}")).await;
        Ok(response.map_err(|error| format!("{error:?}"))?.items().remove(0))
    };
    until("the agent has reported its system", DEADLINE, async || match reported("os.platform").await? {
        agent if agent["os"]["platform"] == "debian" => Ok(()),
        agent => Err(agent.to_string()),
    })
    .await;

    let created = cluster.api(owner).put("/agents/upgrade?agents_list=all").await.expect("the node responds");
    let command = created.command.unwrap_or_else(|| panic!("{created:?}"));
    assert_eq!(created.items(), [json!({ "agent": agent.identity().id, "task_id": 1 })]);
    until("the upgrade is in progress", DEADLINE, async || {
        let tasks = api.all("/tasks/status").await;
        if tasks[0]["status"] == "In progress" { Ok(()) } else { Err(format!("{tasks:?}")) }
    })
    .await;
    cluster.node_mut(owner).kill().await;
    let delivery = api.deliveries(command).await.remove(0);
    assert_eq!(
        (&*delivery.stage, delivery.attempts),
        ("queued", 0),
        "the node was killed too late, so the run proves nothing: {delivery:?}"
    );

    until("the agent is upgraded", DEADLINE, async || {
        let results = api.get("/agents/upgrade_result").await.map_err(|error| format!("{error:?}"))?.items();
        if results[0]["status"] == "Updated" { Ok(()) } else { Err(format!("{results:?}")) }
    })
    .await;
    until("the agent reports its new version", DEADLINE, async || match reported("version").await? {
        agent if agent["version"] == "Wazuh v4.14.9" => Ok(()),
        agent => Err(agent.to_string()),
    })
    .await;
    assert_eq!(agent.stats().get(Count::Upgrades), 1);
    let delivery = api.deliveries(command).await.remove(0);
    assert_eq!((&*delivery.stage, delivery.attempts), ("confirmed", 1), "{delivery:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn upgrade_waits_for_a_new_process_and_needs_the_new_version() {
    let packages = tempfile::tempdir().unwrap();
    std::fs::write(packages.path().join(PACKAGE), "package").unwrap();
    let settings = Settings::new().single().with("upgrades.directory", packages.path().to_str().unwrap());
    let cluster = Cluster::start(PROGRAM, settings.with("agents.manager_version", "v4.14.9")).await;
    cluster.at_newest_level().await;
    let (api, timings) = (cluster.any(), AgentTimings { upgrade_wait: AgentTimings::real().upgrade_wait, ..QUICK });
    let fleet = Fleet::launch(fleet_config(&cluster, timings), enroll(&cluster, "old", 3).await);
    let canary = fleet.agents().iter().find(|agent| agent.identity().id == "001").unwrap();
    canary.set_faults(InjectedFaults { installs_nothing: true, ..InjectedFaults::default() });
    until("the agents have reported their systems", DEADLINE, async || {
        match api.all("/agents?q=id!=0;os.platform=debian").await.len() {
            3 => Ok(()),
            count => Err(count.to_string()),
        }
    })
    .await;
    let upgrade = async |agents: Value| {
        let body = json!({"kind": "upgrade", "upgrade": {}, "selector": {"agents": agents}, "canary": 1});
        let command = api.post("/v1/commands", body).await.unwrap().success()["command"].as_u64().unwrap();
        until("the rollout has ended", DEADLINE, async || match api.deliveries(command).await {
            all if all.iter().all(|it| it.is_final()) => Ok(Vec::from_iter(all.into_iter().map(|it| it.stage))),
            all => Err(format!("{all:?}")),
        })
        .await
    };
    assert_eq!(upgrade(json!(["003"])).await, ["confirmed"]);
    assert_eq!(upgrade(json!(["001", "002"])).await, ["failed", "cancelled"]);
}
