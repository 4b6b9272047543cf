//! Assignment of agent ids. An id never passes to an agent with another name.

use crate::base::{AgentId, AgentName, FeatureLevel, Refusal};
use crate::control::Control;
use crate::security::FileKind;

impl Control {
    /// Checks whether a new agent can get this id.
    pub(crate) fn check_id_is_free(&self, id: AgentId) -> Result<(), Refusal> {
        if id == AgentId::MANAGER {
            Err(Refusal::Manager)
        } else if id > AgentId::LAST {
            Err(Refusal::IdsExhausted)
        } else if self.agents.get(id).is_some() {
            Err(Refusal::IdTaken)
        } else if id <= self.last_agent && !self.free_ids.contains(id) {
            Err(Refusal::IdUsedUp)
        } else {
            Ok(())
        }
    }

    /// Returns whether the present or removed agent with this id has this name in its key file.
    pub(crate) fn is_own_id(&self, id: AgentId, name: &AgentName) -> bool {
        let present = self.agents.get(id).filter(|_| self.level >= FeatureLevel::V0_6).map(|agent| agent.own_name());
        present.or_else(|| self.removed_agents.name_of(id)) == Some(name)
    }

    /// Returns whether an agent with this id was removed. An id that no agent of the cluster ever had was not.
    pub fn was_removed(&self, id: AgentId) -> bool {
        self.check_id_is_free(id) == Err(Refusal::IdUsedUp)
    }

    /// Returns whether an import from another manager may still register an agent with this id.
    ///
    /// An agent that nobody removed here may then be one of that manager. After the first complete import, no other is
    /// expected, even if it contained no agents.
    pub fn can_be_imported(&self, id: AgentId) -> bool {
        self.imported_at.is_none() && self.check_id_is_free(id).is_ok()
    }

    /// Returns whether the cluster has got agents or rules from a manager. Early releases recorded only the latter.
    pub fn has_imported(&self) -> bool {
        self.imported_at.is_some() || self.ruleset().files().is_taken_over(FileKind::Rules)
    }

    /// Returns the id for the next agent that requests none. It is `None` if all ids are used.
    ///
    /// This is the id after the highest assigned one. If the last possible id is assigned, enrollment continues in the
    /// highest free range below it. No free range contains the id of a removed agent.
    pub(crate) fn next_id(&self) -> Option<AgentId> {
        self.last_agent.next().or_else(|| self.free_ids.last_up_to(AgentId::LAST))
    }

    /// Assigns a free id. Lower ids that are free stay free, and the next agent gets an id above it.
    pub(crate) fn assign_id(&mut self, id: AgentId) {
        if self.last_agent.next() == Some(id) {
            self.last_agent = id;
        } else {
            self.advance_next_id(id);
            self.free_ids.take(id);
        }
    }

    /// Sets the highest assigned id. Lower ids that no agent had become free, and a registration can request them.
    pub(crate) fn advance_next_id(&mut self, id: AgentId) {
        if let Some(first) = self.last_agent.next().filter(|first| *first <= id) {
            self.free_ids.add(first, id);
            self.last_agent = id;
        }
    }
}
