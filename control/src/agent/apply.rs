//! Steps that the transitions of other subjects use: selection of agents, assignment of ids, and the epoch check.

mod bundle;
mod id;
pub(crate) mod selection;

use crate::agent::{PerAgent, RefusedAgent, Status, StatusCode};
use crate::base::{AgentId, Epoch, Refusal};
use crate::control::{ApplyContext, Control};
use crate::log::Outcome;

impl Control {
    /// Checks whether this epoch belongs to the agent's open session.
    pub(crate) fn check_epoch(&self, agent: AgentId, epoch: Epoch) -> Result<(), Refusal> {
        let agent = self.agents.get(agent).ok_or(Refusal::UnknownAgent)?;
        if agent.holds(epoch) { Ok(()) } else { Err(Refusal::StaleEpoch) }
    }

    /// Records that the agent sent a message in its open session.
    pub(crate) fn heard(&mut self, agent: AgentId, context: &ApplyContext) {
        if self.agents.get(agent).is_none_or(|agent| agent.status == Status::Active) {
            return;
        }
        self.agents.update(agent, |agent| {
            agent.revision = context.index;
            agent.transition(context.index, context.now, Status::Active, StatusCode::None);
        });
    }
}

/// Returns an outcome that lists refused updates only. All others were applied.
pub(crate) fn refused(results: impl Iterator<Item = (AgentId, Result<(), Refusal>)>) -> Outcome {
    let refused = results.filter_map(|(agent, result)| result.err().map(|refusal| RefusedAgent { agent, refusal }));
    Outcome::Agents(PerAgent { refused: refused.collect(), ..PerAgent::default() })
}
