//! The effect of another rule on the members of a group.

use muster_api::commands::AffectedAgent;
use muster_api::groups::rule::{GroupRuleAgents, GroupRulePreview};
use muster_control::{Agent, GROUPS_LIMIT, GroupName, GroupRule};
use muster_raft::View;

use super::{SELECTS_NONE, WARNING};
use crate::list::Page;
use crate::response::problem::Problem;

/// Compares the present members of a group with those that it would have. `None` is the removal of the rule.
///
/// # Errors
/// If the state machine would refuse the rule.
pub(super) fn of(
    view: &View,
    group: &GroupName,
    rule: Option<&GroupRule>,
    page: Page,
) -> Result<GroupRulePreview, Problem> {
    let rules = view.control.group_rules().with(group, rule, view.control.feature_level());
    let rules = rules.map_err(|refusal| Problem::from_refusal(refusal.into(), view.index))?;
    let rule_count = rules.iter().count();
    let mut preview = GroupRulePreview {
        group: group.to_string(),
        rule: rule.map(|rule| rule.text().to_owned()),
        joining: GroupRuleAgents::default(),
        leaving: GroupRuleAgents::default(),
        staying: 0,
        manual_members: 0,
        over_limit: 0,
        warning: WARNING.to_owned(),
        warnings: Vec::new(),
        index: view.index.get(),
    };
    let (mut selects_none, mut waiting) = (rule.is_some(), 0);
    for agent in view.control.agents().iter() {
        let is_selected = rule.is_some_and(|rule| rule.selects(agent));
        selects_none &= !is_selected;
        if agent.is_manual_member(group) {
            preview.manual_members += 1;
            continue;
        }
        if is_selected && rules.has_secrets(group) && !agent.groups.contains(group) {
            waiting += 1;
            continue;
        }
        // The other rules matter only if they could fill the agent's list of groups.
        let has_room = agent.manual_group_count() + rule_count <= GROUPS_LIMIT;
        let will_be_member = is_selected && (has_room || rules.groups_for(agent).any(|other| other == group));
        preview.over_limit += usize::from(is_selected && !will_be_member);
        match (agent.groups.contains(group), will_be_member) {
            (false, true) => add(&mut preview.joining, agent, page),
            (true, false) => add(&mut preview.leaving, agent, page),
            (true, true) => preview.staying += 1,
            (false, false) => {}
        }
    }
    preview.warnings.extend(selects_none.then(|| SELECTS_NONE.to_owned()));
    let waits =
        format!("the group has secrets, so the selected agents join only if you assign them: {waiting} will wait");
    preview.warnings.extend((waiting > 0).then_some(waits));
    Ok(preview)
}

/// Counts an agent, and lists it if it is on the page.
fn add(list: &mut GroupRuleAgents, agent: &Agent, page: Page) {
    if (page.offset..page.end()).contains(&list.total) {
        list.agents.push(AffectedAgent { id: agent.id.to_string(), name: agent.name.to_string() });
    }
    list.total += 1;
}
