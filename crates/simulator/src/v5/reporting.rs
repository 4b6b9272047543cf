//! Events of an agent, and what it reports about its machine (`docs/internals/agent-protocol-5.md`, sections 3.2 and 4.1).

use rand::RngExt;
use serde_json::{Value, json};

use super::behaviour::{HttpsBehaviour, Work};
use crate::https::request::Outcome;
use crate::https::request::TIMEOUT;
use crate::log_line::log_line;
use crate::stats::Count;

/// Attempts for a batch, before the agent waits for the next one.
const ATTEMPTS: u32 = 5;

impl HttpsBehaviour {
    /// Starts the regular events at a random time within their interval, so that the agents of a fleet are not
    /// synchronous.
    pub(super) fn begin_events(&mut self) {
        let random = self.random.random();
        self.process.event_due = self.config.events.map(|load| self.now + load.every.mul_f64(random));
    }

    /// Adds the regular events that are due.
    pub(super) fn collect_events(&mut self) {
        let (Some(load), Some(mut due)) = (self.config.events, self.process.event_due) else { return };
        while due <= self.now {
            let (number, bytes) = (self.stats.get(Count::Events) + 1, load.bytes.saturating_sub("1:".len()));
            let text = log_line(self.identity.name.as_str(), number, bytes, &mut self.random);
            self.add_event(format!("1:{text}").as_bytes());
            due += load.every;
        }
        self.process.event_due = Some(due);
    }

    /// Adds an event with the format `queue:location:message`.
    pub(super) fn add_event(&mut self, event: &[u8]) {
        let is_added = self.process.events.push(event, self.now, self.config.timings.notify);
        self.stats.add(if is_added { Count::Events } else { Count::EventsLost });
    }

    /// Sends the next batch.
    pub(super) fn send_events(&mut self) {
        let head = self.batch_head();
        let batch = self.process.events.batch(&head);
        self.post(Work::Events, "/stateless", batch, TIMEOUT);
    }

    /// Handles the response to a batch.
    pub(super) fn on_events_response(&mut self, outcome: Outcome) {
        let interval = self.config.timings.notify;
        match outcome {
            Outcome::Done => _ = self.process.events.remove_sent(self.now, interval),
            Outcome::TooLarge if self.process.events.halve() => {}
            Outcome::TooLarge | Outcome::Refused | Outcome::VersionRefused | Outcome::CompressionRefused => {
                for _ in 0..self.process.events.remove_sent(self.now, interval) {
                    self.stats.add(Count::EventsLost);
                }
            }
            Outcome::UnknownAgent | Outcome::Unauthenticated | Outcome::Later(_) => {
                self.process.events.attempts = self.retry(self.process.events.attempts, ATTEMPTS, outcome);
            }
        }
    }

    /// Returns the first line of a batch, which describes the agent.
    fn batch_head(&self) -> String {
        let agent = json!({
            "id": self.identity.id,
            "name": self.identity.name.as_str(),
            "version": self.config.release.version().to_string(),
            "groups": self.process.groups,
            "host": self.host(),
        });
        json!({ "wazuh": { "agent": agent, "cluster": self.process.cluster } }).to_string()
    }

    /// Returns the description of the machine.
    pub(super) fn host(&self) -> Value {
        let (name, platform, version) = self.config.system_parts();
        let mut host = json!({
            "hostname": self.identity.name.as_str(),
            "architecture": "x86_64",
            "os": { "name": name, "version": version, "platform": platform, "type": "linux" },
        });
        if let Some(address) = self.address {
            host["ip"] = address.to_string().into();
        }
        host
    }
}
