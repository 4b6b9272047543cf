//! Tests of rules over more agents than one entry moves.

use std::ops::Range;

use super::*;
use crate::base::{CommitImport, IdempotencyKey, RegisteredAddress};
use crate::import::{ImportAgents, ImportPart, ImportedAgent, StageImport};
use crate::retention::{RetentionChange, RetentionPolicy};

pub(super) fn batch(ids: Range<usize>) -> ImportAgents {
    let agent = |id: usize| ImportedAgent {
        id: AgentId::new(id.try_into().unwrap()),
        name: format!("agent-{id}").parse().unwrap(),
        key: format!("{id:064x}").parse().unwrap(),
        address: RegisteredAddress::any(),
        groups: Vec::new(),
        registered_at: None,
        past: None,
        info: AgentInfo::default(),
    };
    let agents = ids.map(agent).collect();
    ImportAgents { through: AgentId::MANAGER, groups: Vec::new(), agents, removed: Vec::new(), skip_conflicts: false }
}

fn fleet(agents: usize) -> Script {
    let mut script = cluster();
    script.apply(Change::ImportAgents(batch(1..agents + 1)));
    script
}

pub(super) fn members(script: &Script, group: &str) -> usize {
    script.control.agents().group_len(&name(group))
}

pub(super) fn bytes(script: &Script) -> Vec<Vec<u8>> {
    script.control.records().map(|record| record.to_bytes()).collect()
}

/// Lets time pass until all agents follow the rules.
fn finish(script: &mut Script) {
    for _ in 0..20 {
        script.pass(STEP_INTERVAL.get());
    }
    assert_eq!(script.control.group_rules().checked_agents(), None);
}

#[test]
fn pass_takes_bounded_steps_also_after_a_restore() {
    let mut script = fleet(2 * STEP_MOVES + 1);
    set(&mut script, "web", AgentFact::Name, "agent");
    script.pass(STEP_INTERVAL.get() - 1);
    assert_eq!(members(&script, "web"), STEP_MOVES);
    assert_eq!(script.control.group_rules().checked_agents(), Some(STEP_MOVES as u64));
    let mut restored = script.clone();
    restored.control = script.control.restored();
    for script in [&mut script, &mut restored] {
        script.pass(3_600_000);
        assert_eq!(members(script, "web"), 2 * STEP_MOVES, "a long pause makes no step larger");
        finish(script);
        assert_eq!(members(script, "web"), 2 * STEP_MOVES + 1);
    }
    assert_eq!(bytes(&restored), bytes(&script));
}

#[test]
fn many_conditions_make_the_steps_smaller() {
    let mut script = fleet(500);
    script.apply(Change::CreateGroup(name("web")));
    let conditions = vec![like(AgentFact::Name, "other"); GroupRules::CONDITIONS_LIMIT];
    script.apply(change("web", Some(Tree::Any(conditions))));
    assert_eq!(script.control.group_rules().checked_agents(), Some(198));
}

#[test]
fn only_another_rule_restarts_the_pass() {
    let mut script = fleet(2 * STEP_MOVES + 1);
    set(&mut script, "web", AgentFact::Name, "agent");
    script.pass(STEP_INTERVAL.get());
    set(&mut script, "web", AgentFact::Name, "agent");
    assert_eq!(script.control.group_rules().checked_agents(), Some(2 * STEP_MOVES as u64));
    set(&mut script, "web", AgentFact::Name, "agent-400");
    finish(&mut script);
    let ids: Vec<_> = script.control.agents().in_group(&name("web")).map(AgentId::get).collect();
    assert_eq!(ids, [400, 4_000, 4_001]);
}

#[test]
fn retention_waits_for_the_pass() {
    let mut script = fleet(2 * STEP_MOVES + 1);
    script.apply(Change::CreateGroup(name("kept")));
    for (group, never_connected_for) in [(None, Some(Millis::from_secs(1))), (Some(name("kept")), None)] {
        let policy = RetentionPolicy { group, disconnected_for: None, never_connected_for, max_percent: 100 };
        assert_eq!(script.apply(Change::Retention(RetentionChange::Set(policy))), Outcome::Done);
    }
    set(&mut script, "kept", AgentFact::Name, "agent");
    let check_in = script.control.retention().next_check().unwrap().since(script.now);
    script.pass(check_in.get());
    finish(&mut script);
    assert_eq!(members(&script, "kept"), 2 * STEP_MOVES + 1);
}

#[test]
fn imported_agents_follow_the_rules_of_the_commit() {
    let mut script = cluster();
    set(&mut script, "web", AgentFact::Name, "agent");
    script.apply(Change::ImportAgents(batch(1..2)));
    assert_eq!(groups(&script, AgentId::new(1)), "web*");
    script.pass(1);
    let (import, part) = (IdempotencyKey::of("moving"), Shared::new(ImportPart::NewAgents(batch(2..3).into())));
    assert_eq!(script.apply(Change::StageImport(StageImport { import, number: 0, part })), Outcome::Done);
    let (commit, staged) = (Change::CommitImport(CommitImport { import, parts: 1 }), AgentId::new(2));

    let mut unchanged = script.clone();
    unchanged.apply(commit.clone());
    assert_eq!(groups(&unchanged, staged), "web*");
    assert_eq!(unchanged.control.group_rules().checked_agents(), None, "it needs no pass");

    let mut removed = script.clone();
    remove_group(&mut removed, "web");
    removed.apply(commit.clone());
    assert_eq!(groups(&removed, staged), "", "no agent is in a group that does not exist");

    set(&mut script, "db", AgentFact::Name, "agent");
    script.apply(commit);
    finish(&mut script);
    assert_eq!(groups(&script, staged), "db* web*");
}
