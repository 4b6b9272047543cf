//! Requests with the token of an agent, and its reaction to responses (`docs/internals/agent-protocol-5.md`, sections 1.5 and
//! 1.8).

use std::time::Duration;

use muster_wazuh::v5::AgentToken;
use rand::RngExt;

use super::behaviour::{HttpsBehaviour, HttpsEffect, Work};
use super::process::Attempts;
use crate::https::request::{HttpsRequest, HttpsResponse, Outcome};
use crate::stats::Count;

/// Longest delay before the next attempt, in [delay units](crate::AgentTimings::delay_unit).
const LONGEST_DELAY: u32 = 60;

/// Difference between the clocks of agent and node from which on the agent corrects its clock, in seconds.
const WRONG_CLOCK: u64 = 5;

impl HttpsBehaviour {
    /// Sends a message with a new token.
    pub(super) fn post(&mut self, work: Work, route: &'static str, body: Vec<u8>, timeout: Duration) {
        let (now, random) = (self.clock(), self.random.random());
        // Without a usable key, the node refuses the agent.
        let agent = self.identity.id.parse().ok();
        let token = agent.and_then(|agent| AgentToken::create(agent, &self.identity.key, now, random));
        self.current = Some(work);
        self.effects.push_back(HttpsEffect::Send(HttpsRequest {
            route,
            server: self.server,
            timeout,
            token,
            body: Some(body),
            is_compressed: self.compresses,
            is_for_package: work == Work::Package,
        }));
    }

    /// Returns the time on the agent's clock in Unix seconds.
    pub(super) fn clock(&self) -> u64 {
        self.now.as_secs().saturating_add_signed(self.clock_offset)
    }

    /// Handles the response to a request. `None`: there was none.
    pub(super) fn on_response(&mut self, work: Work, response: Option<HttpsResponse>) {
        self.stats.add(if response.is_some() { Count::Connects } else { Count::ConnectFailures });
        self.server = response.as_ref().map_or(self.server, |response| response.server) + 1;
        if work == Work::Shutdown {
            return self.end_process(); // there is one attempt only
        }
        let outcome = response.as_ref().map_or(Outcome::Later(Duration::ZERO), HttpsResponse::outcome);
        let response = response.unwrap_or_default();
        match outcome {
            // In these two cases, the request is still due.
            Outcome::Unauthenticated | Outcome::UnknownAgent if self.corrects_clock(response.date) => return,
            Outcome::CompressionRefused if self.compresses => {
                self.compresses = false;
                return;
            }
            Outcome::UnknownAgent => self.called_unknown(),
            Outcome::Done => self.process.unknown_since = None,
            _ => {}
        }
        match work {
            Work::Control => self.on_control_response(outcome, &response),
            Work::Files => self.on_files_response(outcome, &response.body),
            Work::Package => self.on_package_response(outcome, &response.body),
            Work::Events => self.on_events_response(outcome),
            Work::Shutdown | Work::Enrollment => {}
        }
    }

    /// Corrects the clock if it differs from that of the node. Returns whether it did.
    fn corrects_clock(&mut self, date: Option<u64>) -> bool {
        let Some(date) = date.filter(|date| date.abs_diff(self.clock()) >= WRONG_CLOCK) else { return false };
        self.stats.add(Count::ClockCorrections);
        self.clock_offset = date as i64 - self.now.as_secs() as i64;
        true
    }

    /// Returns the attempts after a failed one. After `most` attempts, the agent waits for one notify interval.
    pub(super) fn retry(&mut self, attempts: Attempts, most: u32, outcome: Outcome) -> Attempts {
        let failed = attempts.failed + 1;
        let (failed, delay) = if failed >= most {
            (0, self.config.timings.notify)
        } else {
            let longest = self.config.timings.delay_unit() * 2_u32.saturating_pow(failed).min(LONGEST_DELAY);
            (failed, longest.mul_f64(self.random.random()))
        };
        let least = if let Outcome::Later(least) = outcome { least } else { Duration::ZERO };
        Attempts { failed, due: self.now + delay.max(least) }
    }
}
