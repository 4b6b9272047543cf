//! Values in `q` and in filter parameters, as clients have them.

use reqwest::Url;
use serde_json::{Value, json};

use crate::support::server::Server;

/// Names of operating systems. The agent with the first one has the id 001.
const SYSTEMS: [&str; 6] = [
    "Pop!_OS",
    "Microsoft® Windows Server® 2008 Standard",
    "Microsoft Windows\u{a0}10 Pro",
    "Debian GNU/Linux [testing] (sid)",
    "Server 2003, Enterprise; R&D *`beta` :)",
    "all",
];

/// Starts a server with one agent for each system.
async fn fleet() -> Server {
    let server = Server::start().await;
    let agent = |(id, system): (u32, &str)| {
        json!({
            "id": format!("{id:03}"), "name": format!("kiosk%{id:02}"), "address": format!("2001:db8::{id}"), "key": "k1",
            "registered_at": 1_709_985_600 + 3_600 * id, // 2024-03-09T12:00:00Z and later
            "past": {"last_keepalive": 1_710_000_000 + id, "disconnected_at": 1_710_100_000 + id, "status_code": 4},
            "report": {"os_name": system, "os_uname": format!("Linux |pop-{id} |6.9.3~rc |#1 SMP"), "ip": format!("fd00::{id}")},
        })
    };
    let agents: Vec<Value> = (1..).zip(SYSTEMS).map(agent).collect();
    let response = server.send_json("POST /v1/import/agents", json!({"through": "006", "agents": agents})).await;
    assert_eq!(response.json()["written"], true, "{response:?}");
    server
}

async fn ids(server: &Server, name: &str, value: &str) -> Vec<String> {
    let url = Url::parse_with_params("https://node", [(name, value)]).unwrap();
    let response = server.send(&format!("GET /agents?{}", url.query().unwrap())).await;
    assert_eq!(response.status, 200, "{name}={value}: {response:?}");
    response.items().iter().map(|agent| agent["id"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn each_value_of_an_agent_finds_the_agent() {
    let server = fleet().await;
    for agent in server.send("GET /agents?q=id>0").await.items() {
        let id = agent["id"].as_str().unwrap().to_owned();
        let os = agent["os"].as_object().unwrap().iter().map(|(leaf, value)| (format!("os.{leaf}"), value));
        let plain = agent.as_object().unwrap().iter().map(|(field, value)| (field.clone(), value));
        for (field, text) in os.chain(plain).filter_map(|(field, value)| Some((field, value.as_str()?))) {
            let query = format!("{field}=`{}`", text.replace('`', "``"));
            assert!(ids(&server, "q", &query).await.contains(&id), "{query}");
            if ["os.name", "name", "ip", "registerIP"].contains(&&*field) {
                assert_eq!(ids(&server, &field, text).await, [&*id], "{field}={text}");
            }
        }
    }
    for (id, system) in ["001", "002", "003", "004"].into_iter().zip(SYSTEMS) {
        assert_eq!(ids(&server, "q", &format!("os.name={system}")).await, [id], "without backquotes");
    }
    assert_eq!(ids(&server, "q", "os.uname=Linux |pop-2 |6.9.3~rc |#1 SMP").await, ["002"]);
    server.stop().await;
}

#[tokio::test]
async fn ipv6_address_is_found_in_any_notation() {
    let server = fleet().await;
    for (field, notations) in [
        ("registerIP", ["2001:db8::5", "2001:DB8:0:0:0:0:0:5", "[2001:db8::5]"]),
        ("ip", ["fd00::5", "FD00:0000:0000:0000:0000:0000:0000:0005", "fd00::0:5"]),
    ] {
        for notation in notations {
            assert_eq!(ids(&server, field, notation).await, ["005"]);
            assert_eq!(ids(&server, "q", &format!("{field}={notation}")).await, ["005"]);
            assert_eq!(ids(&server, "q", &format!("{field}~{notation}")).await, ["005"]);
            assert_eq!(ids(&server, "q", &format!("{field}!={notation};id>3")).await, ["004", "006"]);
        }
    }
    assert_eq!(ids(&server, "q", "registerIP~2001:db8:").await.len(), 6);
    server.stop().await;
}

#[tokio::test]
async fn only_wazuh_operations_accept_misleading_queries() {
    let server = fleet().await;
    for (query, advice) in [
        ("name=all", "name=all would be ignored"),
        ("id=1,os.name!=null", "write os.name~_"),
        ("name=`db-*`", "write name~web"),
        ("os.name!=`Win*`", "write name~web"),
        ("ip!=10.1.0.0/16", "write ip~10.1."),
    ] {
        let line = format!("GET /agents?q={query}");
        assert_eq!(server.send(&line).await.status, 200, "{query}");
        let restart = json!({"kind": "restart", "selector": {"q": query}});
        let listed = server.send(&format!("{line}&strict=true")).await;
        for refused in [listed, server.send_json("POST /v1/commands", restart).await] {
            assert!(refused.status == 400 && refused.json().to_string().contains(advice), "{refused:?}");
        }
    }
    for (query, agents) in [
        ("os.name=`all`", 1),
        ("os.name~_", 6),
        ("os.name=null", 0),
        ("lastKeepAlive>1970-01-01", 6),
        ("ip=`fd00::/8`", 0),
    ] {
        let listed = server.send(&format!("GET /agents?strict=true&q=id>0;{query}")).await;
        assert_eq!(listed.items().len(), agents, "{query}");
    }
    server.stop().await;
}

#[tokio::test]
async fn the_offset_of_a_timestamp_counts() {
    let server = fleet().await;
    assert_eq!(ids(&server, "q", "dateAdd>2024-03-09T18:22:03+02:00").await, ["005", "006"]);
    assert_eq!(ids(&server, "q", "dateAdd<2024-03-09T09:00:00-05:00").await, ["001"]);
    let not_encoded = server.send("GET /agents?q=dateAdd>2024-03-09T18:22:03+02:00").await;
    assert_eq!(not_encoded.items().len(), 2, "{not_encoded:?}");
    server.stop().await;
}

#[tokio::test]
async fn a_parameter_may_repeat_in_another_spelling() {
    let server = fleet().await;
    for (path, one, same, other) in [
        ("/agents?distinct", "true", "True", "false"),
        ("/agents?pretty", "false", "False", "true"),
        ("/agents?limit", "5", "05", "6"),
        ("/agents?offset", "0", "00", "1"),
        ("/agents?older_than", "1d", "24h", "1h"),
        ("/agents?sort", "name,id", "%2Bname,+id", "-name,id"),
        ("/agents?search", "kiosk", "KIOSK", "web"),
        ("/agents?contains", "kiosk", "KIOSK", "web"),
        ("/agents?group", "web", "Web", "db"),
        ("/agents?version", "4.9.0", "Wazuh+v4.9.0", "4.9.1"),
        ("/agents?ip", "fd00::5", "FD00:0::5", "fd00::6"),
        ("/agents?q", "id=1", "(id=001)", "id=2"),
        ("/groups?hash", "sha1", "SHA1", "md5"),
        ("/security/users?q", "id=1", "(id=1)", "id=2"),
        ("/v1/audit?object", "agent+1", "agent+001", "agent+2"),
        ("/v1/audit?address", "fd00::5", "FD00:0::5", "fd00::6"),
        ("/v1/audit?since", "2024-03-09", "2024-03-09T02:00:00%2B02:00", "2024-03-10"),
    ] {
        let name = path.split_once('?').unwrap().1;
        for (second, status) in [(same, 200), (other, 400)] {
            let response = server.send(&format!("GET {path}={one}&{name}={second}")).await;
            assert_eq!(response.status, status, "{path}={one} and {second}: {response:?}");
        }
    }
    server.stop().await;
}
