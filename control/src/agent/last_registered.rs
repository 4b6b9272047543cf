//! Cache for the agent that was registered last.

use std::sync::{Arc, OnceLock};

use crate::agent::Agent;
use crate::base::{AgentId, Timestamp};

/// The agent that was registered last. If several have the same timestamp, it is the one with the highest id.
///
/// The first request searches all agents. The result is stored until that agent is removed. It depends on the state
/// only, and versions of the state share it only while it is the same for both. It therefore does not matter which
/// version or replica computes it first.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastRegistered(Arc<OnceLock<Option<(Timestamp, AgentId)>>>);

impl LastRegistered {
    /// Returns the id of the agent, if there is any agent.
    pub(crate) fn of<'a>(&self, agents: impl Iterator<Item = &'a Arc<Agent>>) -> Option<AgentId> {
        self.0.get_or_init(|| agents.map(|agent| agent.registration_order()).max()).map(|(_, id)| id)
    }

    pub(crate) fn replace(&mut self, before: Option<&Agent>, after: Option<&Agent>) {
        let (before, after) = (before.map(Agent::registration_order), after.map(Agent::registration_order));
        if before == after {
            return;
        }
        match self.0.get() {
            Some(known) if before.is_none() || before != *known => {
                if after > *known {
                    self.0 = Arc::new(OnceLock::from(after));
                }
            }
            // Also if there is no result yet: a reader of the older version may still store one there.
            Some(_) | None => self.0 = Arc::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::Control;
    use crate::log::Change;
    use crate::testing::{Script, enrollment};

    fn newest(control: &Control) -> Option<u32> {
        control.agents().newest().map(|agent| agent.id.get())
    }

    #[test]
    fn query_of_an_older_state_does_not_affect_a_newer_one() {
        let mut script = Script::new();
        let enroll = |script: &mut Script, name| {
            let before = script.control.clone();
            script.apply(Change::EnrollAgent(enrollment(name)));
            before
        };
        let none = enroll(&mut script, "web-01");
        let one = enroll(&mut script, "web-02");
        assert_eq!((newest(&none), newest(&one), newest(&script.control)), (None, Some(1), Some(2)));

        let two = enroll(&mut script, "web-03");
        assert_eq!((newest(&two), newest(&script.control)), (Some(2), Some(3)), "the registration updates the cache");

        script.remove(AgentId::new(3));
        let without = script.control.clone();
        script.remove(AgentId::new(2));
        assert_eq!((newest(&without), newest(&script.control)), (Some(2), Some(1)), "the removal clears the cache");
    }
}
