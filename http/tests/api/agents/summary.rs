//! Numbers of agents, and special lists of agents.

use std::collections::BTreeMap;

use muster_control::{AgentId, AgentInfo, Epoch, ShortText};
use serde_json::{Value, json};

use crate::security::permissions::PolicySpec;
use crate::support::recorded_samples::assert_like;
use crate::support::server::{Server, agent_info};

/// All agents except the third, and one group. For callers with limited permissions, the counts are not taken from the
/// state.
const SOME: &[PolicySpec<'_>] = &[
    ("allow", &["agent:read", "group:read"], &["agent:id:*", "group:id:g1"]),
    ("deny", &["agent:read"], &["agent:id:003"]),
];

/// Starts a server with four agents: an active one on each node, a disconnected one, and one that has never connected.
/// The second agent has an early version, which reports no more of its system than `uname`.
async fn fleet() -> Server {
    let server = Server::start().await;
    for group in ["g1", "g2", "gempty"] {
        server.group(group).await;
    }
    server.active("agent1", 1, "Wazuh v4.14.9").await;
    let old = server.never_connected("agent2").await;
    let epoch = server.open(old, 2, true).await;
    let version = Some(ShortText::truncated("Wazuh v3.13.2"));
    let uname = Some(ShortText::truncated("Linux"));
    server.send_agent_info(old, epoch, AgentInfo { version, uname, ..AgentInfo::default() }).await;
    server.disconnected("agent3", 1).await;
    let never = server.never_connected("never").await;
    server.assign(AgentId::new(1), "g1").await;
    server.assign(never, "g2").await;
    server.sync(AgentId::new(1)).await;
    server.sync(old).await;
    server
}

async fn data_as(server: &Server, token: &str, path: &str) -> Value {
    let response = server.send_as(token, &format!("GET {path}")).await;
    assert_eq!(response.status, 200, "{path}: {response:?}");
    response.json()["data"].clone()
}

async fn data(server: &Server, path: &str) -> Value {
    data_as(server, &server.token, path).await
}

#[tokio::test]
async fn agents_are_counted_by_status_platform_and_group() {
    let server = fleet().await;
    assert_like("summary", &server.send("GET /agents/summary").await, &[]);
    let expected = json!({
        "status": {"active": 2, "disconnected": 1, "never_connected": 1, "pending": 0},
        "os": {"debian": 2}, "groups": {"default": 3, "g1": 1, "g2": 1},
    });
    assert_eq!(data(&server, "/agents/summary").await, expected);
    let listed = json!({
        "status": {"active": 1, "disconnected": 1, "never_connected": 0, "pending": 0},
        "os": {"debian": 2}, "groups": {"default": 2, "g1": 1},
    });
    let unknown = "/agents/summary?agents_list=000,001,003,999,99999999999";
    assert_eq!(data(&server, unknown).await, listed, "unknown agents are left out");
    assert_like("summary_os", &server.send("GET /agents/summary/os").await, &[]);
    assert_like("summary_status", &server.send("GET /agents/summary/status").await, &[]);
    for path in [
        "overview/agents?limit=1",
        "agents/summary/os?limit=1",
        "agents/summary/status?q=id=1",
        "agents/summary?q=id=1",
    ] {
        assert_eq!(server.send(&format!("GET /{path}")).await.status, 400, "{path}");
    }
    server.stop().await;
}

#[tokio::test]
async fn an_overview_has_all_counts_and_the_newest_agent() {
    let server = fleet().await;
    assert_like("overview", &server.send("GET /overview/agents").await, &[]);
    let overview = data(&server, "/overview/agents").await;
    let count = |name: &str, count: u32| json!({"node_name": name, "count": count});
    assert_eq!(overview["nodes"], json!([count("node01", 2), count("unknown", 1), count("node02", 1)]));
    let os = |name, platform, version, count| json!({"os": {"name": name, "platform": platform, "version": version}, "count": count});
    let debian = os("Debian GNU/Linux", "debian", "12", 2);
    assert_eq!(overview["agent_os"], json!([os("N/A", "N/A", "N/A", 2), debian]));
    let versions: Vec<&Value> = overview["agent_version"].as_array().unwrap().iter().map(|v| &v["version"]).collect();
    assert_eq!(versions, ["N/A", "Wazuh v3.13.2", "Wazuh v4.14.7", "Wazuh v4.14.9"]);
    assert_eq!(overview["agent_status"], data(&server, "/agents/summary/status").await);
    assert_eq!(overview["groups"], json!(server.send("GET /groups").await.items()));
    assert_eq!(overview["last_registered_agent"][0]["id"], "004");
    server.send("DELETE /agents?agents_list=004&status=all&older_than=0s").await;
    assert_eq!(data(&server, "/overview/agents").await["last_registered_agent"][0]["id"], "003");
    server.never_connected("newer").await;
    assert_eq!(data(&server, "/overview/agents").await["last_registered_agent"][0]["id"], "005");
    server.stop().await;
}

#[tokio::test]
async fn counts_exclude_unreadable_agents() {
    let server = fleet().await;
    let some = server.user_with("some", SOME).await;
    let summary = json!({
        "status": {"active": 2, "disconnected": 0, "never_connected": 1, "pending": 0},
        "os": {"debian": 1}, "groups": {"default": 2, "g1": 1, "g2": 1},
    });
    assert_eq!(data_as(&server, &some, "/agents/summary").await, summary);
    let listed = data_as(&server, &some, "/agents/summary?agents_list=001,003").await;
    assert_eq!((&listed["status"]["disconnected"], &listed["status"]["active"]), (&json!(0), &json!(1)));
    assert_eq!(server.send_as(&some, "GET /agents/summary?agents_list=003").await.status, 403);
    let overview = data_as(&server, &some, "/overview/agents").await;
    assert_eq!(overview["nodes"].as_array().unwrap().len(), 3);
    assert_eq!(overview["agent_status"]["connection"]["total"], 3);
    assert_eq!(overview["agent_status"]["configuration"], json!({"synced": 2, "not_synced": 1, "total": 3}));
    let groups = overview["groups"].as_array().unwrap();
    assert_eq!((groups.len(), &groups[0]["name"], &groups[0]["count"]), (1, &json!("g1"), &json!(1)));
    assert_eq!(overview["last_registered_agent"][0]["id"], "004");
    let distinct = data_as(&server, &some, "/agents/stats/distinct?fields=node_name").await;
    let expected = json!([{"node_name": "node01", "count": 2}, {"node_name": "node02", "count": 1}, {"node_name": "unknown", "count": 1}]);
    assert_eq!((&distinct["affected_items"], &distinct["total_affected_items"]), (&expected, &json!(4)));

    let none = server.user_with("none", &[("allow", &["group:read"], &["group:id:gempty"])]).await;
    let overview = data_as(&server, &none, "/overview/agents").await;
    for list in ["nodes", "agent_os", "agent_version", "last_registered_agent"] {
        assert_eq!(overview[list], json!([]), "{list}");
    }
    assert_eq!(overview["agent_status"]["connection"]["total"], 0);
    assert_eq!(data_as(&server, &none, "/agents/summary/os").await["affected_items"], json!([]));
    server.stop().await;
}

#[tokio::test]
async fn combinations_of_fields_are_counted() {
    let server = fleet().await;
    let distinct = async |query: &str| {
        let data = data(&server, &format!("/agents/stats/distinct?{query}")).await;
        (data["affected_items"].clone(), data["total_affected_items"].as_u64().unwrap())
    };
    let response = server.send("GET /agents/stats/distinct?fields=status,os.platform").await;
    assert_like("stats_distinct", &response, &[]);
    let combination = |status: &str, platform: &str, count: u32| json!({"status": status, "os": {"platform": platform}, "count": count});
    let all = [
        combination("active", "debian", 2),
        combination("active", "N/A", 1),
        combination("disconnected", "debian", 1),
        combination("never_connected", "N/A", 1),
    ];
    let fields = "fields=status,os.platform";
    assert_eq!(distinct(fields).await, (json!(all), 5), "in the order of ids, with agent 000");
    assert_eq!(
        distinct(&format!("{fields}&sort=-status,os.platform")).await.0,
        json!([all[3], all[2], all[0], all[1]])
    );
    assert_eq!(distinct(&format!("{fields}&sort=-count&limit=1")).await, (json!([all[0]]), 5));
    assert_eq!(distinct(&format!("{fields}&sort=count,status&offset=3")).await, (json!([all[0]]), 5));
    assert_eq!(distinct(&format!("{fields}&q=status=active;id!=000")).await.1, 2);
    assert_eq!(distinct("fields=group&search=never").await, (json!([{"group": ["g2"], "count": 1}]), 1));
    assert_eq!(distinct("fields=group&q=id=0").await, (json!([{"group": ["N/A"], "count": 1}]), 1));
    let (whole, total) = distinct("limit=100").await;
    assert_eq!((whole.as_array().unwrap().len(), total), (5, 5));
    assert_eq!(whole[4]["lastKeepAlive"], "N/A");
    assert!(!whole.to_string().contains("internal_key"));
    for (query, error) in [
        ("fields=nope", Some(1724)),
        ("fields=os", Some(1724)),
        ("fields=internal_key", Some(1724)),
        ("fields=status&sort=name", Some(1403)),
        ("fields=", None),
        ("select=id", None),
        ("distinct=true", None),
    ] {
        let response = server.send(&format!("GET /agents/stats/distinct?{query}")).await;
        assert_eq!((response.status.as_u16(), response.json()["error"].as_u64()), (400, error), "{query}");
    }
    server.stop().await;
}

#[tokio::test]
async fn large_distinct_lists_are_streamed() {
    let server = Server::start().await;
    server.many(2_500, "Wazuh v4.14.7").await;
    let whole = server.send("GET /agents/stats/distinct?limit=100000&sort=-name").await;
    assert_eq!((whole.header("content-length"), whole.header("transfer-encoding")), (None, Some("chunked")));
    assert_eq!(whole.json()["data"]["total_affected_items"], 2_501);
    let mut pages = Vec::new();
    for page in 0..6 {
        let response = server.send(&format!("GET /agents/stats/distinct?sort=-name&offset={}", page * 500)).await;
        assert!(response.header("content-length").is_some());
        pages.extend(response.items());
    }
    assert_eq!((whole.items().len(), whole.items()), (2_501, pages));
    let items = whole.items();
    let counts: BTreeMap<_, _> = items.iter().map(|item| (item["id"].to_string(), &item["count"])).collect();
    assert_eq!((counts.len(), counts.values().all(|count| **count == 1)), (2_501, true));
    let one = server.send("GET /agents/stats/distinct?fields=version,version,os.name&q=id!=0").await;
    assert_eq!(one.items(), [json!({"version": "Wazuh v4.14.7", "os": {"name": "N/A"}, "count": 2_500})]);
    server.stop().await;
}

#[tokio::test]
async fn ungrouped_and_outdated_agents_are_listed() {
    let server = fleet().await;
    server.never_connected("alone").await;
    let ids = async |path: &str| -> Vec<String> {
        let items = server.send(&format!("GET /agents/{path}")).await.items();
        items.iter().map(|item| item["id"].as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(ids("no_group").await, ["005"]);
    assert_eq!(ids("no_group?q=id<5").await, Vec::<String>::new());
    assert_eq!(ids("outdated").await, ["002"], "agent 003 has the version of the manager");
    let selected = server.send("GET /agents/outdated?select=version&q=status=active").await;
    assert_eq!(selected.items(), [json!({"id": "002", "version": "Wazuh v3.13.2"})]);
    for path in ["no_group?distinct=true", "outdated?status=active", "outdated?select=nope"] {
        assert_eq!(server.send(&format!("GET /agents/{path}")).await.status, 400, "{path}");
    }
    let some = server.user_with("some", SOME).await;
    let readable = server.send_as(&some, "GET /agents/outdated").await;
    assert_eq!((readable.items().len(), readable.error()), (1, 0));
    server.stop().await;
}

#[tokio::test]
async fn deprecated_operation_reports_group_sync() {
    let server = fleet().await;
    let synced = server.send("GET /agents/001/group/is_sync").await;
    assert_eq!(synced.items(), [json!({"id": "001", "synced": true})]);
    assert_eq!((synced.header("deprecated"), synced.header("link").is_some()), (Some("true"), true));
    assert_eq!(server.send("GET /agents/004/group/is_sync").await.items(), [json!({"id": "004", "synced": false})]);
    server.send_agent_info(AgentId::new(1), Epoch::new(1), agent_info("Wazuh v4.14.9")).await;
    let xml = server.request("PUT", "/groups/g1/configuration").header("content-type", "application/xml");
    let put = xml.body("<agent_config/>").send().await.unwrap();
    assert_eq!(put.status(), 200);
    assert_eq!(server.send("GET /agents/001/group/is_sync").await.items(), [json!({"id": "001", "synced": false})]);
    for (agent, code) in [("000", 1703), ("999", 1701), ("99999999999", 1701)] {
        let response = server.send(&format!("GET /agents/{agent}/group/is_sync")).await;
        assert_eq!(response.failed(), [(code, vec![agent.to_owned()])]);
    }
    assert_eq!(server.send("GET /agents/001/group/g1").await.status, 405);
    server.group("is_sync").await;
    server.assign(AgentId::new(2), "is_sync").await;
    let some = server.user_with("some", SOME).await;
    let denied = server.send_as(&some, "GET /agents/003/group/is_sync").await;
    assert_eq!((denied.status.as_u16(), denied.error()), (403, 4000));
    server.stop().await;
}

#[tokio::test]
async fn uninstall_check_has_the_text_that_agents_expect() {
    let server = Server::start().await;
    let may = server.send("GET /agents/uninstall").await;
    assert_eq!(may.json(), json!({"message": "User has permission to uninstall agents", "error": 0}));
    let other = server.user_with("some", SOME).await;
    let denied = server.send_as(&other, "GET /agents/uninstall").await;
    assert_eq!((denied.status.as_u16(), denied.error()), (403, 4000));
    server.stop().await;
}
