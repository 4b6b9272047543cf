//! Tests of rules that are expensive to evaluate.

use super::passes::{batch, bytes, members};
use super::*;
use crate::base::{ChangeId, CommitImport, IdempotencyKey, QuotaRefusal};
use crate::config::{ApplyConfig, ConfigStep, ConfigSteps};
use crate::import::{ImportAgents, ImportPart, StageImport};
use crate::log::Entry;
use crate::testing::enrollment;

const AGENTS: usize = 10;

fn long_patterns(count: usize) -> Change {
    let pattern = format!("b{}", "_".repeat(480));
    change("slow", Some(Tree::Any(vec![like(AgentFact::OsUname, &pattern); count])))
}

/// Returns a cluster that has stored the rules before it had this level. The group `web` selects all agents.
fn with_stored_rules(level: FeatureLevel) -> Script {
    let mut script = cluster_at(FeatureLevel::V0_3);
    set(&mut script, "web", AgentFact::Name, "agent");
    script.apply(Change::CreateGroup(name("slow")));
    assert_eq!(script.apply(long_patterns(999)), Outcome::Done);
    script.upgrade(level);
    script.pass(1);
    script
}

fn agents() -> ImportAgents {
    let mut import = batch(1..AGENTS + 1);
    import.agents.iter_mut().for_each(|agent| agent.info.uname = Some(ShortText::truncated(&"a".repeat(1_024))));
    import
}

#[test]
fn long_patterns_count_as_several_conditions() {
    let mut script = with_stored_rules(FeatureLevel::NEWEST);
    assert_eq!(script.apply(long_patterns(998)), Outcome::Done, "a stored rule can become cheaper");
    script.apply(change("slow", None));
    assert_eq!(script.apply(long_patterns(125)), Outcome::Refused(GroupRuleRefusal::LongPatterns.into()));
    assert_eq!(script.apply(long_patterns(124)), Outcome::Done);
}

#[test]
fn enrollment_is_not_quick_with_expensive_rules() {
    let mut script = with_stored_rules(FeatureLevel::V0_3);
    let (index, change_id) = (script.control.index().next(), ChangeId::new([7; 16]));
    let enroll = Change::EnrollAgent(enrollment("agent"));
    let entry = Entry { index, timestamp: script.now, change_id, fingerprint: 0, change: enroll };
    assert!(!script.control.is_quick(&entry));
    script.apply(change("slow", None));
    assert!(script.control.is_quick(&entry));
}

#[test]
fn earlier_level_evaluates_all_agents_in_one_entry() {
    let mut script = with_stored_rules(FeatureLevel::V0_3);
    script.apply(Change::ImportAgents(agents()));
    assert_eq!(members(&script, "web"), AGENTS);
}

#[test]
fn plan_with_too_much_work_is_refused_as_a_whole() {
    let mut script = cluster_at(FeatureLevel::V0_3);
    let groups: Vec<_> = (0..GROUPS_LIMIT).map(|number| name(&number.to_string())).collect();
    let mut import = ImportAgents { groups: groups.clone(), ..batch(1..301) };
    import.agents.iter_mut().for_each(|agent| agent.groups.clone_from(&groups));
    script.apply(Change::ImportAgents(import));
    let (fingerprint, list) = (script.control.config_fingerprint(&[]), groups.into_iter().map(ConfigStep::RemoveGroup));
    let steps = Shared::new(ConfigSteps { parts: Vec::new(), fingerprint, list: list.collect() });
    let plan = Change::ApplyConfig(ApplyConfig { steps, ruleset: Vec::new() });
    assert_eq!(script.clone().apply(plan.clone()), Outcome::Done);
    script.upgrade(FeatureLevel::NEWEST);
    assert_eq!(script.apply(plan), Outcome::Refused(Refusal::Quota(QuotaRefusal::Work)));
    assert_eq!(members(&script, "0"), 300);
    script.apply(Change::RemoveGroups(RemoveGroups { groups: None }));
    assert_eq!(members(&script, "default"), 300, "one removal of all groups updates each agent once");
}

#[test]
fn agents_above_the_limit_follow_in_the_next_ticks() {
    let mut released = with_stored_rules(FeatureLevel::V0_5);
    released.apply(Change::ImportAgents(agents()));
    assert_eq!(members(&released, "web"), 7);

    let mut script = with_stored_rules(FeatureLevel::NEWEST);
    script.apply(Change::ImportAgents(agents()));
    assert_eq!(members(&script, "web"), 4);
    assert!(script.control.next_due().unwrap() <= script.now);
    let mut restored = script.clone();
    restored.control = script.control.restored();
    [&mut script, &mut restored].into_iter().for_each(|script| (0..2).for_each(|_| script.pass(500)));
    assert_eq!((members(&script, "web"), script.control.has_backlog()), (AGENTS, false));
    assert_eq!(bytes(&restored), bytes(&script));

    script.apply(Change::AssignGroup(AssignGroup { agents: AgentSet::All, group: name("default"), replace: true }));
    assert_eq!((members(&script, "web"), script.control.has_backlog()), (AGENTS, true), "waiting agents stay");
    remove_group(&mut script, "web");
    assert_eq!(members(&script, "web"), 0, "but not in a removed group");
}

#[test]
fn skipped_agents_of_an_import_follow_in_small_steps() {
    let mut script = with_stored_rules(FeatureLevel::NEWEST);
    let (import, part) = (IdempotencyKey::of("moving"), Shared::new(ImportPart::NewAgents(agents().into())));
    script.apply(Change::StageImport(StageImport { import, number: 0, part }));
    script.pass(1_000);
    script.apply(Change::CommitImport(CommitImport { import, parts: 1 }));
    script.pass(1);
    assert_eq!((members(&script, "web"), script.control.group_rules().checked_agents()), (4, Some(2)));
    (0..AGENTS).for_each(|_| script.pass(1_000));
    assert_eq!(members(&script, "web"), AGENTS);
}
