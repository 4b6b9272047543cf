//! Limit for the updates that one agent causes in the log.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use muster_control::{AgentId, CommandId};
use muster_net::{LimitTable, Usage};
use tokio::time::Instant;

/// Counts the updates of each agent on one node.
///
/// An agent may cause [`AgentRate::BURST`] updates at once, and then one in each [`AgentRate::INTERVAL`]. Each command
/// permits [`AgentRate::PER_COMMAND`] more. So what an agent sent before a command does not delay its evidence.
///
/// An entry expires when the limit of its agent is complete again. Each update adds one interval.
#[derive(Debug)]
pub struct AgentRate(Mutex<LimitTable<AgentId, CommandUpdates>>);

/// The newest command, and the number of updates that it has permitted.
type CommandUpdates = Option<(CommandId, u32)>;

impl Default for AgentRate {
    fn default() -> Self {
        Self(Mutex::new(LimitTable::new(usize::MAX))) // only registered agents get an entry
    }
}

fn is_within_burst(usage: &Usage<CommandUpdates>, now: Instant) -> bool {
    usage.expires <= now.into_std() + AgentRate::INTERVAL * (AgentRate::BURST - 1)
}

fn used_for(usage: &Usage<CommandUpdates>, command: CommandId) -> u32 {
    usage.used.filter(|(known, _)| *known == command).map_or(0, |(_, used)| used)
}

impl AgentRate {
    /// Number of updates that an agent may cause at once. The start of an agent causes about five.
    pub const BURST: u32 = 50;

    /// Time after which an agent may cause one more update.
    pub const INTERVAL: Duration = Duration::from_secs(2);

    /// Number of further updates that one command permits.
    pub const PER_COMMAND: u32 = 200;

    /// Takes one update from the limit of an agent. Returns `false` if none is left.
    ///
    /// `command` is the open command of the agent, if the update can be evidence for it.
    pub fn take(&self, agent: AgentId, command: Option<CommandId>, now: Instant) -> bool {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let usage = table.entry(agent, now.into_std());
        if is_within_burst(usage, now) {
            usage.expires = usage.expires.max(now.into_std()) + Self::INTERVAL;
            return true;
        }
        let Some(command) = command else { return false };
        let used = used_for(usage, command);
        usage.used = Some((command, used.saturating_add(1)));
        used < Self::PER_COMMAND
    }

    /// Returns whether [`AgentRate::take`] would succeed.
    pub fn has_capacity(&self, agent: AgentId, command: Option<CommandId>, now: Instant) -> bool {
        let table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        table.get(&agent, now.into_std()).is_none_or(|usage| {
            is_within_burst(usage, now) || command.is_some_and(|command| used_for(usage, command) < Self::PER_COMMAND)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AGENT: AgentId = AgentId::new(1);

    /// Returns how many of 1,000 updates at the same time are granted.
    fn granted(rate: &AgentRate, agent: AgentId, command: Option<u64>, now: Instant) -> u32 {
        (0..1_000).map(|_| u32::from(rate.take(agent, command.map(CommandId::new), now))).sum()
    }

    #[test]
    fn check_predicts_the_result_without_consuming() {
        let (rate, now, command) = (AgentRate::default(), Instant::now(), Some(CommandId::new(1)));
        for update in 0..300 {
            let is_granted = update < AgentRate::BURST + AgentRate::PER_COMMAND;
            assert_eq!(
                (rate.has_capacity(AGENT, command, now), rate.take(AGENT, command, now)),
                (is_granted, is_granted)
            );
        }
    }

    #[test]
    fn an_agent_gets_a_burst_and_then_a_steady_rate() {
        let (rate, begin) = (AgentRate::default(), Instant::now());
        assert_eq!(granted(&rate, AGENT, None, begin), AgentRate::BURST);
        assert_eq!(granted(&rate, AgentId::new(2), None, begin), AgentRate::BURST);
        assert_eq!(granted(&rate, AGENT, None, begin + 3 * AgentRate::INTERVAL), 3);
        assert_eq!(granted(&rate, AGENT, None, begin + 1_000 * AgentRate::INTERVAL), AgentRate::BURST);
    }

    #[test]
    fn each_command_permits_its_evidence() {
        let (rate, now) = (AgentRate::default(), Instant::now());
        granted(&rate, AGENT, None, now);
        let commands = [Some(7), None, Some(7), Some(8)].map(|command| granted(&rate, AGENT, command, now));
        assert_eq!(commands, [AgentRate::PER_COMMAND, 0, 0, AgentRate::PER_COMMAND]);
    }

    #[test]
    fn only_idle_agents_are_evicted_from_the_table() {
        let (rate, begin) = (AgentRate::default(), Instant::now());
        granted(&rate, AGENT, None, begin);
        for round in 0..10 {
            let (first, now) = (2 + round * 1_000, begin + round * AgentRate::INTERVAL);
            (first..first + 1_000).for_each(|agent| assert!(rate.take(AgentId::new(agent), None, now)));
        }
        assert_eq!(granted(&rate, AGENT, None, begin + 10 * AgentRate::INTERVAL), 10);
    }
}
