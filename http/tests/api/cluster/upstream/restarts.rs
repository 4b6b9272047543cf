//! Restarts of the managers of two nodes.

use std::time::Duration;

use muster_http::{Api, ApiConfig};
use serde_json::{Value, json};

use super::answers::failure;
use super::before;
use super::manager::{Manager, recorded};
use crate::support::server::{Server, config, eventually};

const VALIDATION: &str = "GET /manager/configuration/validation";
const STATISTICS: &str = "GET /manager/daemons/stats";
const RESTART: &str = "PUT /manager/restart";

struct Site {
    server: Server,
    other: Api,
    managers: [Manager; 2],
}

impl Site {
    async fn start() -> Self {
        let managers = [Manager::start().await, Manager::start().await];
        for manager in &managers {
            manager.responds(VALIDATION, recorded("valid"));
            manager.responds(STATISTICS, recorded("statistics of analysisd"));
            manager.responds(RESTART, recorded("restart accepted"));
        }
        let server = before(managers[0].config()).await;
        let other = server.start_other(ApiConfig { upstream: Some(managers[1].config()), ..config() }).await;
        Self { server, other, managers }
    }

    async fn restarts(&self) -> Vec<Value> {
        let members = self.server.send("GET /v1/cluster/members").await.json();
        members["members"].as_array().unwrap().iter().map(|member| member["manager_restart"].clone()).collect()
    }

    async fn until_states(&self, expected: [&str; 2]) {
        let has_states = async || self.restarts().await.iter().map(|restart| &restart["state"]).eq(&expected);
        eventually(&format!("the managers are {expected:?}"), has_states).await;
    }

    /// Lets a manager go through its restart.
    async fn finish_restart(&self, number: usize) {
        let manager = &self.managers[number];
        eventually("the manager gets the request", async || manager.count(RESTART) == 1).await;
        for response in ["statistics of analysisd", "restarting"] {
            let asked = manager.count(STATISTICS);
            manager.responds(STATISTICS, recorded(response));
            eventually("the leader keeps asking", async || manager.count(STATISTICS) > asked + 1).await;
            assert_eq!(self.restarts().await[number]["state"], "restarting");
        }
        let mut restarted = recorded("statistics of analysisd");
        restarted["body"]["data"]["affected_items"][0]["uptime"] = json!("2040-01-01T00:00:00+00:00");
        manager.responds(STATISTICS, restarted);
    }

    fn requests(&self) -> [usize; 2] {
        self.managers.each_ref().map(|manager| manager.count(RESTART))
    }

    async fn stop(self) {
        self.other.stop(Duration::from_millis(500)).await;
        self.server.stop().await;
    }
}

#[tokio::test]
async fn managers_restart_one_after_the_other() {
    let site = Site::start().await;
    assert_eq!(site.server.send("PUT /cluster/restart").await.status, 202);
    site.until_states(["restarting", "ordered"]).await;
    assert_eq!(site.server.send("PUT /cluster/restart").await.status, 409, "the first one may have read its file");
    site.finish_restart(0).await;
    site.until_states(["restarted", "restarting"]).await;
    site.finish_restart(1).await;
    site.until_states(["restarted", "restarted"]).await;
    assert_eq!(site.requests(), [1, 1]);
    site.stop().await;
}

#[tokio::test]
async fn invalid_configuration_restarts_nothing() {
    let site = Site::start().await;
    site.managers[1].responds(VALIDATION, recorded("invalid"));
    let refused = site.server.send("PUT /cluster/restart").await;
    assert_eq!((refused.items(), refused.failed()), (vec![], vec![(1908, vec!["node02".to_owned()])]));
    assert!(failure(&refused).1.contains("no_such_element"), "{refused:?}");
    assert!(site.server.view().await.control.nodes().all(|node| node.restart.is_none()));

    assert_eq!(site.server.send("PUT /cluster/restart?managers=false").await.items().len(), 2);
    assert_eq!((site.restarts().await, site.requests()), (vec![Value::Null; 2], [0, 0]));
    site.stop().await;
}

#[tokio::test]
async fn configuration_that_breaks_after_the_order_ends_the_restarts() {
    let site = Site::start().await;
    assert_eq!(site.server.send("PUT /cluster/restart").await.status, 202);
    site.managers[1].responds(VALIDATION, recorded("invalid"));
    site.finish_restart(0).await;
    site.until_states(["restarted", "refused"]).await;
    let restarts = site.restarts().await;
    assert!(restarts[1]["reason"].to_string().contains("no_such_element"), "{restarts:?}");
    assert!(site.server.view().await.control.nodes().all(|node| node.restart.is_none()));
    assert_eq!(site.requests(), [1, 0]);
    site.stop().await;
}
