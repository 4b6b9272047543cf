//! The values in the rule of a group.
//!
//! `q` takes almost any text as a value, so the syntax of other languages matches no agent, or all of them after `!=`.
//! A rule would then empty or fill its group, and is refused instead.

use muster_control::AgentFact;
use muster_control::comparison::{Address, Extension, Glob, Operator, TextKind, Version};

use super::Clause;
use super::parser::JOIN_ADVICE;

const WILDCARD_ADVICE: &str =
    "write name=web-* for 'begins with', name=*-01 for 'ends with', and name~web for 'contains', without backquotes";

const NETWORK_ADVICE: &str = "write an address, or a network such as 10.1.0.0/16 or 2001:db8::/32";

/// Returns the extension that the value of a clause uses, if any.
///
/// # Errors
/// Returns the mistake, with the form that works.
pub(super) fn check(fact: AgentFact, operator: Operator, clause: &Clause) -> Result<Option<Extension>, String> {
    let (value, is_quoted) = (clause.value.as_str(), clause.is_quoted);
    let is_equality = matches!(operator, Operator::Equal | Operator::NotEqual);
    if !is_quoted {
        check_syntax(fact, operator, value)?;
    }
    // Without backquotes, the last three are wildcards.
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || "-_.%".contains(c) || (!is_quoted && "*'\"".contains(c));
    if fact == AgentFact::Name
        && let Some(wrong) = value.chars().find(|c| !is_of_name(*c))
    {
        return Err(format!("no name can contain {wrong:?}: {WILDCARD_ADVICE}"));
    }
    let is_address = fact.kind() == TextKind::Address;
    match value.matches('*').count() {
        _ if is_quoted => Ok(None),
        0 if is_address && is_equality => match Address::parse(&value.to_ascii_lowercase()) {
            Some(address) => Ok(address.is_network().then_some(Extension::Network)),
            None => Err(format!("'{value}' is not an address: {NETWORK_ADVICE}")),
        },
        0 => Ok(None),
        _ if !is_equality => Err(format!("* works only after = and !=: {WILDCARD_ADVICE}")),
        _ if is_address && value.contains([':', '/']) => {
            Err(format!("* works only in an IPv4 address: {NETWORK_ADVICE}"))
        }
        1..=Glob::WILDCARDS_LIMIT => Ok(Some(Extension::Wildcards)),
        _ => Err(format!("a value may have at most {} wildcards", Glob::WILDCARDS_LIMIT)),
    }
}

/// Checks a value without backquotes for the syntax of SQL, shells and regular expressions.
fn check_syntax(fact: AgentFact, operator: Operator, value: &str) -> Result<(), String> {
    // Agents separate the parts of `os.uname` with `|`, and it contains the text of the kernel.
    let is_uname = fact == AgentFact::OsUname;
    let is_conjunction = |word: &str| ["and", "or", "||"].iter().any(|known| word.eq_ignore_ascii_case(known));
    if value.split_whitespace().skip(1).any(is_conjunction)
        || value.contains(['&', '='])
        || (!is_uname && value.contains(['|', '~', '<', '>']))
    {
        return Err(format!("'{value}' would be one value: {JOIN_ADVICE}; if it is one, write it between backquotes"));
    }
    if value.starts_with(['"', '\'', '\u{201c}', '\u{201e}', '\u{2018}']) {
        return Err(format!("the quotes of {value} would be part of the value: remove them, or use backquotes"));
    }
    let may_have_brackets = is_uname || fact.kind() == TextKind::Address;
    if value.contains(['^', '$', '\\', '?']) || (!may_have_brackets && value.contains(['[', '{'])) {
        return Err(format!("rules do not support regular expressions: {WILDCARD_ADVICE}"));
    }
    let may_have_spaces = match operator {
        Operator::Like => is_uname || fact == AgentFact::OsName,
        _ => fact.kind() == TextKind::Version && Version::parse(value).is_some(),
    };
    if value.trim() != value && !may_have_spaces {
        return Err(format!("the spaces around '{value}' would be part of the value: remove them, or use backquotes"));
    }
    Ok(())
}
