//! Changes of the rules of groups, which require [`FeatureLevel::V0_3`], or [`FeatureLevel::V0_4`] with extensions.

use muster_control::comparison::{Extension, Operator, Tree};
use muster_control::{AgentFact, Change, FactComparison, FeatureLevel, GroupRule, RuleCondition, SetGroupRule};

use super::{label, web};

pub(super) const GOLDEN: &str = include_str!("group_rules.txt");

pub(super) fn changes() -> Vec<Change> {
    let comparison = FactComparison { operator: Operator::Like, value: label("a"), is_quoted: false };
    let conditions = [RuleCondition::new(AgentFact::Name, Some(comparison)), RuleCondition::new(AgentFact::Ip, None)];
    let rule = GroupRule::new(label("name~a;ip=null"), Tree::all(conditions.into_iter().map(Tree::One).collect()));
    let changes = [Some(rule), None].map(|rule| Change::SetGroupRule(SetGroupRule { group: web(), rule }));
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_3));
    let wildcards = extended(AgentFact::Name, "name=a*", Extension::Wildcards);
    changes.into_iter().chain([wildcards, extended(AgentFact::Ip, "ip=::/8", Extension::Network)]).collect()
}

fn extended(fact: AgentFact, text: &str, extension: Extension) -> Change {
    let value = label(text.split_once('=').expect("a comparison").1);
    let comparison = FactComparison { operator: Operator::Equal, value, is_quoted: false };
    let rule = GroupRule::new(label(text), Some(Tree::One(RuleCondition::extended(fact, comparison, extension))));
    let change = Change::SetGroupRule(SetGroupRule { group: web(), rule: Some(rule) });
    assert_eq!(change.needs(), FeatureLevel::V0_4);
    change
}
