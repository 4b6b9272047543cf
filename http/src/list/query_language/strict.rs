//! Clauses that Wazuh accepts, although they select other agents than their author means.
//!
//! Wazuh's operations have to accept them. The command line, the console, `/v1` and the rules of groups refuse them,
//! because a query that selects too many agents restarts or removes them.

use muster_control::comparison::Address;

use super::{Clause, FieldType, parser};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Checks a query of the database dialect. `field` returns a field by its name.
///
/// # Errors
/// If the query is invalid, or if a clause is misleading. The error contains the form that works.
pub(crate) fn check_strictly<F>(text: &str, field: impl Fn(&str) -> Option<(F, FieldType)>) -> Result<(), Problem> {
    let mut check = |clause: Clause| {
        check_value(&clause)?;
        if clause.field == "name" && clause.operator == "=" && clause.value.contains('*') {
            return Err(clause.refused(ErrorCode::Query, parser::NO_WILDCARDS));
        }
        let is_address = field(&clause.field).is_some_and(|(_, kind)| kind == FieldType::Address);
        if is_address && !clause.is_quoted && Address::parse(&clause.value).is_some_and(|value| value.is_network()) {
            let Clause { field, value, .. } = &clause;
            let reason = format!(
                "only the rule of a group matches the addresses in a network: write {field}~10.1. for addresses that \
                 contain this text, or `{value}` in backquotes for agents that are registered with this network"
            );
            return Err(clause.refused(ErrorCode::Query, &reason));
        }
        Ok(Some(()))
    };
    parser::database(text)?.map(&mut check).map(drop)
}

/// Refuses `all`, which drops its clause, `null` after an operator that it would ignore, and a quoted `*` after `!=`, which
/// excludes no agent.
pub(super) fn check_value(clause: &Clause) -> Result<(), Problem> {
    let Clause { field, operator, value, is_quoted, .. } = clause;
    let reason = match value.as_str() {
        "all" if !is_quoted => {
            format!(
                "{field}{operator}all would be ignored: remove this condition, or write `all` in backquotes for the text"
            )
        }
        "null" if !is_quoted && operator != "=" => format!(
            "{field}{operator}null would find the agents without a value, like {field}=null: for the agents with a \
             value, write {field}~_, or {field}>1970-01-01 if it is a time"
        ),
        text if *is_quoted && operator == "!=" && text.contains('*') => parser::NO_WILDCARDS.to_owned(),
        _ => return Ok(()),
    };
    Err(clause.refused(ErrorCode::Query, &reason))
}
