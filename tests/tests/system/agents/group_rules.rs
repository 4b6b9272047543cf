//! A rule of a group over 100,000 agents, while another client writes.

use std::fmt::Write as _;
use std::fs;
use std::time::{Duration, Instant};

use muster_tests::{Api, Cluster, Nodes, Settings, report_duration, until};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use crate::PROGRAM;
use crate::manager::import::{expect_exit, muster};

const AGENTS: usize = 100_000;

/// Longest time of another write while a rule is applied.
const WRITE_WITHIN: Duration = Duration::from_millis(200);

const DEADLINE: Duration = Duration::from_secs(120);

const RULE: &str = "/v1/groups/fleet/rule";

async fn import(cluster: &Cluster) {
    let (path, mut keys) = (cluster.directory().join("client.keys"), String::new());
    for id in 1..=AGENTS {
        writeln!(keys, "{id:03} agent-{id} any {id:064x}").expect("a string takes all text");
    }
    fs::write(&path, keys).expect("the directory is writable");
    expect_exit(&muster(cluster, 0, "import", &path).output().await.expect("the program starts"), 0);
}

/// Sets the rule.
async fn set(api: &Api, rule: &str) {
    api.put_json(RULE, json!({ "rule": rule })).await.expect("the node responds").success();
}

/// Waits until all agents follow the rule, and checks the number of its members.
async fn until_applied(api: &Api, members: usize) {
    let status = until("all agents follow the rule", DEADLINE, async || {
        let response = api.get(RULE).await.map_err(|error| format!("{error:?}"))?;
        let is_applied = response.is_success() && response.body["progress"].is_null();
        if is_applied { Ok(response.body) } else { Err(response.body.to_string()) }
    })
    .await;
    assert_eq!(status["rule"]["automatic_members"], members);
}

/// Registers agents one after the other until it is stopped. Returns the time of each request, the shortest first.
async fn write(api: Api, stop: CancellationToken) -> Vec<Duration> {
    let mut times = Vec::new();
    while !stop.is_cancelled() {
        let (body, began) = (json!({ "name": format!("other-{}", times.len()) }), Instant::now());
        api.post("/agents", body).await.expect("the node responds").success();
        times.push(began.elapsed());
    }
    times.sort_unstable();
    times
}

mod measure {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "performance measurement: run it with make bench"]
    async fn rule_over_100_000_agents_delays_no_write() {
        let mut cluster = Cluster::start(PROGRAM, Settings::new().with_production_timings()).await;
        cluster.at_newest_level().await;
        import(&cluster).await;
        let (leader, _) = cluster.leader().await;
        let [writer, operator] = [1, 2].map(|step| cluster.api((leader + step) % cluster.size()).clone());
        // It also opens the connection of the writer.
        writer.post("/groups", json!({ "group_id": "fleet" })).await.expect("the node responds").success();

        let (stop, began) = (CancellationToken::new(), Instant::now());
        let writes = tokio::spawn(write(writer, stop.clone()));
        set(&operator, "name~agent-;(os.platform=null,os.platform=windows)").await;
        until_applied(&operator, AGENTS).await;
        report_duration(&format!("rule over {AGENTS} agents: all have joined"), began.elapsed());
        stop.cancel();
        let times = writes.await.expect("all writes succeed");
        let (median, longest) = (times[times.len() / 2], times[times.len() - 1]);
        report_duration(&format!("rule over {AGENTS} agents: median of other writes"), median);
        report_duration(&format!("rule over {AGENTS} agents: longest other write (target: 200 ms)"), longest);
        eprintln!("{} other writes", times.len());

        // A new leader continues with a rule that only the agents 9999 and 99990 to 99999 meet.
        set(&operator, "name~agent-9999").await;
        cluster.node_mut(leader).kill().await;
        until_applied(&operator, 11).await;
        assert!(longest <= WRITE_WITHIN, "{longest:?}");
    }
}
