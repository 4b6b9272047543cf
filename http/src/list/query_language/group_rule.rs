//! Compiles a query of the database dialect to the rule of a group, which the state machine evaluates.

use muster_control::{AgentFact, FactComparison, GroupRule, RuleCondition, ShortText};

use super::database_dialect::MAX_LOOKED_FOR;
use super::{Clause, parser, rule_value, strict};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Largest number of conditions of one rule. A list accepts as many of each kind.
const MAX_CONDITIONS: usize = MAX_LOOKED_FOR;

/// Compiles a rule. `fact` returns the fact for the name of a field, or the reason why a rule cannot use it.
///
/// # Errors
/// If the query is empty, invalid or too long, or if a value cannot mean what its author intends.
pub(crate) fn compile_rule(text: &str, fact: impl Fn(&str) -> Result<AgentFact, String>) -> Result<GroupRule, Problem> {
    let text = text.trim();
    if text.is_empty() {
        return Err(Problem::refused_for(ErrorCode::Query, "the rule is empty: write a query such as name=web-*"));
    }
    let Ok(stored) = text.parse::<ShortText>() else {
        let detail = format!("a rule may have at most {} bytes: match several agents with * or ~", ShortText::LIMIT);
        return Err(Problem::refused_for(ErrorCode::Query, detail));
    };
    let mut count = 0;
    let mut condition = |clause: Clause| {
        count += 1;
        if count > MAX_CONDITIONS {
            return Err(
                clause.refused(ErrorCode::Query, &format!("a rule may have at most {MAX_CONDITIONS} conditions"))
            );
        }
        let fact = fact(&clause.field).map_err(|reason| clause.refused(ErrorCode::Query, &reason))?;
        let operator = clause.operator(ErrorCode::QueryOperator)?;
        strict::check_value(&clause)?;
        let comparison = match &clause.value[..] {
            "null" if !clause.is_quoted => return Ok(Some(RuleCondition::new(fact, None))),
            value => FactComparison { operator, value: ShortText::truncated(value), is_quoted: clause.is_quoted },
        };
        match rule_value::check(fact, operator, &clause) {
            Ok(Some(extension)) => Ok(Some(RuleCondition::extended(fact, comparison, extension))),
            Ok(None) => Ok(Some(RuleCondition::new(fact, Some(comparison)))),
            Err(reason) => Err(clause.refused(ErrorCode::Query, &reason)),
        }
    };
    Ok(GroupRule::new(stored, parser::rule(text)?.map(&mut condition)?))
}
