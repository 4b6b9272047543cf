//! A resource of a node that no single agent can use up.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use muster_control::AgentId;

/// Counts how much of a resource each agent uses, such as bytes or connections. Clones share the counts.
#[derive(Clone, Debug)]
pub struct AgentShares(Arc<Mutex<Usage>>);

/// The amount that one request or connection uses. Dropping it frees the amount.
#[derive(Debug)]
pub struct AgentShare {
    shares: AgentShares,
    agent: AgentId,
    amount: usize,
}

/// The limit that an agent would exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareExceeded {
    /// The limit for one agent.
    Agent,
    /// The limit for all agents together.
    Node,
}

#[derive(Debug)]
struct Usage {
    per_agent: usize,
    /// Amount that no agent uses.
    free: usize,
    /// Agents that use more than zero.
    by_agent: HashMap<AgentId, usize>,
}

impl AgentShares {
    /// Creates a resource of size `total`, of which one agent may use `per_agent`.
    pub fn new(per_agent: usize, total: usize) -> Self {
        Self(Arc::new(Mutex::new(Usage { per_agent, free: total, by_agent: HashMap::new() })))
    }

    /// Takes an amount for an agent. It never waits.
    ///
    /// # Errors
    /// The limit that the amount would exceed.
    pub fn take(&self, agent: AgentId, amount: usize) -> Result<AgentShare, ShareExceeded> {
        let mut share = AgentShare { shares: self.clone(), agent, amount: 0 };
        share.grow(amount).map(|()| share)
    }

    fn usage(&self) -> MutexGuard<'_, Usage> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AgentShare {
    /// Returns the agent that uses the amount.
    pub fn agent(&self) -> AgentId {
        self.agent
    }

    /// Takes a further amount.
    ///
    /// # Errors
    /// The limit that the amount would exceed. The share then stays as it is.
    pub fn grow(&mut self, amount: usize) -> Result<(), ShareExceeded> {
        if amount == 0 {
            return Ok(());
        }
        let mut usage = self.shares.usage();
        let used = usage.by_agent.get(&self.agent).copied().unwrap_or_default();
        if amount > usage.per_agent - used {
            return Err(ShareExceeded::Agent);
        }
        usage.free = usage.free.checked_sub(amount).ok_or(ShareExceeded::Node)?;
        usage.by_agent.insert(self.agent, used + amount);
        self.amount += amount;
        Ok(())
    }
}

impl Drop for AgentShare {
    fn drop(&mut self) {
        let mut usage = self.shares.usage();
        usage.free += self.amount;
        if let Entry::Occupied(mut used) = usage.by_agent.entry(self.agent) {
            *used.get_mut() -= self.amount;
            if *used.get() == 0 {
                used.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_agent_cannot_use_up_the_resource() {
        let (shares, [one, other]) = (AgentShares::new(10, 15), [1, 2].map(AgentId::new));
        let mut first = shares.take(one, 4).unwrap();
        let second = shares.take(one, 5).unwrap();
        assert_eq!([2, 1].map(|amount| first.grow(amount)), [Err(ShareExceeded::Agent), Ok(())]);
        assert_eq!(shares.take(other, 6).err(), Some(ShareExceeded::Node));
        let third = shares.take(other, 5).unwrap();
        drop((first, second, third));
        let usage = shares.usage();
        assert_eq!((usage.free, usage.by_agent.len()), (15, 0));
    }
}
