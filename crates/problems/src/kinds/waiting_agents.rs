//! Agents that wait for an operator to assign them to a group with secrets.

use std::collections::{BTreeMap, BTreeSet};

use muster_control::{Agent, AgentId, GroupName, Resource};

use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::Problem;

/// Largest number of agents that the description names.
const NAMED: usize = 20;

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "waiting_for_group",
    meaning: "Agents have not joined a group whose files hold a secret, because only its rule selects them, or because they enrolled without a password. They have none of the group's files.",
    severity: "warning",
    subject: Subject::Agents,
    find: waiting,
    advice: Advice {
        action: "Assign the agents",
        steps: &[
            step(
                "Check that the machine is yours, and assign it.",
                "muster agents show {agent}\nmuster agents assign {agent} --to {group}",
            ),
            step("Remove a machine that you do not know.", "muster agents remove {agent}"),
        ],
        page: Some("agents/{agent}"),
    },
    manual: "docs/reference/security.md#groups-with-secrets",
    titles: ["Agent {} waits for a group with secrets", "{} agents wait for groups with secrets"],
    pace: Pace::Spaced,
    released: None,
    alert: None,
}];

/// Returns one problem for each group. It reads all agents only if a group has both secrets and a rule.
fn waiting(facts: &Facts<'_>) -> Vec<Problem> {
    let mut by_group: BTreeMap<&GroupName, BTreeMap<AgentId, &Agent>> = BTreeMap::new();
    for agent in facts.troubled_agents() {
        agent.awaited_groups().iter().for_each(|group| _ = by_group.entry(group).or_default().insert(agent.id, agent));
    }
    let rules = facts.control.group_rules();
    for (group, rule) in rules.iter().filter(|(group, _)| rules.has_secrets(group)) {
        for agent in facts.agents(None, |agent| !agent.groups.contains(group) && rule.selects(agent)) {
            by_group.entry(group).or_default().insert(agent.id, agent);
        }
    }
    by_group
        .retain(|group, _| facts.control.group(group).is_some() && facts.reader.groups.allows(Resource::Group(group)));
    let mut reported = BTreeSet::new();
    let problem = |(group, agents): (&GroupName, BTreeMap<AgentId, &Agent>)| {
        let agents: Vec<_> = agents.into_values().collect();
        let names: Vec<_> = agents.iter().take(NAMED).map(|agent| agent.name.as_str()).collect();
        let more = if agents.len() > NAMED { format!(" and {} more", agents.len() - NAMED) } else { String::new() };
        let detail = format!(
            "Group {group} has secrets, so these agents join it only if you assign them: {}{more}.",
            names.join(", ")
        );
        let mut problem = Problem::of_agents(&agents, |_, _| None, None, detail);
        problem.objects.retain(|agent| reported.insert(agent.id)); // an agent may wait for several groups
        Problem { group: Some(group.clone()), ..problem }
    };
    by_group.into_iter().map(problem).collect()
}
