//! Tests of the membership that follows from rules.

mod cost;
mod passes;

use super::*;
use crate::agent::{AgentInfo, OperatingSystem, PerAgent};
use crate::base::{AgentSet, FeatureLevel, GroupName, GroupRuleRefusal, Shared, ShortText};
use crate::enrollment::RenameAgent;
use crate::group::{AssignGroup, GROUPS_LIMIT, LeaveGroups, RemoveGroups, UnassignGroup};
use crate::group_rule::comparison::{Operator, Tree};
use crate::group_rule::{AgentFact, FactComparison, GroupRule, RuleCondition};
use crate::log::Change;
use crate::session::{CloseCause, LivenessUpdate, Poll, PollKind};
use crate::testing::Script;

fn name(text: &str) -> GroupName {
    text.parse().unwrap()
}

fn like(fact: AgentFact, value: &str) -> Tree<RuleCondition> {
    let comparison = FactComparison { operator: Operator::Like, value: ShortText::truncated(value), is_quoted: false };
    Tree::One(RuleCondition::new(fact, Some(comparison)))
}

fn change(group: &str, conditions: Option<Tree<RuleCondition>>) -> Change {
    let rule = conditions.map(|tree| GroupRule::new(ShortText::truncated("query"), Some(tree)));
    Change::SetGroupRule(SetGroupRule { group: name(group), rule })
}

/// Creates a group, and gives it the rule that a fact contains a value.
fn set(script: &mut Script, group: &str, fact: AgentFact, value: &str) {
    script.apply(Change::CreateGroup(name(group)));
    assert_eq!(script.apply(change(group, Some(like(fact, value)))), Outcome::Done);
}

fn cluster() -> Script {
    cluster_at(FeatureLevel::NEWEST)
}

fn cluster_at(level: FeatureLevel) -> Script {
    let mut script = Script::at_level(level).with_first_user();
    script.lease = Millis::from_secs(86_400);
    script.node(1);
    script
}

/// Returns the groups of an agent. Automatic ones have a star.
fn groups(script: &Script, agent: AgentId) -> String {
    let agent = script.agent(agent);
    let shown = |group: &GroupName| format!("{group}{}", if agent.is_manual_member(group) { "" } else { "*" });
    agent.groups.iter().map(shown).collect::<Vec<_>>().join(" ")
}

fn for_one(outcome: Outcome) -> Result<(), Refusal> {
    let Outcome::Agents(PerAgent { refused, .. }) = outcome else { panic!("{outcome:?}") };
    refused.first().map_or(Ok(()), |refused| Err(refused.refusal))
}

fn assign(script: &mut Script, agent: AgentId, group: &str, replace: bool) -> Result<(), Refusal> {
    script.apply(Change::CreateGroup(name(group)));
    let agents = AgentSet::Only(vec![agent]);
    for_one(script.apply(Change::AssignGroup(AssignGroup { agents, group: name(group), replace })))
}

fn unassign(script: &mut Script, agent: AgentId, group: &str) -> Result<(), Refusal> {
    let agents = AgentSet::Only(vec![agent]);
    for_one(script.apply(Change::UnassignGroup(UnassignGroup { agents, group: name(group) })))
}

fn remove_group(script: &mut Script, group: &str) {
    script.apply(Change::RemoveGroups(RemoveGroups { groups: Some(vec![name(group)]) }));
}

fn on(platform: &str) -> Option<AgentInfo> {
    let os = OperatingSystem { platform: Some(ShortText::truncated(platform)), ..OperatingSystem::default() };
    Some(AgentInfo { os: Shared::new(os), ..AgentInfo::default() })
}

#[test]
fn enrollment_and_rename_follow_in_their_entries() {
    let mut script = cluster();
    set(&mut script, "first", AgentFact::Name, "agent-");
    set(&mut script, "shops", AgentFact::Name, "shop");
    let agent = script.enroll();
    assert_eq!(groups(&script, agent), "first*");
    script.connect(agent, 1);
    assert_eq!(groups(&script, agent), "default first*");
    script.apply(Change::RenameAgent(RenameAgent { agent, name: "shop-1".parse().unwrap() }));
    assert_eq!(groups(&script, agent), "default shops*");
    assert_eq!(script.control.agents().in_group(&name("shops")).collect::<Vec<_>>(), [agent]);
}

#[test]
fn reports_of_both_protocols_follow_in_their_entries() {
    let mut script = cluster();
    set(&mut script, "windows", AgentFact::OsPlatform, "windows");
    let ((connected, epoch), polling) = (script.connected(1), script.enroll());
    for (platform, expected) in [("windows", "default windows*"), ("debian", "default")] {
        script.pass(1);
        let update =
            LivenessUpdate { agent: connected, epoch, keepalive_at: None, info: on(platform), withholds: None };
        script.record_liveness(update).unwrap();
        assert_eq!(groups(&script, connected), expected);
        let (kind, at, read_at) = (PollKind::Notify, script.now, script.control.index());
        script.polled(Poll { agent: polling, kind, at, read_at, info: on(platform), started_at: None }).unwrap();
        assert_eq!(groups(&script, polling), expected);
    }
}

#[test]
fn address_of_a_connection_counts_while_it_is_open() {
    let mut script = cluster();
    set(&mut script, "local", AgentFact::Ip, "127.");
    let (agent, epoch) = script.connected(1);
    assert_eq!(groups(&script, agent), "default local*");
    script.close(agent, epoch, CloseCause::Shutdown).unwrap();
    assert_eq!(groups(&script, agent), "default");
}

#[test]
fn manual_groups_override_automatic_ones() {
    let mut script = cluster();
    let (agent, _) = script.connected(1);
    assign(&mut script, agent, "web", false).unwrap();
    set(&mut script, "z", AgentFact::Name, "agent");
    set(&mut script, "a", AgentFact::Name, "agent");
    assert_eq!(groups(&script, agent), "default a* z* web");
    unassign(&mut script, agent, "default").unwrap();
    assert_eq!(groups(&script, agent), "a* z* web");
    assign(&mut script, agent, "db", true).unwrap();
    assert_eq!(groups(&script, agent), "a* z* db");
    script.apply(Change::LeaveGroups(LeaveGroups { agent, groups: None }));
    assert_eq!(groups(&script, agent), "default a* z*");
    assert_eq!(unassign(&mut script, agent, "default"), Err(Refusal::OnlyDefault));
}

#[test]
fn only_manual_members_stay_without_the_rule() {
    let mut script = cluster();
    let [pinned, other] = [script.enroll(), script.enroll()];
    set(&mut script, "web", AgentFact::Name, "agent");
    assert_eq!(unassign(&mut script, pinned, "web"), Err(GroupRuleRefusal::AutomaticMember.into()));
    assign(&mut script, pinned, "web", false).unwrap();
    assert_eq!(assign(&mut script, pinned, "web", false), Err(Refusal::AlreadyMember));
    let mut unpinned = script.clone();
    unassign(&mut unpinned, pinned, "web").unwrap();
    assert_eq!(groups(&unpinned, pinned), "default web*");
    assert_eq!(script.apply(change("web", None)), Outcome::Done);
    assert_eq!([groups(&script, pinned), groups(&script, other)], ["web", ""]);
}

#[test]
fn undo_restores_manual_groups_only() {
    let mut script = cluster();
    let (agent, _) = script.connected(1);
    set(&mut script, "old", AgentFact::Name, "agent");
    assign(&mut script, agent, "web", true).unwrap();
    let assigned = script.control.index();
    script.apply(change("old", None));
    set(&mut script, "new", AgentFact::Name, "agent");
    for_one(script.apply(Change::UndoGroupChange(assigned))).unwrap();
    assert_eq!(groups(&script, agent), "default new*");
}

#[test]
fn rule_ends_with_its_group() {
    let mut script = cluster();
    let agent = script.enroll();
    set(&mut script, "web", AgentFact::Name, "agent");
    remove_group(&mut script, "web");
    script.apply(Change::CreateGroup(name("web")));
    let later = script.enroll();
    assert_eq!([groups(&script, agent), groups(&script, later)], ["", ""]);
    assert_eq!(script.control.group_rules().get(&name("web")), None);
}

#[test]
fn last_automatic_groups_wait_for_room() {
    let mut script = cluster();
    let agent = script.enroll();
    (0..=GROUPS_LIMIT).for_each(|number| set(&mut script, &format!("g{number:03}"), AgentFact::Name, "agent"));
    let last = |script: &Script| {
        let agent = script.agent(agent);
        (agent.groups.len(), agent.automatic_groups().last().unwrap().to_string())
    };
    assert_eq!(last(&script), (GROUPS_LIMIT, "g127".to_owned()));
    assert_eq!(assign(&mut script, agent, "web", false), Err(Refusal::TooManyGroups));
    assert_eq!(assign(&mut script, agent, "g000", false), Ok(()), "it is a member already");
    remove_group(&mut script, "g000");
    assert_eq!(last(&script), (GROUPS_LIMIT, "g127".to_owned()), "the default group has taken the room");
    remove_group(&mut script, "g001");
    assert_eq!(last(&script), (GROUPS_LIMIT, "g128".to_owned()));
}

#[test]
fn impossible_rules_are_refused() {
    let mut script = cluster();
    let of = |count| Some(Tree::Any(vec![like(AgentFact::Name, "a"); count]));
    ["web", "db"].into_iter().for_each(|group| _ = script.apply(Change::CreateGroup(name(group))));
    assert_eq!(script.apply(change("default", of(2))), Outcome::Refused(GroupRuleRefusal::DefaultGroup.into()));
    assert_eq!(script.apply(change("nowhere", of(2))), Outcome::Refused(Refusal::UnknownGroup));
    assert_eq!(script.apply(change("web", of(GroupRules::CONDITIONS_LIMIT))), Outcome::Done);
    assert_eq!(script.apply(change("db", of(2))), Outcome::Refused(GroupRuleRefusal::Full.into()));
    assert_eq!(script.apply(change("web", of(GroupRules::CONDITIONS_LIMIT - 2))), Outcome::Done);
    assert_eq!(script.apply(change("db", of(2))), Outcome::Done);
}

#[test]
fn rule_needs_the_group_and_all_agents() {
    let mut script = cluster();
    ["web", "db"].into_iter().for_each(|group| _ = script.apply(Change::CreateGroup(name(group))));
    let actions: &[&str] = &["group:modify_assignments", "agent:modify_group"];
    script.user_with("ops", &[("allow", actions, &["group:id:web", "agent:id:*"])]);
    script.user_with("tenant", &[("allow", actions, &["group:id:web", "agent:group:web"])]);
    let denied = |action| Outcome::Refused(Refusal::Denied(action));
    for (rule, record) in
        [(Some(like(AgentFact::Name, "a")), ("set_group_rule", "web: query")), (None, ("remove_group_rule", "web"))]
    {
        assert_eq!(script.apply_by("tenant", change("web", rule.clone())), denied(Action::AgentModifyGroup));
        assert_eq!(script.apply_by("ops", change("db", rule.clone())), denied(Action::GroupModifyAssignments));
        assert_eq!(script.apply_by("ops", change("web", rule)), Outcome::Done);
        let newest = script.control.audit_log()[0];
        assert_eq!((newest.change.as_str(), newest.target.as_str()), record);
    }
}

#[test]
fn restore_keeps_memberships_that_no_rule_explains() {
    let mut script = cluster();
    set(&mut script, "windows", AgentFact::OsPlatform, "windows");
    for (id, platform, manual) in [(1, "ubuntu", vec![name("windows")]), (2, "windows", Vec::new())] {
        let os = Shared::new(OperatingSystem { platform: Some(ShortText::truncated(platform)), ..Default::default() });
        let (id, request) = (AgentId::new(id), crate::testing::enrollment(platform));
        let (groups, info) = (vec![name("windows")], AgentInfo { os, ..AgentInfo::default() });
        let known =
            crate::KnownAgent { id, name: request.name, key: request.key, address: request.address, groups, info };
        script.control.recover_agents(vec![known]);
        assert_eq!(Vec::from_iter(script.agent(id).manual_groups().cloned()), manual, "{platform}");
    }
}
