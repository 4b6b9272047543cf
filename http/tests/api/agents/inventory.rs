//! Listing, registration and removal of agents.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_control::{
    AgentId, Change, Epoch, Generation, Millis, NodeId, NodeSystem, Outcome, RenewLease, Shared, ShortText,
};
use serde_json::{Value, json};

use crate::support::recorded_samples::assert_like;
use crate::support::server::{Server, agent_info, config};

/// Fields that agent 000 lacks: it is in no group, and it is never disconnected.
const MANAGER_LACKS: [&str; 2] = ["group", "disconnection_time"];

async fn ids(server: &Server, query: &str) -> Vec<String> {
    let response = server.send(&format!("GET /agents?{query}")).await;
    assert_eq!(response.status, 200, "{response:?}");
    response.items().iter().map(|item| item["id"].as_str().unwrap().to_owned()).collect()
}

async fn total(server: &Server, query: &str) -> u64 {
    server.send(&format!("GET /agents?{query}")).await.json()["data"]["total_affected_items"].as_u64().unwrap()
}

#[tokio::test]
async fn the_manager_is_listed_first_and_the_others_after_it() {
    let server = Server::start().await;
    server.active("agent1", 1, "Wazuh v4.14.7").await;
    let response = server.send("GET /agents?limit=2").await;
    assert_like("agents_list", &response, &MANAGER_LACKS);
    let items = response.items();
    assert_eq!(items[0]["id"], "000");
    assert_eq!((&items[0]["version"], &items[0]["manager"]), (&json!("Wazuh v4.14.7"), &json!("host")));
    assert_eq!(items[0]["lastKeepAlive"], "9999-12-31T23:59:59+00:00");
    let expected = json!({
        "id": "001", "name": "agent1", "ip": "127.0.0.1", "registerIP": "any", "status": "active", "status_code": 0,
        "node_name": "node01", "manager": "host", "group": ["default"], "group_config_status": "synced",
        "version": "Wazuh v4.14.7", "lastKeepAlive": items[1]["lastKeepAlive"], "dateAdd": items[1]["dateAdd"],
        "configSum": "ab73af41699f13fdd81903b5f23d8d00", "mergedSum": items[1]["mergedSum"],
        "os": {"arch": "x86_64", "codename": "bookworm", "major": "12", "name": "Debian GNU/Linux",
               "platform": "debian", "uname": "Linux |host |6.1", "version": "12"},
    });
    assert_eq!(items[1], expected);
    server.stop().await;
}

#[tokio::test]
async fn agent_is_pending_until_it_sends_agent_info() {
    let server = Server::start().await;
    let agent = server.never_connected("new").await;
    let epoch = server.open(agent, 1, true).await;
    let statuses = async || {
        let counts = server.send("GET /agents/summary/status").await.json()["data"]["connection"].clone();
        let listed = server.send("GET /agents?agents_list=001").await.items()[0]["status"].clone();
        (listed, ids(&server, "status=pending").await, counts["pending"].clone(), counts["active"].clone())
    };
    assert_eq!(statuses().await, (json!("pending"), vec!["001".to_owned()], json!(1), json!(0)));
    let newest = async || {
        let body = server.send("GET /v1/agents/001/history").await.json();
        json!([body["record"]["status"], body["history"][0]["shown_status"], body["history"][0]["status"]])
    };
    assert_eq!(newest().await, json!(["pending", "pending", "active"]));
    server.group("web").await;
    server.assign(agent, "web").await;
    assert_eq!(server.send("PUT /agents/restart?agents_list=001").await.items(), [json!("001")]);
    server.send_agent_info(agent, epoch, agent_info("Wazuh v4.14.7")).await;
    assert_eq!(statuses().await, (json!("active"), Vec::new(), json!(0), json!(1)));
    assert_eq!(newest().await, json!(["active", null, "active"]));
    // It is active at its next first message.
    server.open(agent, 2, true).await;
    assert_eq!(statuses().await.0, json!("active"));
    server.stop().await;
}

#[tokio::test]
async fn each_status_has_the_fields_of_wazuh() {
    let server = Server::start().await;
    server.active("active1", 1, "Wazuh v4.14.7").await;
    let never = server.never_connected("never1").await;
    server.assign(never, "default").await;
    server.disconnected("gone1", 1).await;
    let pending = server.never_connected("pending1").await;
    let epoch = server.open(pending, 1, true).await;
    server.send_agent_info(pending, epoch, agent_info("Wazuh v3.13.2")).await;
    server.sync(pending).await;
    server.open(pending, 1, false).await;
    assert_like("agents_active", &server.send("GET /agents?status=active&limit=1&offset=1").await, &[]);
    assert_like("agents_never_connected", &server.send("GET /agents?status=never_connected").await, &[]);
    assert_like("agents_disconnected", &server.send("GET /agents?status=disconnected&limit=1").await, &[]);
    assert_like("agents_pending", &server.send("GET /agents?status=pending&limit=1").await, &[]);
    assert_like("summary_status", &server.send("GET /agents/summary/status").await, &[]);
    let summary = server.send("GET /agents/summary/status").await.json();
    let counts = json!({"active": 1, "disconnected": 1, "never_connected": 1, "pending": 1, "total": 4});
    assert_eq!(summary["data"]["connection"], counts);
    assert_eq!(summary["data"]["configuration"], json!({"synced": 3, "not_synced": 1, "total": 4}));
    assert_eq!(ids(&server, "status=ACTIVE,pending").await, ["000", "001", "004"]);
    server.stop().await;
}

#[tokio::test]
async fn listed_ids_that_do_not_exist_are_reported() {
    let server = Server::start().await;
    server.active("agent1", 1, "Wazuh v4.14.7").await;
    assert_like("agents_explicit_partial", &server.send("GET /agents?agents_list=001,9999").await, &[]);
    assert_like("agents_explicit_none", &server.send("GET /agents?agents_list=9999").await, &[]);
    let beyond = server.send("GET /agents?agents_list=99999999999,998,001&status=disconnected").await;
    assert_eq!(beyond.failed(), [(1701, vec!["998".to_owned(), "99999999999".to_owned()])]);
    assert_eq!(beyond.items(), Vec::<Value>::new());
    assert_eq!(ids(&server, "agents_list=001,000&agents_list=001").await, ["000", "001"]);
    server.stop().await;
}

#[tokio::test]
async fn invalid_parameters_are_refused_as_in_wazuh() {
    let server = Server::start().await;
    assert_like("unknown_parameter", &server.send("GET /agents?nope=1").await, &[]);
    assert_like("schema_violation", &server.send("GET /agents?limit=0").await, &[]);
    assert_like("agents_bad_sort", &server.send("GET /agents?sort=nope").await, &[]);
    assert_like("agents_bad_select", &server.send("GET /agents?select=nope").await, &[]);
    assert_like("agents_offset_overflow", &server.send("GET /agents?offset=99999999999999999999").await, &[]);
    assert_like("agents_list_empty", &server.send("GET /agents?offset=1000").await, &[]);
    assert_like("agents_bad_q_format", &server.send("GET /agents?q=id").await, &[]);
    assert_like("agents_bad_q_field", &server.send("GET /agents?q=nope=1").await, &[]);
    assert_like("agents_bad_q_operator", &server.send("GET /agents?q=group<x").await, &[]);
    assert_like("agents_bad_q_date", &server.send("GET /agents?q=dateAdd>zz").await, &[]);
    assert_eq!(server.send("GET /agents?q=").await.status, 200);
    let open = server.send("GET /agents?q=(id=1").await;
    assert_eq!((open.status.as_u16(), open.error()), (400, 2003));
    let long = server.send(&format!("GET /agents?q=id=1{}", ",id=1".repeat(12_000))).await;
    assert_eq!((long.status.as_u16(), long.error()), (400, 1407));
    for query in [
        "agents_list=1",
        "agents_list=",
        "agents_list=001,",
        "limit=100001",
        "limit=-1",
        "offset=-1",
        "limit=1&limit=2",
        "status=gone",
        "status=",
        "older_than=1w",
        "group=all",
        "name=a/b",
        "search=",
        "search=a;b",
        "select=",
        "sort=",
        "distinct=1",
        "Limit=1",
        "pretty=yes",
        "select=os",
        "select=internal_key",
        "sort=internal_key",
        "group_config_status=maybe",
        "%zz=1",
        "q=internal_key=x",
    ] {
        let response = server.send(&format!("GET /agents?{query}")).await;
        assert_eq!(response.status, 400, "{query}: {response:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn only_selected_fields_are_returned() {
    let server = Server::start().await;
    server.active("agent1", 1, "Wazuh v4.14.7").await;
    let response = server.send("GET /agents?select=os.name,version&limit=1&offset=1").await;
    assert_like("agents_select", &response, &[]);
    let expected = json!({"id": "001", "os": {"name": "Debian GNU/Linux"}, "version": "Wazuh v4.14.7"});
    assert_eq!(response.items(), [expected]);
    let distinct = server.send("GET /agents?select=os.platform&distinct=true").await;
    assert_eq!(distinct.items(), [json!({"os": {"platform": "debian"}})]);
    assert_eq!(distinct.json()["data"]["total_affected_items"], 1);
    server.stop().await;
}

#[tokio::test]
async fn filters_search_sort_and_paging_combine() {
    let server = Server::start().await;
    for (name, version) in
        [("web-1", "Wazuh v4.9.0"), ("web-2", "Wazuh v4.14.7"), ("db-1", "Wazuh v4.10.1"), ("DB-2", "Wazuh v3.13.2")]
    {
        server.active(name, 1, version).await;
    }
    server.silent("silent", 2).await;
    server.never_connected("never").await;
    server.group("databases").await;
    server.assign(AgentId::new(3), "databases").await;
    assert_eq!(ids(&server, "version=4.9.0").await, ["001"]);
    assert_eq!(ids(&server, "node_name=node02").await, ["005"]);
    assert_eq!(ids(&server, "node_name=unknown").await, ["006"]);
    assert_eq!(ids(&server, "group=databases").await, ["003"]);
    assert_eq!(ids(&server, "name=db-2").await, ["004"]);
    assert_eq!(ids(&server, "os.platform=Debian").await, ["000", "001", "002", "003", "004"]);
    assert_eq!(ids(&server, "group_config_status=not%20synced").await, ["003", "005", "006"]);
    assert_eq!(ids(&server, "older_than=365d").await, Vec::<String>::new());
    assert_eq!(ids(&server, "search=DB-").await, ["003", "004"]);
    // A search also finds the digits of dates in seconds. No date contains so many zeros.
    assert_eq!(ids(&server, "search=0000000001").await, ["001"]);
    assert_eq!(ids(&server, "search=not%20sync").await, ["003", "005", "006"]);
    assert_eq!(ids(&server, "search=databases").await, ["003"]);
    assert_eq!(ids(&server, "search=-web&status=active&name=silent").await, ["005"]);
    assert_eq!(ids(&server, "sort=version&offset=2").await, ["005", "006", "004", "001", "003", "000", "002"][2..]);
    assert_eq!(ids(&server, "sort=-version&limit=2").await, ["000", "002"]);
    assert_eq!(ids(&server, "sort=-id&limit=2").await, ["006", "005"]);
    assert_eq!(ids(&server, "sort=node_name,name&limit=3").await, ["004", "003", "000"]);
    let secret = server.view().await.control.agents().get(AgentId::new(1)).unwrap().key.clone();
    assert_eq!(ids(&server, &format!("search={secret}")).await, Vec::<String>::new());
    let mut paged = Vec::new();
    for offset in 0..7 {
        paged.extend(ids(&server, &format!("sort=status&limit=1&offset={offset}")).await);
        assert_eq!(total(&server, &format!("sort=status&limit=1&offset={offset}")).await, 7);
    }
    assert_eq!(paged, ids(&server, "sort=status").await);
    paged.sort();
    paged.dedup();
    assert_eq!(paged.len(), 7);
    server.stop().await;
}

#[tokio::test]
async fn contains_is_literal_and_reads_only_its_columns() {
    let server = Server::start().await;
    for name in ["db-1", "win-dc-01", "web_1", "web-1"] {
        server.active(name, 1, "Wazuh v4.14.7").await;
    }
    server.never_connected("idle").await;
    for group in ["a_b", "a-b"] {
        server.group(group).await;
    }
    server.assign(AgentId::new(4), "a_b").await;
    let active = ["001", "002", "003", "004"];
    assert_eq!(ids(&server, "q=id!=000&search=ab73").await, active, "a checksum contains it");
    for (text, expected) in [
        ("DB", &["001"][..]),
        ("-dc-", &["002"]),
        ("b_1", &["003"]),
        ("a_b", &["004"]),
        ("05", &["005"]),
        ("v4.14", &active),
        ("linux%2012", &active),
        ("node01", &active),
        ("%25", &[]),
        ("web*", &[]),
        ("ab73", &[]),
        ("az", &[]),
        ("unknown", &[]),
        ("bookworm", &[]),
    ] {
        let query = format!("q=id!=000&contains={text}&contains_in=name,id,ip,group,node_name,version,os");
        assert_eq!(ids(&server, &query).await, expected, "{text}");
    }
    assert_eq!((total(&server, "contains=web&limit=1").await, total(&server, "contains=debian").await), (2, 0));
    let long = format!("contains={}", "a".repeat(257));
    for wrong in ["contains=", "contains_in=name", "contains=a&contains_in=mergedSum", &long] {
        assert_eq!(server.send(&format!("GET /agents?{wrong}")).await.status, 400, "{wrong}");
    }
    for (text, name) in [("A_", "a_b"), ("-b", "a-b")] {
        let groups = server.send(&format!("GET /groups?contains={text}&select=name")).await.items();
        assert_eq!(groups, [json!({ "name": name })], "{text}");
    }
    server.stop().await;
}

#[tokio::test]
async fn search_distinguishes_similar_agents() {
    let server = Server::start().await;
    for (name, version) in
        [("a1", "Wazuh v4.9.0"), ("a2", "Wazuh v4.14.7"), ("a3", "Wazuh v4.9.0"), ("a4", "Wazuh v4.14.7")]
    {
        server.active(name, 1, version).await;
    }
    server.group("web").await;
    for agent in [1, 4] {
        server.assign(AgentId::new(agent), "web").await;
    }
    for (search, expected) in [
        ("V4.9.0", &["001", "003"][..]),
        ("-v4.9.0", &["002", "004"]),
        ("default,web", &["001", "004"]),
        ("-web", &["002", "003"]),
        ("DEBIAN", &["001", "002", "003", "004"]),
        ("Ubuntu", &[]),
    ] {
        assert_eq!(ids(&server, &format!("q=id!=000&search={search}")).await, expected, "{search}");
    }
    server.stop().await;
}

#[tokio::test]
async fn query_language_selects_agents() {
    let server = Server::start().await;
    server.active("web-1", 1, "Wazuh v4.9.0").await;
    server.active("DB-1", 2, "Wazuh v4.14.7").await;
    server.never_connected("new").await;
    server.group("databases").await;
    server.assign(AgentId::new(2), "databases").await;
    for (query, expected) in [
        ("id!=000", &["001", "002", "003"][..]),
        ("id=001,id=3", &["001", "003"]),
        ("id<2", &["000", "001"]),
        ("name=db-1", &["002"]),
        ("(name~1;node_name=node02),status=never_connected", &["002", "003"]),
        ("name~1;(node_name=node02,status=never_connected)", &["002"]),
        ("os.platform=debian;version>wazuh v4.5", &["000", "001", "002"]),
        ("version<Wazuh v4.12.0", &["001"]),
        ("version=4.9.0", &["001"]),
        ("os.version>9", &["000", "001", "002"]),
        ("group=DATABASES", &["002"]),
        ("group!=databases", &["001"]),
        ("group~data", &["002"]),
        ("group=null", &["000", "003"]),
        ("version!=null", &["003"]),
        ("group_config_status=not synced", &["002", "003"]),
        ("status_code=0;status=all", &["000", "001", "002", "003"]),
        ("ip=127.0.0.1", &["000", "001", "002"]),
        // Agent 000 matches no condition on a date, and no query that contains one.
        ("dateAdd<1d", &["001", "002", "003"]),
        ("dateAdd>1d,id=000", &[]),
        ("dateAdd>2020-01-01;lastKeepAlive>1h", &[]),
        ("dateAdd>2020-01-01 00:00:00;lastKeepAlive<1h", &["001", "002"]),
        ("disconnection_time>0", &[]),
    ] {
        let query = query.replace(' ', "%20").replace(';', "%3B");
        assert_eq!(ids(&server, &format!("q={query}")).await, expected, "{query}");
        assert_eq!(total(&server, &format!("q={query}&limit=1")).await, expected.len() as u64, "{query}");
    }
    let seen = server.send("GET /agents?agents_list=002").await.items()[0]["lastKeepAlive"]
        .as_str()
        .unwrap()
        .replace('+', "%2B");
    assert_eq!(
        ids(&server, &format!("q=name=db-1;lastKeepAlive={seen}")).await,
        ["002"],
        "in the format of the response"
    );
    assert_eq!(ids(&server, "q=status=active&name=web-1").await, ["001"]);
    assert_eq!(ids(&server, "q=id!=000&agents_list=000,003&sort=-id").await, ["003"]);
    assert_eq!(ids(&server, "q=id!=000&sort=-name&search=b-1").await, ["001", "002"]);
    assert_eq!(ids(&server, "q=id!=000&sort=name&limit=1&offset=1").await, ["003"]);
    let members = server.send("GET /groups/databases/agents?q=name=db-1,id=1&select=name").await;
    assert_eq!(members.items(), [json!({"id": "002", "name": "DB-1"})]);
    server.stop().await;
}

#[tokio::test]
async fn name_index_pages_equal_sorted_pages() {
    let server = Server::start().await;
    for name in ["web-1", "DB-2", "a1", "node010", "zz"] {
        server.active(name, 1, "Wazuh v4.14.7").await;
    }
    server.never_connected("node0").await;
    assert_eq!(ids(&server, "sort=name").await, ["002", "003", "006", "000", "004", "001", "005"]);
    // With a second sort field, the server cannot use the index.
    for sign in ["", "-"] {
        for others in ["", "&status=active", "&status=disconnected", "&offset=2&limit=3", "&status=active&limit=1"] {
            let (by_index, sorted) = (format!("sort={sign}name{others}"), format!("sort={sign}name,name{others}"));
            assert_eq!(ids(&server, &by_index).await, ids(&server, &sorted).await, "{by_index}");
            assert_eq!(total(&server, &by_index).await, total(&server, &sorted).await, "{by_index}");
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn version_and_os_index_pages_equal_sorted_pages() {
    let server = Server::start().await;
    let label = |text: &str| Some(ShortText::truncated(text));
    // Some values are equal, some similar, and some missing.
    let expected = [
        ("Wazuh v4.14.9", "12", "debian"),
        ("Wazuh v4.9.0", "9.3", "rhel"),
        ("", "12.1", ""),
        ("Wazuh v4.14.10", "9.3", "centos"),
        ("Wazuh v4.9.0", "", "debian"),
        ("Wazuh v4.14.9", "12", "rhel"),
    ];
    for (number, (version, release, platform)) in expected.into_iter().enumerate() {
        let agent = server.silent(&format!("web-{number}"), 1).await;
        let mut info = agent_info(version);
        let system = info.os.make_mut();
        (system.version, system.platform, system.build) = (label(release), label(platform), label(release));
        server.send_agent_info(agent, Epoch::new(1), info).await;
        server.never_connected(&format!("new-{number}")).await;
    }
    server.silent("silent", 2).await;
    let sorted_by_version =
        ["002", "004", "005", "006", "008", "010", "012", "013", "003", "009", "000", "001", "011", "007"];
    assert_eq!(ids(&server, "sort=version").await, sorted_by_version);
    for field in ["version", "os.version", "os.platform", "os.build", "os.name", "os.minor"] {
        for sign in ["", "-"] {
            for page in ["", "&limit=1", "&offset=1&limit=4", "&offset=7&limit=5", "&offset=13", "&offset=14"] {
                // With a second sort field, the server cannot use the counts.
                let (counted, sorted) =
                    (format!("sort={sign}{field}{page}"), format!("sort={sign}{field},{field}{page}"));
                assert_eq!(ids(&server, &counted).await, ids(&server, &sorted).await, "{counted}");
                assert_eq!(total(&server, &counted).await, 14, "{counted}");
            }
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn long_list_equals_its_concatenated_pages() {
    let server = Server::start().await;
    server.many(2_500, "Wazuh v4.14.7").await;
    let query = "q=id!=100&sort=-name&select=name,status";
    let whole = server.send(&format!("GET /agents?limit=100000&{query}")).await;
    assert_eq!((whole.header("content-length"), whole.header("transfer-encoding")), (None, Some("chunked")));
    let mut pages = Vec::new();
    for page in 0..6 {
        let response = server.send(&format!("GET /agents?offset={}&{query}", page * 500)).await;
        assert!(response.header("content-length").is_some());
        pages.extend(response.items());
    }
    assert_eq!((whole.items().len(), whole.items()), (2_500, pages));
    let partial = server.send("GET /agents?limit=100000&agents_list=001,99999").await;
    assert_eq!(partial.failed(), [(1701, vec!["99999".to_owned()])]);
    let pretty = server.send(&format!("GET /agents?limit=100000&pretty=true&{query}")).await;
    assert!(pretty.text.starts_with("{\n   \"data\": {\n      \"affected_items\": [\n"));
    assert_eq!(pretty.json(), whole.json());
    let first = server.send("GET /agents?limit=100000&select=id").await;
    assert_eq!((&first.items()[0]["id"], first.items().len()), (&json!("000"), 2_501));
    server.stop().await;
}

#[tokio::test]
async fn registration_requires_a_unique_name_and_address() {
    let server = Server::quiet(config()).await;
    let created = server.send_json("POST /agents", json!({"name": "sample1"})).await;
    assert_like("agent_create", &created, &[]);
    let key = server.send("GET /agents/001/key").await;
    assert_like("agent_key", &key, &[]);
    assert_eq!(key.items()[0]["key"], created.json()["data"]["key"]);
    let again = server.send_json("POST /agents", json!({"name": "sample1"})).await;
    assert_like("agent_create_duplicate_name", &again, &[]);
    let bad = server.send_json("POST /agents", json!({"name": "sample2", "ip": "bad"})).await;
    assert_like("agent_create_bad_ip", &bad, &[]);
    let long = server.send_json("POST /agents", json!({"name": "x".repeat(129)})).await;
    assert_eq!((long.status.as_u16(), long.error()), (400, 1738));
    for (name, ip, status) in [
        ("ipv6", "2001:db8::1", 200),
        ("ipv6-again", "2001:0DB8:0::1", 400),
        ("network", "10.0.0.0/8", 200),
        ("same-network", "10.0.0.0/8", 200),
        ("single", "10.0.0.7", 200),
        ("single-again", "10.0.0.7/32", 400),
        ("host-bits", "10.0.0.1/8", 400),
        ("any-1", "ANY", 200),
        ("any-2", "any", 200),
        ("node01", "any", 400),
        ("empty", "", 400),
        ("with space", "any", 400),
    ] {
        let response = server.send_json("POST /agents", json!({"name": name, "ip": ip})).await;
        assert_eq!(response.status, status, "{name}: {response:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn force_replaces_an_agent_that_may_be_replaced() {
    let server = Server::start().await;
    server.never_connected("agent1").await;
    let forced = |after: Value| json!({"name": "agent1", "force": {"after_registration_time": after}});
    assert_eq!(server.send_json("POST /agents", forced(json!("1h"))).await.error(), 1705);
    let replaced = server.send_json("POST /agents", forced(json!(0))).await;
    assert_eq!(replaced.json()["data"]["id"], "002", "{replaced:?}");
    assert_eq!(ids(&server, "name=agent1").await, ["002"]);
    server.open(AgentId::new(2), 1, true).await;
    assert_eq!(server.send_json("POST /agents", forced(json!("0"))).await.error(), 1705);
    server.stop().await;
}

#[tokio::test]
async fn insert_accepts_an_id_and_a_key() {
    let server = Server::start().await;
    let insert = async |body: Value| server.send_json("POST /agents/insert", body).await;
    let key = "Az09".repeat(16);
    let inserted = insert(json!({"name": "sample3", "ip": "10.9.9.9", "id": "4001", "key": key})).await;
    assert_like("agent_insert", &inserted, &[]);
    assert_eq!(inserted.json()["data"]["id"], "4001");
    let line = STANDARD.decode(inserted.json()["data"]["key"].as_str().unwrap()).unwrap();
    assert_eq!(String::from_utf8(line).unwrap(), format!("4001 sample3 10.9.9.9 {key}"));
    let again = insert(json!({"name": "sample4", "id": "04001", "key": key})).await;
    assert_like("agent_insert_duplicate_id", &again, &[]);
    let quick = server.send("POST /agents/insert/quick?agent_name=sample5").await;
    assert_like("agent_insert_quick", &quick, &[]);
    assert_eq!(quick.json()["data"]["id"], "4002");
    assert_eq!(insert(json!({"name": "low", "id": "007"})).await.json()["data"]["id"], "007");
    assert_eq!(insert(json!({"name": "next"})).await.json()["data"]["id"], "4003");
    assert_eq!(server.send("DELETE /agents?agents_list=007&status=all&older_than=0s").await.error(), 0);
    assert_eq!(insert(json!({"name": "other", "id": "007"})).await.error(), 1708, "the id belongs to another name");
    for (body, error) in [
        (json!({"name": "ip-taken", "ip": "10.9.9.9"}), 1706),
        (json!({"name": "sample5"}), 1705),
        (json!({"name": "node01"}), 1705),
        (json!({"name": "x".repeat(129)}), 1738),
        (json!({"name": "sample5", "id": "4003"}), 1708),
        (json!({"name": "sample5", "id": "4003", "force": {"after_registration_time": 0}}), 1708),
    ] {
        let response = insert(body.clone()).await;
        assert_eq!((response.status.as_u16(), response.error()), (400, error), "{body}");
    }
    for body in [
        json!({"name": "x1", "key": "short"}),
        json!({"name": "x1", "key": "-".repeat(64)}),
        json!({"name": "x1", "id": "1"}),
        json!({"name": "x1", "id": "000"}),
        json!({"name": "x1", "id": "100000000"}),
        json!({"name": "x1", "id": "99999999999"}),
        json!({"name": "x1", "id": 5000}),
        json!({"name": "x1", "nope": 1}),
        json!({"id": "5000"}),
    ] {
        let response = insert(body.clone()).await;
        assert_eq!((response.status.as_u16(), response.json().get("error")), (400, None), "{body}");
    }
    let long = format!("agent_name={}", "x".repeat(129));
    for query in ["", "agent_name=", "agent_name=a%20b", &long, "agent_name=x1&ip=any"] {
        let response = server.send(&format!("POST /agents/insert/quick?{query}")).await;
        assert_eq!((response.status.as_u16(), response.json().get("error")), (400, None), "{query}");
    }
    assert_eq!(server.send("POST /agents/insert/quick?agent_name=sample5").await.error(), 1705);
    server.stop().await;
}

/// A container image for agents does this at each start, to keep its history.
#[tokio::test]
async fn removed_agent_gets_its_id_back() {
    let server = Server::start().await;
    assert_eq!(server.send_json("POST /agents", json!({"name": "worker-a"})).await.json()["data"]["id"], "001");
    let insert = async |name: &str| server.send_json("POST /agents/insert", json!({"name": name, "id": "001"})).await;
    for _ in 0..5 {
        assert_eq!(server.send("DELETE /agents?agents_list=001&status=all&older_than=0s").await.error(), 0);
        assert_eq!(insert("worker-b").await.error(), 1708);
        assert_eq!(insert("worker-a").await.json()["data"]["id"], "001");
    }
    assert_eq!(server.send_json("POST /agents", json!({"name": "worker-b"})).await.json()["data"]["id"], "002");
    server.stop().await;
}

#[tokio::test]
async fn insert_replaces_eligible_agents_by_default() {
    let server = Server::start().await;
    server.never_connected("agent1").await;
    let insert = async |force: Value| {
        let body = json!({"name": "agent1", "force": force});
        server.send_json("POST /agents/insert", body).await
    };
    assert_eq!(insert(json!({})).await.error(), 1705, "registered less than one hour ago");
    assert_eq!(insert(json!({"enabled": false, "after_registration_time": 0})).await.error(), 1705);
    let replaced = insert(json!({"after_registration_time": 0})).await;
    assert_eq!(replaced.json()["data"]["id"], "002", "{replaced:?}");
    server.stop().await;
}

#[tokio::test]
async fn only_insert_replaces_an_agent_without_force() {
    let server = Server::start().await;
    let old = |id: &str| json!({"id": id, "name": id, "address": "any", "key": id, "registered_at": 1_700_000_000});
    let import = json!({"through": "002", "agents": [old("001"), old("002")]});
    assert_eq!(server.send_json("POST /v1/import/agents", import).await.json()["written"], true);
    assert_eq!(server.send_json("POST /agents", json!({"name": "001"})).await.error(), 1705);
    assert_eq!(server.send("POST /agents/insert/quick?agent_name=001").await.error(), 1705);
    let forced = server.send_json("POST /agents", json!({"name": "001", "force": {}})).await;
    assert_eq!(forced.json()["data"]["id"], "003", "an empty object enables it: {forced:?}");
    let inserted = server.send_json("POST /agents/insert", json!({"name": "002"})).await;
    assert_eq!(inserted.json()["data"]["id"], "004", "{inserted:?}");
    server.stop().await;
}

#[tokio::test]
async fn removal_reports_each_listed_agent_that_it_skips() {
    let server = Server::start().await;
    server.never_connected("agent1").await;
    assert_like("agents_delete_missing_parameter", &server.send("DELETE /agents?agents_list=001").await, &[]);
    assert_eq!(server.send("DELETE /agents?status=all").await.status, 400);
    let young = server.send("DELETE /agents?agents_list=001&status=all").await;
    assert_like("agents_delete_not_eligible", &young, &[]);
    let empty = server.send("DELETE /agents?agents_list=all&status=never_connected&name=nobody").await;
    assert_like("agents_delete_implicit_none", &empty, &[]);
    let other = server.send("DELETE /agents?agents_list=001,9999&status=all&older_than=0s&name=nobody").await;
    assert_eq!(other.failed(), [(1701, vec!["9999".to_owned()]), (1731, vec!["001".to_owned()])]);
    let wrong_status = server.send("DELETE /agents?agents_list=001&status=active&older_than=0s").await;
    assert_eq!(wrong_status.failed(), [(1731, vec!["001".to_owned()])]);
    let queried = server.send("DELETE /agents?agents_list=001&status=all&older_than=0s&q=name!=agent1").await;
    assert_eq!(queried.failed(), [(1731, vec!["001".to_owned()])]);
    assert_eq!(server.send("DELETE /agents?agents_list=001&status=all&q=nope=1").await.error(), 1408);
    let partial = server.send("DELETE /agents?agents_list=000,9999,001&status=all&older_than=0s").await;
    assert_like("agents_delete_partial", &partial, &[]);
    assert_eq!(ids(&server, "").await, ["000"]);
    assert_eq!(server.never_connected("agent1").await, AgentId::new(2));
    server.stop().await;
}

#[tokio::test]
async fn removal_of_all_does_not_report_skipped_agents() {
    let server = Server::start().await;
    server.active("agent1", 1, "Wazuh v4.14.7").await;
    server.never_connected("agent2").await;
    server.never_connected("agent3").await;
    let response =
        server.send("DELETE /agents?agents_list=all,9999&status=never_connected&older_than=0s&q=name=agent2").await;
    assert_eq!((response.items(), response.error()), (vec![json!("002")], 0));
    let response = server.send("DELETE /agents?agents_list=all&status=never_connected&older_than=0s&purge=true").await;
    assert_eq!((response.items(), response.error()), (vec![json!("003")], 0));
    assert_eq!(ids(&server, "").await, ["000", "001"]);
    server.stop().await;
}

#[tokio::test]
async fn manager_and_unknown_agents_have_no_key() {
    let server = Server::start().await;
    assert_like("agent_key_000", &server.send("GET /agents/000/key").await, &[]);
    assert_eq!(server.send("GET /agents/999/key").await.failed(), [(1701, vec!["999".to_owned()])]);
    assert_eq!(server.send("GET /agents/1/key").await.status, 400);
    server.stop().await;
}

#[tokio::test]
async fn the_manager_of_an_agent_is_the_host_of_its_node() {
    let server = Server::start().await;
    let uname = Some(ShortText::truncated("Linux |host02 |6.1"));
    let renew = RenewLease {
        node: NodeId::new(2),
        name: "node02".parse().unwrap(),
        generation: Generation::new(1),
        lease: Millis::from_secs(3600),
        address: "127.0.0.1".parse().unwrap(),
        version: "0.1.0".parse().unwrap(),
        system: Some(Shared::new(NodeSystem { uname, ..NodeSystem::default() })),
        responses: None,
        events: None,
    };
    assert_eq!(server.propose(Change::RenewLease(renew)).await, Outcome::Done);
    server.active("agent1", 1, "Wazuh v4.14.7").await;
    server.active("agent2", 2, "Wazuh v4.14.7").await;
    let listed = server.send("GET /agents?q=id!=000&select=manager,node_name").await;
    let expected = [
        json!({"id": "001", "manager": "host", "node_name": "node01"}),
        json!({"id": "002", "manager": "host02", "node_name": "node02"}),
    ];
    assert_eq!(listed.items(), expected);
    server.stop().await;
}
