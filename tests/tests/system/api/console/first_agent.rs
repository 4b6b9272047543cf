//! From an empty cluster to a proven restart, in a browser.

use std::sync::Arc;

use muster_simulator::{Agent, AgentConfig, Enroller, Member};
use muster_tests::{QUICK, Settings};
use serde_json::Value;

use crate::api::console::journey;

/// Enrolls an agent with the values that the page shows. `nodes` is the number of nodes that it must know.
async fn enroll(shown: &str, nodes: usize) -> Member {
    let shown: Value = serde_json::from_str(shown).expect("the script sends JSON");
    let list = |field: &str| serde_json::from_value::<Vec<String>>(shown[field].clone()).expect("a list");
    let (servers, enrollment) = (list("servers"), list("enrollment"));
    assert_eq!((servers.len(), enrollment.len()), (nodes, nodes), "{shown}");
    let enroller = Enroller::new(enrollment).with_groups(shown["groups"].as_str().map(str::to_owned));
    let identity = enroller.enroll(shown["name"].as_str().expect("a name"), 1).await.expect("it enrolls");
    // The last server is that of another node than the console's.
    Member::new(Arc::new(AgentConfig { timings: QUICK, ..AgentConfig::new(servers) }), identity, nodes - 1)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check, needs browser"]
async fn first_agent_arrives_and_a_retry_is_confirmed() {
    journey::require_tools().await;
    let cluster = journey::cluster(Settings::new().with_group_files()).await;
    let nodes = journey::addresses(&cluster);
    let (mut member, mut agent): (Option<Member>, Option<Agent>) = (None, None);
    journey::run_with("first_agent.ts", &nodes, &[], async |request: &str| {
        if let Some(shown) = request.strip_prefix("add ") {
            member = Some(enroll(shown, nodes.len()).await);
        }
        if request == "stop" {
            agent.take().expect("the agent runs").stop().await;
        } else {
            agent = Some(Agent::of(member.clone().expect("the agent has enrolled"), None));
        }
    })
    .await;
}
