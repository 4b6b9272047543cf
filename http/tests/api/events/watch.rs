//! `GET /v1/watch`: state changes as server-sent events.

use std::time::Duration;

use muster_api::watch::WatchEvent;
use muster_control::{
    AgentId, Change, CommandId, CommandKind, IssueCommand, Millis, Outcome, Poll, PollKind, RecordPolls, Selector,
    Timestamp,
};
use reqwest::{RequestBuilder, Response};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::security::permissions::AGENT_001;
use crate::support::server::{ApiResponse, Server, WAIT_TIMEOUT, agent_info, config, config_with, eventually};

/// A client of `/v1/watch`.
struct Watch {
    response: Response,
    text: String,
}

#[derive(Clone, Debug, PartialEq)]
struct Event {
    id: String,
    name: String,
    data: Value,
}

impl Event {
    fn index(&self) -> u64 {
        self.id.split('.').next().unwrap().parse().unwrap()
    }
}

impl Watch {
    async fn of(request: RequestBuilder) -> Self {
        let response = request.send().await.unwrap();
        assert_eq!(
            (response.status().as_u16(), &response.headers()["content-type"]),
            (200, &"text/event-stream".parse().unwrap())
        );
        Self { response, text: String::new() }
    }

    async fn start(server: &Server, query: &str) -> Self {
        let mut watch = Self::of(server.request("GET", &format!("/v1/watch?{query}"))).await;
        let start = watch.next().await;
        assert_eq!(start.name, "start", "{start:?}");
        watch
    }

    /// Returns the next block of lines, or `None` at the end.
    async fn block(&mut self) -> Option<String> {
        loop {
            if let Some((block, rest)) = self.text.split_once("\n\n") {
                let block = block.to_owned();
                self.text = rest.to_owned();
                return Some(block);
            }
            let chunk =
                timeout(WAIT_TIMEOUT, self.response.chunk()).await.unwrap_or_else(|_| panic!("timeout without data"));
            self.text.push_str(std::str::from_utf8(&chunk.unwrap()?).unwrap());
        }
    }

    /// Returns the next event.
    async fn next(&mut self) -> Event {
        let event = async {
            loop {
                let block = self.block().await.unwrap_or_else(|| panic!("the stream has ended"));
                let field = |name: &str| block.lines().find_map(|line| line.strip_prefix(name)).map(str::to_owned);
                if let (Some(id), Some(name), Some(data)) = (field("id: "), field("event: "), field("data: ")) {
                    let data: Value = serde_json::from_str(&data).unwrap();
                    let event = json!({"event": name, "data": data});
                    let typed: WatchEvent = serde_json::from_value(event.clone()).unwrap();
                    assert_eq!(json!(typed), event, "the type of the API has all fields of the event");
                    return Event { id, name, data };
                }
            }
        };
        timeout(WAIT_TIMEOUT, event).await.unwrap_or_else(|_| panic!("timeout with heartbeats only"))
    }

    /// Returns the next `count` events.
    async fn take(&mut self, count: usize) -> Vec<Event> {
        let mut events = Vec::with_capacity(count);
        for _ in 0..count {
            events.push(self.next().await);
        }
        events
    }

    /// Returns all events up to the last one of this entry, or of a later one.
    async fn until(&mut self, index: u64) -> Vec<Event> {
        let mut events = Vec::new();
        loop {
            events.push(self.next().await);
            if events.last().unwrap().id.parse::<u64>().is_ok_and(|id| id >= index) {
                return events;
            }
        }
    }
}

async fn index(server: &Server) -> u64 {
    server.view().await.index.get()
}

fn names(events: &[Event]) -> Vec<&str> {
    events.iter().map(|event| event.name.as_str()).collect()
}

fn last<'a>(events: &'a [Event], name: &str) -> &'a Value {
    &events.iter().rev().find(|event| event.name == name).unwrap_or_else(|| panic!("no {name} in {events:?}")).data
}

async fn issue(server: &Server) -> CommandId {
    let issue = IssueCommand::new(CommandKind::Restart, Selector::All, None, Millis::from_secs(300));
    match server.propose(Change::IssueCommand(issue)).await {
        muster_control::Outcome::Issued(issued) => issued.command,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn events_match_the_lists_and_follow_log_order() {
    let server = Server::quiet(config()).await;
    let before = index(&server).await;
    let mut watch = Watch::of(server.request("GET", "/v1/watch")).await;
    let start = watch.next().await;
    assert_eq!((start.data, start.id), (json!({"revision": before + 1}), before.to_string()));

    server.group("web").await;
    let agent = server.active("agent1", 1, "Wazuh v4.14.7").await;
    server.assign(agent, "web").await;
    let command = issue(&server).await;
    let mut events = watch.until(command.get()).await;
    assert_eq!(
        names(&events),
        // The group; the agent, which joins the default group when it connects; its agent info; the checksum of its
        // files; another group of the agent.
        ["group", "agent", "group", "agent", "session", "agent", "agent", "group", "agent", "command", "delivery"],
        "{events:?}"
    );
    let ids: Vec<(u64, String)> = events.iter().map(|event| (event.index(), event.id.clone())).collect();
    assert!(ids.windows(2).all(|pair| pair[0].0 <= pair[1].0), "{ids:?}");
    for pair in ids.windows(2) {
        assert_eq!(pair[0].1.contains('.'), pair[0].0 == pair[1].0, "only the last id of an entry has no dot: {ids:?}");
    }

    assert_eq!(*last(&events, "agent"), server.send("GET /agents?agents_list=001").await.items()[0]);
    assert_eq!(*last(&events, "group"), server.send("GET /groups?groups_list=web").await.items()[0]);
    let shown = server.send(&format!("GET /v1/commands/{command}", command = command.get())).await.json();
    assert_eq!(*last(&events, "command"), shown["command"]);
    let mut delivery = last(&events, "delivery").clone();
    assert_eq!(delivery.as_object_mut().unwrap().remove("command"), Some(json!(command.get())));
    delivery["name"] = json!("agent1"); // only the list has names
    assert_eq!(delivery, shown["deliveries"][0]);
    let session = last(&events, "session");
    assert_eq!((&session["agent"], &session["node"], &session["epoch"]), (&json!("001"), &json!("node01"), &json!(1)));

    let role = server.send_json("POST /security/roles", json!({"name": "readers"})).await;
    let mut received = watch.next().await;
    assert_eq!(received.name, "security");
    assert_eq!(received.data.as_object_mut().unwrap().remove("kind"), Some(json!("role")));
    assert_eq!(received.data, role.items()[0]);

    server.send("DELETE /agents?agents_list=001&status=all&older_than=0s").await;
    events = watch.until(index(&server).await).await;
    assert_eq!(*last(&events, "agent"), json!({"id": "001", "removed": true}));
    assert_eq!(*last(&events, "session"), json!({"agent": "001", "removed": true}));
    assert_eq!(last(&events, "delivery")["stage"], "cancelled");
    server.send("DELETE /groups?groups_list=web").await;
    assert_eq!(watch.next().await.data, json!({"name": "web", "removed": true}));
    server.stop().await;
}

#[tokio::test]
async fn filters_select_events_and_report_departures() {
    let server = Server::quiet(config()).await;
    let agents = [server.never_connected("one").await, server.never_connected("two").await];
    server.group("web").await;
    let mut in_group = Watch::start(&server, "kinds=agent,session&groups=web").await;
    let mut second = Watch::start(&server, "kinds=Agent&agents=002,9999999999").await;
    let mut sessions = Watch::start(&server, "kinds=session").await;
    server.assign(agents[0], "web").await;
    server.open(agents[0], 1, true).await;
    server.open(agents[1], 1, true).await;
    let left = server.send("DELETE /agents/001/group/web").await;
    assert_eq!(left.status, 200, "{left:?}");

    let events = in_group.take(5).await;
    assert_eq!(names(&events), ["agent", "agent", "session", "agent", "session"], "{events:?}");
    assert_eq!(events[2].data["epoch"], 1);
    assert_eq!(events[3].data, json!({"id": "001", "removed": true}));
    assert_eq!(events[4].data, json!({"agent": "001", "removed": true}));
    let event = second.next().await;
    assert_eq!((&event.data["id"], &event.data["status"]), (&json!("002"), &json!("pending")));
    let received: Vec<Value> = sessions.take(2).await.into_iter().map(|event| event.data["agent"].clone()).collect();
    assert_eq!(received, ["001", "002"], "each session once, independent of the agent's groups");
    server.open(agents[0], 2, true).await;
    assert_eq!(sessions.next().await.data["node"], "node02");
    server.stop().await;
}

#[tokio::test]
async fn agents_without_a_connection_have_sessions_without_a_node() {
    let server = Server::quiet(config()).await;
    let agent = server.never_connected("agent1").await;
    let mut watch = Watch::start(&server, "kinds=agent,session").await;
    for (second, kind) in [(1, PollKind::Startup), (2, PollKind::Notify), (3, PollKind::Shutdown)] {
        let read_at = server.view().await.index;
        let at = Timestamp::from_millis(second * 1_000);
        let poll = Poll { agent, kind, at, read_at, info: Some(agent_info("Wazuh v5.0.0")), started_at: None };
        let outcome = server.propose(Change::RecordPolls(RecordPolls { polls: vec![poll] })).await;
        assert!(matches!(&outcome, Outcome::Agents(response) if response.refused.is_empty()), "{outcome:?}");
    }
    let events = watch.take(5).await;
    assert_eq!(names(&events), ["agent", "session", "agent", "agent", "session"], "{events:?}");
    let statuses = [0, 2, 3].map(|event: usize| events[event].data["status"].clone());
    assert_eq!(statuses, ["pending", "active", "disconnected"]);
    let opened_at = events[1].data["opened_at"].clone();
    assert!(opened_at.is_string(), "{events:?}");
    let open = json!({"agent": "001", "epoch": 1, "node": null, "opened_at": opened_at, "peer": null});
    assert_eq!(events[1].data, open);
    assert_eq!(events[4].data, json!({"agent": "001", "removed": true}));
    server.stop().await;
}

#[tokio::test]
async fn resumed_watch_has_no_gaps_or_duplicates() {
    let server = Server::quiet(config()).await;
    let count = server.many(1_500, "Wazuh v4.14.7").await;
    let from = index(&server).await; // the entry that opens all sessions
    let query = format!("/v1/watch?kinds=agent&from={from}");
    let ids = |events: &[Event]| -> Vec<String> {
        events.iter().map(|event| event.data["id"].as_str().unwrap().to_owned()).collect()
    };
    let all: Vec<String> = (1..=count).map(|id| AgentId::new(u32::try_from(id).unwrap()).to_string()).collect();
    // The connection ends in the middle of an entry, between its parts, and at its end.
    for (first, second) in [(1, 700), (250, 250), (500, 1), (1_499, 0)] {
        let mut received = Vec::new();
        let mut last: Option<String> = None;
        for part in [first, second, count - first - second] {
            let request = server.request("GET", &query);
            let request = last.iter().fold(request, |request, id| request.header("last-event-id", id));
            let mut watch = Watch::of(request).await;
            let start = watch.next().await;
            assert_eq!(start.name, "start");
            let events = watch.take(part).await;
            last = events.last().map(|event| event.id.clone()).or(last);
            received.extend(ids(&events));
        }
        assert_eq!(received, all, "{first} and {second}");
    }
    server.stop().await;
}

#[tokio::test]
async fn expired_position_gives_a_gap_event() {
    let server = Server::quiet(config()).await;
    let from = index(&server).await + 1;
    server.group("known").await;
    let mut known = Watch::start(&server, &format!("from={from}")).await;
    assert_eq!(known.next().await.data["name"], "known");
    drop(known);
    server.many(1_500, "Wazuh v4.14.7").await; // twice as many objects as the change feed stores
    let now = index(&server).await;
    // The change feed gets the objects only after the responses.
    let is_dropped = async || server.replica().oldest_change().get() > from;
    eventually("the change feed has dropped the group", is_dropped).await;
    let mut watch = Watch::start(&server, &format!("from={from}&kinds=group")).await;
    let gap = watch.next().await;
    assert_eq!((gap.name.as_str(), gap.id.as_str(), gap.data), ("gap", &*now.to_string(), json!({"revision": now})));
    let read = server.send("GET /groups").await;
    assert!(
        read.header("muster-index").unwrap().parse::<u64>().unwrap() >= now,
        "the client can read the current state from there"
    );
    server.group("later").await;
    assert_eq!(watch.next().await.data["name"], "later");
    server.stop().await;
}

#[tokio::test]
async fn watch_sends_only_readable_objects() {
    let server = Server::quiet(config()).await;
    server.never_connected("agent1").await;
    let from = index(&server).await;
    let token = server.user_with("reader", AGENT_001).await;
    let other = server.never_connected("agent2").await;
    server.group("web").await;
    server.open(other, 1, true).await;
    let command = issue(&server).await;
    server.open(AgentId::new(1), 1, true).await;
    let end = index(&server).await;
    let mut watch = Watch::of(server.bare("GET", &format!("/v1/watch?from={from}")).bearer_auth(&token)).await;
    let events = watch.until(end).await;
    assert_eq!(names(&events), ["start", "agent", "agent", "session"], "{events:?}");
    assert!(events[1..3].iter().all(|event| event.data["id"] == "001"), "{events:?}");
    assert!(command.get() < end);
    server.stop().await;
}

#[tokio::test]
async fn revoked_token_ends_the_watch() {
    let server = Server::quiet(config_with(|api| api.token_lifetime = Duration::from_secs(10))).await;
    let mut expiring = Watch::start(&server, "").await;
    let token = server.log_in("other").await;
    let mut revoked = Watch::of(server.bare("GET", "/v1/watch").bearer_auth(&token)).await;
    assert_eq!(revoked.next().await.name, "start");
    let response = ApiResponse::of(server.bare("DELETE", "/security/user/authenticate").bearer_auth(&token)).await;
    assert_eq!(response.status, 200, "{response:?}");
    let end = revoked.next().await;
    assert_eq!((end.name.as_str(), end.data), ("end", json!({"reason": "token_revoked"})));
    assert_eq!(revoked.block().await, None);
    let end = expiring.next().await;
    assert_eq!((end.name.as_str(), end.data), ("end", json!({"reason": "token_expired"})));
    server.stop().await;
}

#[tokio::test]
async fn watch_ends_with_its_api_key() {
    let server = Server::quiet(config()).await;
    let watch = async |token: &str| {
        let mut watch = Watch::of(server.bare("GET", "/v1/watch").bearer_auth(token)).await;
        assert_eq!(watch.next().await.name, "start");
        watch
    };
    let (id, token) = server.api_key("revoked", "1d", json!({"actions": ["group:read"]})).await;
    let mut revoked = watch(&token).await;
    let (_, token) = server.api_key("expiring", "10s", json!({"actions": ["cluster:status"]})).await;
    let mut expiring = watch(&token).await;
    server.never_connected("hidden").await;
    server.group("web").await;
    assert_eq!(revoked.next().await.data["name"], "web");
    assert_eq!(server.send(&format!("DELETE /v1/api-keys/{id}")).await.status, 200);
    assert_eq!(revoked.next().await.data, json!({"reason": "token_revoked"}));
    assert_eq!(revoked.block().await, None);
    assert_eq!(expiring.next().await.data, json!({"reason": "token_expired"}));
    assert_eq!(server.send_as(&token, "GET /cluster/status").await.status, 401);
    assert_eq!(server.send("GET /v1/api-keys").await.json()["items"][0]["expired"], true);
    server.stop().await;
}

#[tokio::test]
async fn invalid_watch_requests_are_refused() {
    let server = Server::quiet(config()).await;
    for query in [
        "from=x",
        "from=-1",
        "from=99999999999999999999",
        "from=1000000",
        "kinds=agents",
        "kinds=",
        "agents=x",
        "groups=a/b",
        "pretty=1",
        "limit=1",
    ] {
        let response = server.send(&format!("GET /v1/watch?{query}")).await;
        assert_eq!((response.status.as_u16(), &response.json()["type"]), (400, &json!("/problems/schema")), "{query}");
    }
    for (name, value) in [("last-event-id", "x"), ("last-event-id", "1000000.1"), ("muster-consistency", "stale")] {
        let response = ApiResponse::of(server.request("GET", "/v1/watch").header(name, value)).await;
        assert_eq!(response.status, 400, "{name}: {value}");
    }
    assert_eq!(server.send("POST /v1/watch").await.status, 405);
    assert_eq!(ApiResponse::of(server.bare("GET", "/v1/watch")).await.status, 401);
    server.stop().await;
}

#[tokio::test]
async fn watches_are_limited_and_notified_at_shutdown() {
    let server = Server::quiet(config_with(|api| api.max_watchers = 1)).await;
    let watch = Watch::start(&server, "").await;
    let refused = server.send("GET /v1/watch").await;
    assert_eq!((refused.status.as_u16(), &refused.json()["type"]), (503, &json!("/problems/unavailable")));
    drop(watch);
    eventually("the stream is no longer counted", async || {
        server.request("GET", "/v1/watch").send().await.unwrap().status() == 200
    })
    .await;
    eventually("the stream is no longer counted", async || {
        let metrics = ApiResponse::of(server.bare("GET", "/metrics")).await;
        metrics.text.contains("muster_http_watchers 0")
    })
    .await;
    let mut watch = Watch::start(&server, "").await;
    server.stop().await;
    let end = watch.next().await;
    assert_eq!((end.name.as_str(), end.data), ("end", json!({"reason": "node_stops"})));
    assert_eq!(watch.block().await, None);
}

#[tokio::test]
#[ignore = "slow"]
async fn idle_watch_reports_its_position_in_comments() {
    let server = Server::quiet(config()).await;
    let mut watch = Watch::start(&server, "kinds=node").await;
    server.group("web").await;
    let reached = index(&server).await;
    let block = watch.block().await.unwrap();
    let (comment, id) = block.split_once('\n').unwrap();
    let id: u64 = id.strip_prefix("id: ").unwrap().parse().unwrap();
    assert!(comment.starts_with(':') && id >= reached, "{block}");
    server.stop().await;
}
