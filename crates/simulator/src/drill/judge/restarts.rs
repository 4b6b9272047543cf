//! Compares the deliveries of restarts with what an agent of Wazuh 4.x did.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use muster_api::commands::Stage;
use serde::{Deserialize, Serialize};

use crate::agent::Agent;
use crate::stats::{Count, ProcessStart};

/// Time by which the timestamp of a confirmation may lag behind the clock of the agents.
const CLOCK_LAG: Duration = Duration::from_secs(1);

/// The delivery of one restart to one agent. Its times are those of the agent's clock, since the Unix epoch.
#[derive(Clone, Debug)]
pub struct Restart {
    /// Id of the command.
    pub command: u64,
    /// Stage of the delivery.
    pub stage: Stage,
    /// Reason for the stage.
    pub reason: Option<String>,
    /// Command whose send the delivery shares.
    pub shares: Option<u64>,
    /// Number of send permits.
    pub attempts: u32,
    /// Whether the second message format was sent.
    pub fell_back: bool,
    /// Time at which the command was issued.
    pub issued: Duration,
    /// Time at which the delivery reached its stage.
    pub ended: Duration,
}

/// The restarts of an agent, as the agent itself has recorded them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AgentRecord {
    /// Numbers of the restart requests that it has accepted. muster puts the command's id into them: `d<hex>-<noise>`.
    pub accepted: Vec<String>,
    /// Restarts by active response. These messages have no number.
    pub by_execd: u64,
    /// Its processes after the first one.
    pub starts: Vec<ProcessStart>,
}

/// What can be wrong with a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Flaw {
    /// The agent accepted it more than once.
    Doubled,
    /// The agent accepted it without a send permit.
    Unrequested,
    /// It was sent and has ended as unproven, and the agent never received it.
    Lost,
    /// It has failed, has expired or was cancelled, and the agent never received it.
    NotExecuted,
    /// It is confirmed, but no process started between the command and the confirmation. An agent that has never restarted
    /// by itself must also have received the command.
    FalselyConfirmed,
    /// It has not ended.
    Open,
    /// It has ended without a reason, or with another result than the command whose send it shares.
    Inconsistent,
}

impl Restart {
    /// Returns whether the stage is final.
    pub fn has_ended(&self) -> bool {
        !matches!(self.stage, Stage::Held | Stage::Queued | Stage::Sent | Stage::Acknowledged)
    }

    /// Returns whether it had a send permit of its own.
    pub fn was_sent(&self) -> bool {
        self.attempts > 0 && self.shares.is_none()
    }
}

impl fmt::Display for Restart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reason = self.reason.as_ref().map(|reason| format!(", {reason}")).unwrap_or_default();
        write!(f, "restart {} ({}{reason}, attempts: {})", self.command, self.stage, self.attempts)
    }
}

impl AgentRecord {
    /// Returns the record of a running agent. Read it after the deliveries, so that it contains their causes.
    pub fn of(agent: &Agent) -> Self {
        let stats = agent.stats();
        let by_execd = stats.get(Count::RestartsByExecd);
        Self { accepted: stats.accepted_restarts(), by_execd, starts: stats.process_starts() }
    }
}

/// Returns the flaws in all restarts of one agent. Each has a description that follows the agent's name.
pub fn check_restarts(record: &AgentRecord, restarts: &[Restart]) -> Vec<(Flaw, String)> {
    let (mut flaws, mut received) = (check_ends(restarts), BTreeMap::<u64, u64>::new());
    for number in &record.accepted {
        let hex = number.strip_prefix('d').and_then(|rest| rest.split_once('-')).map(|(hex, _)| hex);
        let command = hex.and_then(|hex| u64::from_str_radix(hex, 16).ok());
        match restarts.iter().find(|restart| Some(restart.command) == command && restart.was_sent()) {
            Some(restart) => *received.entry(restart.command).or_default() += 1,
            None => {
                flaws.push((Flaw::Unrequested, format!("accepted the restart request {number} without a send permit")))
            }
        }
    }
    let mut fallbacks = restarts.iter().filter(|restart| restart.fell_back && restart.was_sent());
    for _ in 0..record.by_execd {
        match fallbacks.next() {
            Some(restart) => *received.entry(restart.command).or_default() += 1,
            None => flaws.push((Flaw::Unrequested, "accepted an active response without a send permit".to_owned())),
        }
    }
    for restart in restarts {
        let times = received.get(&restart.shares.unwrap_or(restart.command)).copied().unwrap_or_default();
        if restart.was_sent() && times > 1 {
            flaws.push((Flaw::Doubled, format!("executed {restart} {times} times")));
        }
        if restart.stage == Stage::Confirmed {
            let in_time = restart.issued..restart.ended + CLOCK_LAG;
            let has_cause = times > 0 || record.starts.iter().any(|start| !start.is_commanded);
            if !has_cause || !record.starts.iter().any(|start| in_time.contains(&start.at)) {
                flaws.push((Flaw::FalselyConfirmed, format!("started no new process for {restart}")));
            }
        } else if restart.has_ended() && times == 0 {
            let is_lost = restart.stage == Stage::Unproven && restart.was_sent();
            flaws.push((if is_lost { Flaw::Lost } else { Flaw::NotExecuted }, format!("never received {restart}")));
        }
    }
    flaws
}

/// Checks that each restart of one agent has a result. This also applies to agents of Wazuh 5.x.
pub fn check_ends(restarts: &[Restart]) -> Vec<(Flaw, String)> {
    let check = |restart: &Restart| {
        let carrier = restarts.iter().find(|other| other.command == restart.shares.unwrap_or(restart.command));
        if !restart.has_ended() {
            Some((Flaw::Open, format!("still waits for {restart}")))
        } else if restart.reason.is_none() || carrier.is_none_or(|carrier| carrier.stage != restart.stage) {
            Some((Flaw::Inconsistent, format!("has no reason for {restart}, or another result for the same send")))
        } else {
            None
        }
    };
    restarts.iter().filter_map(check).collect()
}
