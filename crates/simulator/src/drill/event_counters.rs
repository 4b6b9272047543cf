//! Reads how many log lines of the drill have reached the analysis daemons.
//!
//! Wazuh's daemon counts events by agent, but forgets an agent that leaves its host, and the API asks only the agent's
//! present host. So these counters cannot follow a drain. A muster node therefore counts the drill's lines itself, when its
//! daemon has accepted them (`crates/gateway/src/events/drill_count.rs`).

use std::cell::RefCell;
use std::collections::BTreeMap;

use muster_api::wazuh::agent_queries::GetAgentDaemonStatistics;
use serde_json::Value;

use super::api::{Api, text};
use super::judge::Tally;
use super::target::Node;

/// Path of an agent's log lines in its statistics from Wazuh's analysis daemon.
const LOG_LINES: &str =
    "/metrics/events/received_breakdown/decoded_breakdown/modules_breakdown/logcollector_breakdown/others";

/// The place of one counter.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    /// A muster node.
    Node(&'a Node),
    /// The Wazuh manager of the agent with this id.
    Agent(&'a str),
}

/// The value of one counter.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Reading {
    /// When the counter started from 0.
    since: String,
    tally: Tally,
    /// Whether it counts at an analysis daemon. A node without a manager counts what it receives.
    is_at_daemon: bool,
}

/// The newest values of all counters, also of those that have ended.
#[derive(Default)]
pub(super) struct EventCounters {
    /// The counters of each source, the oldest first.
    readings: RefCell<BTreeMap<String, Vec<Reading>>>,
}

impl EventCounters {
    /// Reads one counter.
    ///
    /// # Errors
    /// Returns the reason if there is no value.
    pub(super) async fn read(&self, api: &Api, source: Source<'_>) -> Result<(), String> {
        match source {
            Source::Node(Node { name, api: url, .. }) => {
                let url = url.as_ref().ok_or_else(|| format!("the API of {name} is unknown: set --node-api"))?;
                let metrics = api.metrics(url).await.map_err(|cause| format!("cannot read {url}/metrics: {cause}"))?;
                self.keep(name, of_metrics(&metrics).ok_or_else(|| format!("{name} runs a version before 0.8.0"))?);
            }
            Source::Agent(id) => {
                let request = GetAgentDaemonStatistics::request(id).with_parameter("daemons_list", "wazuh-analysisd");
                let reply = api.send_to_any(&request).await.map_err(|error| error.to_string())?;
                let reading = of_statistics(&reply.body).map_err(|cause| format!("agent {id}: {cause}"))?;
                reading.into_iter().for_each(|reading| self.keep(id, reading));
            }
        }
        Ok(())
    }

    fn keep(&self, source: &str, reading: Reading) {
        let mut readings = self.readings.borrow_mut();
        let counters = readings.entry(source.to_owned()).or_default();
        counters.retain(|counter| counter.since != reading.since);
        counters.push(reading);
    }

    /// Returns whether any counter is at an analysis daemon.
    pub(super) fn has_daemon(&self) -> bool {
        self.readings.borrow().values().flatten().any(|counter| counter.is_at_daemon)
    }

    /// Returns the sum of the counters. If any node has a manager, an event that ends on a node without one is missing.
    pub(super) fn total(&self) -> Tally {
        let (has_daemon, readings) = (self.has_daemon(), self.readings.borrow());
        readings.values().flatten().filter(|it| it.is_at_daemon == has_daemon).map(|counter| counter.tally).sum()
    }

    /// Returns the number of events that one source has counted.
    pub(super) fn events_of(&self, source: Source<'_>) -> u64 {
        let name = match source {
            Source::Node(node) => node.name.as_str(),
            Source::Agent(id) => id,
        };
        self.readings.borrow().get(name).into_iter().flatten().map(|counter| counter.tally.events).sum()
    }

    /// Returns how often a counter has started again.
    pub(super) fn resets(&self) -> usize {
        self.readings.borrow().values().map(|counters| counters.len() - 1).sum()
    }
}

fn of_metrics(metrics: &str) -> Option<Reading> {
    let value = |name: &str| metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
    Some(Reading {
        since: value("muster_drill_count_start_seconds").map(|seconds: u64| seconds.to_string())?,
        tally: Tally {
            events: value("muster_drill_events_total")?,
            numbers: value("muster_drill_event_numbers_total"),
        },
        is_at_daemon: value("muster_drill_count_at_daemon")? == 1,
    })
}

/// Returns `None` if the daemon has no event of the agent.
fn of_statistics(body: &Value) -> Result<Option<Reading>, String> {
    let Some(agents) = body["data"]["affected_items"][0]["agents"].as_array() else {
        return Err(body["data"]["failed_items"][0]["error"]["message"].as_str().unwrap_or("no statistics").to_owned());
    };
    let reading = |agent: &Value| {
        let events = agent.pointer(LOG_LINES).and_then(Value::as_u64).ok_or("its statistics have no log lines")?;
        Ok(Reading { since: text(&agent["uptime"]), tally: Tally { events, numbers: None }, is_at_daemon: true })
    };
    agents.first().map(reading).transpose()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn reading(since: &str, events: u64, is_at_daemon: bool) -> Reading {
        Reading { since: since.to_owned(), tally: Tally { events, numbers: None }, is_at_daemon }
    }

    #[test]
    fn counter_that_starts_again_adds_to_the_total() {
        let counters = EventCounters::default();
        counters.keep("a", reading("noon", 5, true));
        counters.keep("a", reading("noon", 7, true));
        counters.keep("b", reading("noon", 10, true));
        assert_eq!((counters.total().events, counters.resets()), (17, 0));
        counters.keep("a", reading("evening", 2, true));
        assert_eq!((counters.total().events, counters.resets()), (19, 1));
    }

    #[test]
    fn node_without_a_manager_counts_only_if_none_has_one() {
        let counters = EventCounters::default();
        counters.keep("a", reading("noon", 5, false));
        assert_eq!(counters.total().events, 5);
        counters.keep("b", reading("noon", 7, true));
        assert_eq!(counters.total().events, 7);
    }

    #[test]
    fn failed_item_of_wazuh_is_no_count_of_zero() {
        let of_agents = |agents| of_statistics(&json!({ "data": { "affected_items": [{ "agents": agents }] } }));
        let decoded = json!({ "agent": 1, "modules_breakdown": { "logcollector_breakdown": { "others": 40 } } });
        let metrics = json!({ "events": { "received_breakdown": { "decoded_breakdown": decoded } } });
        assert_eq!(of_agents(json!([{ "uptime": "noon", "metrics": metrics }])), Ok(Some(reading("noon", 40, true))));
        assert_eq!(of_agents(json!([])), Ok(None));
        assert!(of_agents(json!([{ "uptime": "noon" }])).is_err());
        let failed = json!({ "data": { "affected_items": [], "failed_items": [{ "error": { "message": "why" } }] } });
        assert_eq!(of_statistics(&failed), Err("why".to_owned()));
    }
}
