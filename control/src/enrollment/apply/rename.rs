//! Renames agents.

use crate::base::{Action, AgentId, Refusal};
use crate::control::{ApplyContext, Control};
use crate::enrollment::RenameAgent;
use crate::log::Outcome;
use crate::security::Resource;

impl Control {
    /// Renames an agent. Its own key file does not change, so the former name stays part of its key.
    pub(crate) fn rename_agent(&mut self, rename: &RenameAgent, context: &ApplyContext) -> Outcome {
        if let Err(refusal) = self.can_be_renamed(rename, context) {
            return Outcome::Refused(refusal);
        }
        let RenameAgent { agent: id, name } = rename;
        self.agents.update(*id, |agent| {
            let own_name = Some(agent.own_name()).filter(|own| *own != name).cloned();
            agent.name = name.clone();
            agent.change_enrollment(|state| state.own_name = own_name);
            agent.revision = context.index;
        });
        self.follow_group_rules(&[*id], context);
        Outcome::Done
    }

    fn can_be_renamed(&self, rename: &RenameAgent, context: &ApplyContext) -> Result<(), Refusal> {
        let RenameAgent { agent: id, name } = rename;
        // The result is the same as if the author removed the agent and registered it under the new name.
        context.permissions.authorize(Action::AgentCreate, Resource::Nothing)?;
        if !self.may(&context.permissions.scope(Action::AgentDelete), *id) {
            return Err(Refusal::Denied(Action::AgentDelete));
        }
        if *id == AgentId::MANAGER {
            return Err(Refusal::Manager);
        }
        self.agents.get(*id).ok_or(Refusal::UnknownAgent)?;
        if let Some(other) = self.agents.named(name).filter(|other| other.id != *id) {
            return Err(Refusal::DuplicateName(other.id));
        }
        let is_node = self.nodes.values().any(|node| node.name.as_str() == name.as_str());
        if is_node { Err(Refusal::NameOfNode) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Change;
    use crate::testing::Script;

    fn change(agent: u32, name: &str) -> Change {
        let name = name.parse().expect("an agent name");
        Change::RenameAgent(RenameAgent { agent: AgentId::new(agent), name })
    }

    #[test]
    fn renamed_agent_keeps_the_name_in_its_key_file() {
        let mut script = Script::new();
        let agent = script.enroll();
        let known = |script: &Script, name: &str| {
            let name = name.parse().expect("an agent name");
            script.control.agents().named(&name).map(|agent| (agent.id, agent.own_name().to_string()))
        };
        assert_eq!(script.apply(change(1, "shop")), Outcome::Done);
        assert_eq!(known(&script, "shop"), Some((agent, "agent-1".to_owned())));
        assert_eq!(known(&script, "agent-1"), None);
        assert_eq!(script.apply(change(1, "store")), Outcome::Done);
        assert_eq!(known(&script, "store"), Some((agent, "agent-1".to_owned())));
        assert_eq!(script.apply(change(1, "agent-1")), Outcome::Done);
        assert_eq!(script.agent(agent).enrollment, None, "the agent has its own name again");
    }

    #[test]
    fn a_name_belongs_to_one_agent_and_to_no_node() {
        let mut script = Script::new();
        script.node(1);
        let [_, other] = [script.enroll(), script.enroll()];
        for (agent, name, refusal) in [
            (1, "agent-2", Refusal::DuplicateName(other)),
            (1, "node-1", Refusal::NameOfNode),
            (7, "shop", Refusal::UnknownAgent),
            (0, "shop", Refusal::Manager),
        ] {
            assert_eq!(script.apply(change(agent, name)), Outcome::Refused(refusal), "{agent} to {name}");
        }
        assert_eq!(script.apply(change(1, "agent-1")), Outcome::Done);
    }

    #[test]
    fn rename_requires_delete_and_create_permissions() {
        let mut script = Script::initialized();
        script.enroll();
        script.enroll();
        script.user_with("remover", &[("allow", &["agent:delete"], &["agent:id:*"])]);
        script.user_with(
            "ops",
            &[("allow", &["agent:create"], &["*:*:*"]), ("allow", &["agent:delete"], &["agent:id:001"])],
        );
        let denied = |action| Outcome::Refused(Refusal::Denied(action));
        assert_eq!(script.apply_by("remover", change(1, "shop")), denied(Action::AgentCreate));
        assert_eq!(script.apply_by("ops", change(2, "shop")), denied(Action::AgentDelete));
        assert_eq!(script.apply_by("ops", change(1, "shop")), Outcome::Done);
        let record = script.control.audit_log()[0];
        assert_eq!((record.change.as_str(), record.target.as_str()), ("rename_agent", "001 to shop"));
    }
}
