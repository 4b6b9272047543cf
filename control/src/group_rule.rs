//! Rules of groups: an agent is a member of each group whose rule selects it.
//!
//! Rules never change the manual groups of an agent. Its automatic groups are a function of these, of its facts and of
//! the rules. They follow in the entry that changes the agent, or through the backlog if that entry has reached its limit
//! of work. After a change of the rules, a pass over all agents updates them in several entries.

mod apply;
mod change;
pub mod comparison;
mod condition;
mod rules;

use minicbor::{Decode, Encode};

use crate::agent::Agent;
use crate::base::{Meter, Shared, ShortText, levels};
use crate::group_rule::comparison::Tree;

pub use change::SetGroupRule;
pub use condition::{AgentFact, FactComparison, RuleCondition};
pub use rules::GroupRules;
use rules::Pass;

/// Expression over the facts of an agent, with the query that it was compiled from.
///
/// It is stored as a list of branches, so neither decoding nor evaluation needs recursion.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct GroupRule {
    #[n(0)]
    text: ShortText,
    /// The evaluation starts with the last branch, and each one leads to earlier ones only.
    #[n(1)]
    branches: Shared<Vec<Branch>>,
}
levels! { struct GroupRule { V0_3: text, branches } }

/// One condition, and what follows from it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct Branch {
    #[n(0)]
    condition: RuleCondition,
    #[n(1)]
    if_true: Next,
    #[n(2)]
    if_false: Next,
}
levels! { struct Branch { V0_3: condition, if_true, if_false } }

/// Continuation of an evaluation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
enum Next {
    /// The rule selects the agent.
    #[n(0)]
    Selected,
    /// The rule does not select the agent.
    #[n(1)]
    NotSelected,
    /// The branch at this position decides.
    #[n(2)]
    Branch(#[n(0)] usize),
}
levels! { enum Next { V0_3: Selected, NotSelected, Branch(a) } }

impl GroupRule {
    /// Creates a rule from a query and its conditions. Without conditions, it selects all agents.
    pub fn new(text: ShortText, conditions: Option<Tree<RuleCondition>>) -> Self {
        let mut branches = Vec::new();
        if let Some(tree) = conditions {
            add_branches(&mut branches, tree, Next::Selected, Next::NotSelected);
        }
        Self { text, branches: Shared::new(branches) }
    }

    /// Returns the query, as its author wrote it.
    pub fn text(&self) -> &str {
        self.text.as_str()
    }

    /// Returns the number of conditions. A rule without any counts as one, because it also costs time.
    pub fn conditions(&self) -> usize {
        self.branches.len().max(1)
    }

    /// Returns whether a condition has an [`Extension`](comparison::Extension).
    pub fn is_extended(&self) -> bool {
        self.branches.iter().any(|branch| branch.condition.is_extended())
    }

    /// Returns the number of conditions, where a long pattern counts as several.
    fn weight(&self) -> usize {
        self.branches.iter().map(|branch| branch.condition.weight()).sum::<usize>().max(1)
    }

    /// Returns whether the rule selects an agent.
    pub fn selects(&self, agent: &Agent) -> bool {
        self.evaluate(agent, &Meter::default())
    }

    fn evaluate(&self, agent: &Agent, meter: &Meter) -> bool {
        let mut remaining = self.branches.as_slice();
        while let Some((branch, earlier)) = remaining.split_last() {
            match if branch.condition.holds(agent, meter) { branch.if_true } else { branch.if_false } {
                Next::Selected => return true,
                Next::NotSelected => return false,
                Next::Branch(position) => match earlier.get(..=position) {
                    Some(branches) => remaining = branches,
                    None => return false, // `new` creates no such rule
                },
            }
        }
        true
    }
}

/// Adds the branches of an expression from right to left, and returns where its evaluation starts.
fn add_branches(branches: &mut Vec<Branch>, tree: Tree<RuleCondition>, if_true: Next, if_false: Next) -> Next {
    match tree {
        Tree::One(condition) => {
            branches.push(Branch { condition, if_true, if_false });
            Next::Branch(branches.len() - 1)
        }
        Tree::All(parts) => parts.into_iter().rfold(if_true, |rest, part| add_branches(branches, part, rest, if_false)),
        Tree::Any(parts) => parts.into_iter().rfold(if_false, |rest, part| add_branches(branches, part, if_true, rest)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Script;

    #[test]
    fn branch_that_leads_to_itself_selects_nothing() {
        let mut script = Script::new();
        let agent = script.enroll();
        for position in [0, 1, usize::MAX] {
            let (condition, next) = (RuleCondition::new(AgentFact::Name, None), Next::Branch(position));
            let branches = Shared::new(vec![Branch { condition, if_true: next, if_false: next }]);
            assert!(!GroupRule { text: ShortText::truncated("damaged"), branches }.selects(&script.agent(agent)));
        }
    }
}
