//! Times of agents' keepalives and events, which nodes share without the log.

use std::sync::Arc;

use imbl::OrdMap;

use crate::base::{AgentId, Millis, Timestamp};

/// Silence after which an owner commits the agent's last keepalive, instead of only sharing its time with other nodes.
///
/// The limits for re-enrollment and for silent agents are at least this long. So when `apply` checks one of these limits,
/// the log has the exact time of the last keepalive.
pub const OVERDUE_AFTER: Millis = Millis::from_secs(60);

/// Number of consecutive ids in one block.
const BLOCK: u32 = 64;

/// The activity of an agent whose time an [`AgentTimes`] records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// The last keepalive. The time in the log may be older, because owners commit only some keepalives.
    Keepalive,
    /// The last event that the agent has collected.
    Event,
}

impl Activity {
    /// All activities.
    pub const ALL: [Self; 2] = [Self::Keepalive, Self::Event];
}

/// The newest time of each agent that one node knows of, in whole seconds. It is not part of the state.
///
/// Times are stored in blocks of consecutive ids, with four bytes for each id. Clones share unchanged blocks.
#[derive(Clone, Debug, Default)]
pub struct AgentTimes {
    /// Seconds since the Unix epoch. Zero means none.
    blocks: OrdMap<u32, Arc<[u32; BLOCK as usize]>>,
    /// Number of blocks after the last sweep.
    swept: usize,
}

impl AgentTimes {
    /// Returns the time of an agent.
    pub fn get(&self, agent: AgentId) -> Option<Timestamp> {
        let secs = self.blocks.get(&(agent.get() / BLOCK))?[(agent.get() % BLOCK) as usize];
        (secs > 0).then(|| Timestamp::from_secs(secs.into()))
    }

    /// Returns the times of the agents after an id, in order of the ids.
    pub fn after(&self, after: AgentId) -> impl Iterator<Item = (AgentId, Timestamp)> {
        let ids = self.blocks.range(after.get() / BLOCK..).flat_map(|(number, block)| {
            block.iter().zip(0..BLOCK).map(move |(secs, offset)| (AgentId::new(number * BLOCK + offset), *secs))
        });
        ids.filter(move |(agent, secs)| *agent > after && *secs > 0)
            .map(|(agent, secs)| (agent, Timestamp::from_secs(secs.into())))
    }

    /// Removes each block in which no agent with a time `is_needed`. A sweep reads all blocks, so this does nothing
    /// until the number of blocks has doubled since the last sweep.
    pub(crate) fn sweep(&mut self, is_needed: impl Fn(AgentId) -> bool) {
        if self.blocks.len() <= 2 * self.swept {
            return;
        }
        let needed = self.blocks.iter().filter(|(number, block)| {
            block
                .iter()
                .zip(0..BLOCK)
                .any(|(secs, offset)| *secs > 0 && is_needed(AgentId::new(**number * BLOCK + offset)))
        });
        self.blocks = needed.map(|(number, block)| (*number, Arc::clone(block))).collect();
        self.swept = self.blocks.len();
    }
}

/// The later time of an agent wins, so keepalives may arrive twice and in any order.
impl Extend<(AgentId, Timestamp)> for AgentTimes {
    fn extend<I: IntoIterator<Item = (AgentId, Timestamp)>>(&mut self, keepalives: I) {
        for (agent, at) in keepalives {
            let block = self.blocks.entry(agent.get() / BLOCK).or_insert_with(|| Arc::new([0; BLOCK as usize]));
            let secs = &mut Arc::make_mut(block)[(agent.get() % BLOCK) as usize];
            *secs = u32::try_from(at.as_secs()).unwrap_or(u32::MAX).max(*secs);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_time_wins_and_clones_keep_theirs() {
        let (near, far, at) = (AgentId::new(1), AgentId::new(u32::MAX), Timestamp::from_secs);
        let mut times = AgentTimes::default();
        times.extend([(near, at(20)), (far, at(30)), (near, at(10))]);
        let before = times.clone();
        times.extend([(near, at(40))]);
        assert_eq!([before.get(near), times.get(near), times.get(far)], [20, 40, 30].map(|secs| Some(at(secs))));
        assert_eq!((times.get(AgentId::new(2)), times.blocks.len()), (None, 2));
        assert_eq!(times.after(AgentId::MANAGER).collect::<Vec<_>>(), [(near, at(40)), (far, at(30))]);
        assert_eq!([near, far].map(|agent| times.after(agent).count()), [1, 0]);
    }
}
