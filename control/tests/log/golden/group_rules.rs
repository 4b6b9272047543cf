//! Changes of the rules of groups, which require [`FeatureLevel::V0_3`].

use muster_control::comparison::{Operator, Tree};
use muster_control::{AgentFact, Change, FactComparison, FeatureLevel, GroupRule, RuleCondition, SetGroupRule};

use super::{label, web};

pub(super) const GOLDEN: &str = include_str!("group_rules.txt");

pub(super) fn changes() -> Vec<Change> {
    let comparison = FactComparison { operator: Operator::Like, value: label("a"), is_quoted: false };
    let conditions = [RuleCondition::new(AgentFact::Name, Some(comparison)), RuleCondition::new(AgentFact::Ip, None)];
    let rule = GroupRule::new(label("name~a;ip=null"), Tree::all(conditions.into_iter().map(Tree::One).collect()));
    let changes = [Some(rule), None].map(|rule| Change::SetGroupRule(SetGroupRule { group: web(), rule }));
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_3));
    changes.into()
}
