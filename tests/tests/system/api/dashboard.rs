//! What the Wazuh dashboard requests beyond lists, from nodes that do not lead.

use std::collections::BTreeSet;
use std::time::Duration;

use muster_simulator::Transport;
use muster_tests::{Api, Cluster, Settings, enroll, until};
use serde_json::{Value, json};

use crate::PROGRAM;
use crate::agents::agent_queries::{agent_at, owner_of};

const DEADLINE: Duration = Duration::from_secs(30);

/// Returns the first item of a response. The dashboard does not repeat a request.
async fn item(api: &Api, path: &str) -> Value {
    let mut items = api.get(path).await.expect("the node responds").items();
    assert!(!items.is_empty(), "{path}");
    items.remove(0)
}

/// Logs in at a node and uses the pages of the dashboard. The leader may be dead since a moment.
async fn use_dashboard(cluster: &Cluster, node: usize, agent: &str, group: &str) {
    let api = cluster.api(node).of_user("wazuh");
    let name = cluster.node(node).layout().name();
    let about = item(&api, "/manager/info").await;
    assert!(about["uuid"].as_str().is_some_and(|id| !id.is_empty()), "the dashboard rejects the login: {about}");
    let version = api.get("/").await.expect("the node responds").success()["data"]["api_version"].clone();
    assert_eq!(version, "4.14.7");
    assert_eq!(api.get("/agents/outdated").await.expect("the node responds").items(), [Value::Null; 0]);

    deploy_agent(cluster, &api).await;
    edit_group(&api, agent, group).await;

    let role = api.post("/security/roles", json!({"name": group})).await.expect("the node responds").items().remove(0);
    let removed = api.delete(&format!("/security/roles/?role_ids={}", role["id"])).await.expect("the node responds");
    assert_eq!(removed.items()[0]["id"], role["id"]);
    for path in [format!("/sca/{agent}"), format!("/syscollector/{agent}/packages"), "/rules?limit=1".to_owned()] {
        let none = api.get(&path).await.expect("the node responds").success();
        assert_eq!(none["data"]["total_affected_items"], 0, "{path}: {none}");
        assert!(none["message"].as_str().is_some_and(|text| text.contains("does not analyze events")), "{none}");
    }
    let received = item(&api, &format!("/cluster/{name}/stats/remoted")).await;
    assert!(received["tcp_sessions"] == 1.0 && received["ctrl_msg_count"].as_f64() > Some(0.0), "{received}");
    assert!(["recv_bytes", "sent_bytes"].iter().all(|name| received[*name].as_f64() > Some(0.0)), "{received}");
    api.put_json("/agents/restart", json!({})).await.expect("the node responds").success();
}

/// Reads what the page for new agents shows: ports, protocols and whether a password is needed.
async fn deploy_agent(cluster: &Cluster, api: &Api) {
    let mut running = BTreeSet::new();
    for number in (0..cluster.size()).filter(|number| cluster.node(*number).runs()) {
        let layout = cluster.node(number).layout();
        let node = layout.name();
        let remote = item(api, &format!("/cluster/{node}/configuration/request/remote")).await["remote"][0].clone();
        assert_eq!(
            (&remote["port"], &remote["connection"]),
            (&json!(layout.channel.port().to_string()), &json!("secure"))
        );
        let auth = item(api, &format!("/cluster/{node}/configuration/auth/auth")).await["auth"].clone();
        assert_eq!((&auth["port"], &auth["use_password"]), (&json!(layout.enrollment.port()), &json!("no")));
        running.insert(node);
    }
    let settings = api.get("/cluster/api/config").await.expect("the node responds").body;
    let items = settings["data"]["affected_items"].as_array().expect("the response contains a list");
    let reported = items.iter().map(|item| {
        assert_eq!(item["node_api_config"]["https"]["enabled"], true, "{item}");
        item["node_name"].as_str().expect("a node has a name").to_owned()
    });
    assert_eq!(reported.collect::<BTreeSet<_>>(), running, "{settings}");
}

/// Creates a group, adds an agent, and edits the configuration of the group.
async fn edit_group(api: &Api, agent: &str, group: &str) {
    api.post("/groups", json!({"group_id": group})).await.expect("the node responds").success();
    let path = format!("/agents/{agent}/group/{group}");
    api.put_json(&path, json!({"wait_for_complete": true})).await.expect("the node responds").success();
    for group in [group, "default"] {
        let path = format!("/groups/{group}/files/agent.conf?raw=true&raw=true");
        let file = api.get(&path).await.expect("the node responds");
        let text = String::from_utf8_lossy(&file.bytes);
        assert!(file.status == 200 && text.contains("<agent_config"), "{path}: {file:?}");
    }
    let configuration = r#"<agent_config os="Linux"><syscheck><frequency>43200</frequency></syscheck></agent_config>"#;
    let path = format!("/groups/{group}/configuration");
    api.put_text(&path, "application/xml", configuration).await.expect("the node responds").success();
    let reported = api.get(&path).await.expect("the node responds").success()["data"]["affected_items"].clone();
    assert_eq!(reported, json!([{"filters": {"os": "Linux"}, "config": {"syscheck": {"frequency": "43200"}}}]));
}

#[tokio::test(flavor = "multi_thread")]
async fn dashboard_works_on_a_follower_and_after_a_leader_kill() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let (leader, _) = cluster.leader().await;
    let follower = (leader + 1) % cluster.size();
    let identity = enroll(&cluster, "watched", 1).await.remove(0);
    let id = identity.id.clone();
    let agent = agent_at(&cluster, follower, identity, Transport::Tcp);
    let name = cluster.node(follower).layout().name();
    owner_of(cluster.api(follower), &agent, std::slice::from_ref(&name)).await;
    use_dashboard(&cluster, follower, &id, "before").await;

    until("the agent is back after its restart", DEADLINE, async || {
        match cluster.api(leader).commands_open().await? {
            0 => Ok(()),
            open => Err(format!("{open} commands are open")),
        }
    })
    .await;
    owner_of(cluster.api(follower), &agent, &[name]).await;
    cluster.node_mut(leader).kill().await;
    use_dashboard(&cluster, follower, &id, "after").await;
}
