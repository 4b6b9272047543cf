//! Random histories with rules of groups: the members of each group are those that a simple model expects.

use std::collections::BTreeMap;

use muster_control::comparison::{Operator, Tree};
use muster_control::{
    Agent, AgentFact, AgentId, Change, Control, FactComparison, GroupName, GroupRule, Outcome, RuleCondition,
    SetGroupRule, ShortText,
};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use crate::cases::fixed_cases;
use crate::histories::{Step, change_of, initialize, step};
use crate::support::{Log, by_snapshot, bytes};

/// The condition that a fact contains a text.
type Contains = (AgentFact, &'static str);

/// Conditions on the facts that the histories change.
const CONDITIONS: &[Contains] = &[
    (AgentFact::Name, "agent"),
    (AgentFact::Name, "1"),
    (AgentFact::Name, "2"),
    (AgentFact::Ip, "127."),
    (AgentFact::Ip, "10."),
    (AgentFact::RegisteredAddress, "any"),
    (AgentFact::Version, "v4.1"),
    (AgentFact::Version, "v5"),
    (AgentFact::OsUname, "web"),
];

#[derive(Clone, Debug)]
enum RuleStep {
    Set(u8, Option<Tree<Contains>>),
    Other(Step),
}

fn rule_step() -> impl Strategy<Value = RuleStep> {
    let tree = select(CONDITIONS).prop_map(Tree::One).prop_recursive(3, 8, 3, |part| {
        let parts = || vec(part.clone(), 2..4);
        prop_oneof![parts().prop_map(Tree::All), parts().prop_map(Tree::Any)]
    });
    let of_groups = prop_oneof![
        (0..3_u8).prop_map(Step::CreateGroup),
        (0..3_u8, 0..3_u8, any::<bool>()).prop_map(|(agent, group, replace)| Step::Assign { agent, group, replace }),
        (0..3_u8).prop_map(|agent| Step::Leave { agent }),
        (0..3_u64).prop_map(|behind| Step::UndoGroupChange { behind }),
        (0..3_u8, 0..8_u8).prop_map(|(agent, name)| Step::Rename { agent, name }),
        (1..4_u64).prop_map(Step::Renew),
    ];
    prop_oneof![
        1 => (0..3_u8, prop::option::weighted(0.8, tree)).prop_map(|(group, tree)| RuleStep::Set(group, tree)),
        2 => of_groups.prop_map(RuleStep::Other),
        8 => step().prop_map(RuleStep::Other),
    ]
}

fn compile(tree: &Tree<Contains>) -> GroupRule {
    let mut condition = |(fact, value): Contains| {
        let (operator, value) = (Operator::Like, ShortText::truncated(value));
        Ok::<_, ()>(Some(RuleCondition::new(fact, Some(FactComparison { operator, value, is_quoted: true }))))
    };
    GroupRule::new(ShortText::truncated("query"), tree.clone().map(&mut condition).expect("it never fails"))
}

fn holds(agent: &Agent, (fact, value): Contains) -> bool {
    let text = match fact {
        AgentFact::Name => Some(agent.name.to_string()),
        AgentFact::Ip => Some(agent.ip().to_owned()),
        AgentFact::RegisteredAddress => Some(agent.address.to_string()),
        AgentFact::Version => agent.info.version.as_ref().map(ShortText::to_string),
        AgentFact::OsUname => agent.info.uname().map(|uname| uname.to_text()),
        other => panic!("no condition has {other:?}"),
    };
    text.is_some_and(|text| text.contains(value))
}

/// Checks that each agent has its manual groups and those whose rules select it, in the defined order.
fn check_members(control: &Control, rules: &BTreeMap<GroupName, Tree<Contains>>) {
    assert!(control.group_rules().iter().map(|(group, _)| group).eq(rules.keys()));
    for agent in control.agents().iter() {
        assert!(agent.groups.iter().all(|group| control.group(group).is_some()), "agent {}", agent.id);
        if control.group_rules().checked_agents().is_some() {
            continue;
        }
        let mut expected: Vec<&GroupName> = agent.manual_groups().collect();
        let selecting = rules.iter().filter(|(_, tree)| tree.holds(|condition| holds(agent, *condition)));
        let automatic: Vec<_> = selecting.map(|(group, _)| group).filter(|group| !expected.contains(group)).collect();
        let start = usize::from(expected.first().is_some_and(|group| group.is_default()));
        expected.splice(start..start, automatic).for_each(drop);
        assert_eq!(agent.groups.iter().collect::<Vec<_>>(), expected, "agent {}", agent.id);
    }
}

fn manual_groups(control: &Control) -> Vec<(AgentId, Vec<GroupName>)> {
    control.agents().iter().map(|agent| (agent.id, agent.manual_groups().cloned().collect())).collect()
}

fn take(log: &mut Log, step: &Step) {
    if let Some(change) = change_of(log, step) {
        log.apply(change);
    }
}

/// Checks the members after each step, and that a replica which starts from a snapshot at `cut` agrees.
fn check_history(mut log: Log, steps: &[RuleStep], cut: Index) {
    initialize(&mut log);
    for pick in 0..3 {
        log.renew(u64::from(pick) + 1);
        take(&mut log, &Step::CreateGroup(pick));
        take(&mut log, &Step::Enroll { name: pick, force: false });
    }
    let (mut rules, mut snapshot) = (BTreeMap::new(), None);
    for (number, step) in steps.iter().enumerate() {
        if number == cut.index(steps.len()) {
            snapshot = Some((by_snapshot(&log.control), log.entries.len()));
        }
        match step {
            RuleStep::Other(step) => take(&mut log, step),
            RuleStep::Set(pick, tree) => {
                let group: GroupName = format!("group-{pick}").parse().expect("a valid group name");
                let before = manual_groups(&log.control);
                let set = SetGroupRule { group: group.clone(), rule: tree.as_ref().map(compile) };
                let is_done = log.apply(Change::SetGroupRule(set)) == Outcome::Done;
                assert_eq!(is_done, log.control.group(&group).is_some());
                assert_eq!(manual_groups(&log.control), before);
                rules.remove(&group);
                rules.extend(tree.clone().map(|tree| (group, tree)));
            }
        }
        rules.retain(|group, _| log.control.group(group).is_some());
        check_members(&log.control, &rules);
    }
    take(&mut log, &Step::Pass(1));
    assert_eq!(log.control.group_rules().checked_agents(), None);
    check_members(&log.control, &rules);
    let (mut late, from) = snapshot.expect("the cut is at a step");
    for entry in &log.entries[from..] {
        late.apply(entry);
    }
    assert_eq!(bytes(&late), bytes(&log.control));
}

proptest! {
    #![proptest_config(fixed_cases(48))]

    #[test]
    #[ignore = "slow"]
    fn members_follow_the_rules_in_every_history(steps in vec(rule_step(), 1..100), cut in any::<Index>()) {
        check_history(Log::new().unchecked(), &steps, cut);
    }
}

proptest! {
    #![proptest_config(fixed_cases(24))]

    #[test]
    #[ignore = "slow"]
    fn all_invariants_hold_with_rules(steps in vec(rule_step(), 1..100), cut in any::<Index>()) {
        check_history(Log::new(), &steps, cut);
    }
}
