//! Parts with [`NewAgents`]. Their entries build the records and indexes, so the commit of a million agents is short.

use crate::agent::RefusedAgent;
use crate::agent::apply::selection::sorted;
use crate::base::{Refusal, Shared, Timestamp};
use crate::control::{ApplyContext, Control};
use crate::import::apply::is_same;
use crate::import::{Draft, Imported, NewAgents, StagedPart};

impl Control {
    /// Adds the agents of a part to the draft and to the staged part.
    pub(super) fn draft_agents(
        &self,
        new: &NewAgents,
        draft: &mut Draft,
        part: &mut StagedPart,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        let mut records = Vec::with_capacity(new.count());
        for agent in new.agents() {
            records.push(draft.add(self.imported_record(agent?, context))?);
        }
        part.agents = Some(Shared::new(records));
        Ok(())
    }

    /// Registers the new agents of all parts. `draft` must follow this state.
    ///
    /// # Errors
    /// The conflicts of the first part that has some. The caller must then discard this state.
    pub(super) fn register_draft<'a>(
        &mut self,
        mut draft: Draft,
        parts: impl Iterator<Item = &'a StagedPart>,
    ) -> Result<(), Imported> {
        let names = self.nodes.values().filter_map(|node| node.name.as_str().parse().ok());
        names.for_each(|name| draft.set_aside_named(&name));
        for part in parts {
            let mut refused = Vec::new();
            for run in part.new_agents().chunk_by(|one, other| one.id.next() == Some(other.id)) {
                let (first, last) = (run[0].id, run[run.len() - 1].id);
                self.advance_next_id(last);
                if !run.iter().any(|agent| draft.is_aside(agent.id)) && self.free_ids.take_range(first, last) {
                    continue;
                }
                for agent in run {
                    let (id, name, address) = (agent.id, &agent.name, &agent.address);
                    if self.agents.get(id).is_some_and(|known| is_same(known, name, &agent.key, address)) {
                        continue;
                    }
                    match self.collides(id, name, address) {
                        Ok(()) => {
                            self.free_ids.take(id);
                            draft.admit(id);
                        }
                        Err(refusal) => refused.push(RefusedAgent { agent: id, refusal }),
                    }
                }
            }
            if !refused.is_empty() {
                return Err(Imported { stopped_by: Some(part.number), agents: refused, ..Imported::default() });
            }
        }
        self.agents.replace(draft.into_agents());
        Ok(())
    }

    /// Updates the automatic groups of agents whose part arrived before the last change of the rules. A pass does this,
    /// so that the commit stays short. Only members of groups that no longer exist cannot wait for it.
    pub(super) fn follow_rules_since(&mut self, part_at: Timestamp, context: &ApplyContext) {
        if !self.group_rules.changed_since(part_at) {
            return;
        }
        let removed = self.agents.group_lens().filter(|(group, _)| !self.groups.contains_key(*group));
        let members: Vec<_> = removed.flat_map(|(group, _)| self.agents.in_group(group)).collect();
        self.follow_group_rules(&sorted(&members), context);
        self.start_rule_pass(context.now);
    }
}

#[cfg(test)]
mod tests;
