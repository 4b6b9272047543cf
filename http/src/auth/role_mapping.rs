//! Rules that give roles to `run_as` logins (`docs/reference/wazuh-api.md`, section 1.14).
//!
//! A rule is a JSON object that is compared with the authorization context of the login. If it has several keys, all
//! conditions must hold:
//!
//! | key | condition |
//! | --- | --- |
//! | `AND`, `OR` | all, or at least one, of a list of rules |
//! | `NOT` | not this rule |
//! | `MATCH` | the context has these fields at its root |
//! | `FIND` | an object in the context has these fields, at any depth |
//!
//! A field matches if its value is equal. For a list, the context must contain every element; a single value counts as
//! a list of one element. `MATCH$` and `FIND$` require equal lists. Keys and texts may be patterns, `r'…'`, which match
//! from the start of a text.
//!
//! An invalid rule never matches. This holds for the whole rule, even if the invalid part is below `NOT` or `OR`.

mod field_match;
mod pattern;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use muster_control::{RoleId, Rule, RuleId, Security, User, UserId};
use muster_net::LogThrottle;
use serde_json::{Map, Value};

use field_match::{Fields, Lists};
use pattern::{EvaluationBudget, Unusable};

/// Largest depth of a context that is searched, including its root.
const MAX_DEPTH: usize = 8;

/// The user `wazuh-wui`, with which the dashboard logs in. The reserved rules apply only to it.
const DASHBOARD: UserId = UserId::new(2);

/// Timeout for parsing a rule outside of a login.
const READ_WITHIN: Duration = Duration::from_secs(10);

/// Shortest time between two warnings about rules.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Returns whether a rule is valid. An invalid rule never matches.
pub fn is_readable_rule(rule: &Map<String, Value>) -> bool {
    RuleExpression::read_keys(rule, &EvaluationBudget::new(Instant::now() + READ_WITHIN)).is_ok()
}

/// The rules could not be evaluated in time.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the role mapping rules were not evaluated in time")]
pub(crate) struct OutOfTime;

/// Returns the roles that the rules give to a `run_as` login, sorted by id. A rule that exceeds its evaluation limit
/// does not match, so it cannot block the other rules.
///
/// # Errors
/// If the evaluation does not end before `until`.
pub(crate) fn roles_for(
    security: &Security,
    user: &User,
    context: &Map<String, Value>,
    until: Instant,
) -> Result<Vec<RoleId>, OutOfTime> {
    let (mut judged, mut roles) = (BTreeMap::new(), Vec::new());
    for role in security.roles() {
        for rule in role.rules.iter().filter(|id| is_for(**id, user.id)).filter_map(|id| security.rule(*id)) {
            let is_met = match judged.get(&rule.id) {
                Some(is_met) => *is_met,
                None => is_met(rule, context, &EvaluationBudget::new(until))?,
            };
            judged.insert(rule.id, is_met);
            if is_met {
                roles.push(role.id);
                break;
            }
        }
    }
    Ok(roles)
}

fn is_for(rule: RuleId, user: UserId) -> bool {
    !rule.is_reserved() || user == DASHBOARD
}

fn is_met(rule: &Rule, context: &Map<String, Value>, patience: &Rc<EvaluationBudget>) -> Result<bool, OutOfTime> {
    if !patience.lasts() {
        return Err(OutOfTime);
    }
    let read = serde_json::from_str(rule.body.as_str()).map_err(|_| Unusable::Unknown);
    match read.and_then(|body| RuleExpression::read(&body, patience)) {
        Ok(demand) => {
            let is_met = demand.is_met_by(context);
            if patience.is_over() {
                return Err(OutOfTime);
            }
            if patience.is_spent() {
                tell_now_and_then(rule, "role mapping rule exceeds its evaluation limit, it gives no role");
            }
            Ok(is_met && !patience.is_spent())
        }
        Err(Unusable::OutOfTime) => Err(OutOfTime),
        Err(Unusable::Unknown) => {
            tell_now_and_then(rule, "invalid role mapping rule, it gives no role");
            Ok(false)
        }
    }
}

/// Logs a warning about a rule. One limit applies to all rules, because every login evaluates them.
fn tell_now_and_then(rule: &Rule, what: &str) {
    static TOLD: LazyLock<LogThrottle> = LazyLock::new(|| LogThrottle::new(LOG_INTERVAL));
    if let Some(kept_back) = TOLD.pass(Instant::now().into()) {
        tracing::warn!(rule_id = rule.id.get(), rule = rule.name.as_str(), kept_back, "{what}");
    }
}

/// Parsed rule.
enum RuleExpression {
    All(Vec<RuleExpression>),
    Any(Vec<RuleExpression>),
    Not(Box<RuleExpression>),
    Root(Fields, Lists),
    Anywhere(Fields, Lists),
}

impl RuleExpression {
    fn read(body: &Value, patience: &Rc<EvaluationBudget>) -> Result<Self, Unusable> {
        Self::read_keys(body.as_object().ok_or(Unusable::Unknown)?, patience)
    }

    fn read_keys(keys: &Map<String, Value>, patience: &Rc<EvaluationBudget>) -> Result<Self, Unusable> {
        if keys.is_empty() {
            return Err(Unusable::Unknown);
        }
        let parts = keys.iter().map(|(key, value)| Self::read_key(key, value, patience));
        parts.collect::<Result<Vec<_>, _>>().map(Self::All)
    }

    fn read_key(key: &str, value: &Value, patience: &Rc<EvaluationBudget>) -> Result<Self, Unusable> {
        match key {
            "AND" => Self::read_list(value, patience).map(Self::All),
            "OR" => Self::read_list(value, patience).map(Self::Any),
            "NOT" => Self::read(value, patience).map(|inner| Self::Not(Box::new(inner))),
            "MATCH" => Ok(Self::Root(Fields::read(value, patience)?, Lists::Contain)),
            "MATCH$" => Ok(Self::Root(Fields::read(value, patience)?, Lists::Equal)),
            "FIND" => Ok(Self::Anywhere(Fields::read(value, patience)?, Lists::Contain)),
            "FIND$" => Ok(Self::Anywhere(Fields::read(value, patience)?, Lists::Equal)),
            _ => Err(Unusable::Unknown),
        }
    }

    fn read_list(value: &Value, patience: &Rc<EvaluationBudget>) -> Result<Vec<Self>, Unusable> {
        let parts = value.as_array().filter(|parts| !parts.is_empty()).ok_or(Unusable::Unknown)?;
        parts.iter().map(|part| Self::read(part, patience)).collect()
    }

    fn is_met_by(&self, context: &Map<String, Value>) -> bool {
        match self {
            Self::All(parts) => parts.iter().all(|part| part.is_met_by(context)),
            Self::Any(parts) => parts.iter().any(|part| part.is_met_by(context)),
            Self::Not(part) => !part.is_met_by(context),
            Self::Root(fields, lists) => fields.are_in(context, *lists),
            Self::Anywhere(fields, lists) => is_anywhere(fields, *lists, context, 1),
        }
    }
}

fn is_anywhere(fields: &Fields, lists: Lists, object: &Map<String, Value>, depth: usize) -> bool {
    fields.are_in(object, lists) || object.values().any(|value| is_within(fields, lists, value, depth + 1))
}

fn is_within(fields: &Fields, lists: Lists, value: &Value, depth: usize) -> bool {
    match value {
        _ if depth > MAX_DEPTH => false,
        Value::Object(object) => is_anywhere(fields, lists, object, depth),
        Value::Array(items) => items.iter().any(|item| is_within(fields, lists, item, depth + 1)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn soon() -> Rc<EvaluationBudget> {
        EvaluationBudget::new(Instant::now() + Duration::from_secs(10))
    }

    #[track_caller]
    fn meets(rule: Value, context: Value) -> bool {
        let context = context.as_object().expect("a context is an object");
        RuleExpression::read(&rule, &soon()).is_ok_and(|demand| demand.is_met_by(context))
    }

    fn bill() -> Value {
        json!({
            "name": "Bill", "office": 20, "is_guest": false,
            "department": ["Commercial", "Technical"],
            "bindings": {"auth_level": ["basic", "advanced"], "area": "agents"},
            "more": [{"team": {"lead": "Ann"}}],
        })
    }

    #[test]
    fn a_match_looks_at_the_root_and_a_find_anywhere() {
        assert!(meets(json!({"MATCH": {"name": "Bill", "office": 20, "is_guest": false}}), bill()));
        assert!(!meets(json!({"MATCH": {"name": "Bill", "office": 21}}), bill()), "all fields have to be there");
        assert!(!meets(json!({"MATCH": {"area": "agents"}}), bill()));
        assert!(meets(json!({"MATCH": {"bindings": {"area": "agents"}}}), bill()));
        for found in [json!({"area": "agents"}), json!({"lead": "Ann"}), json!({"name": "Bill"})] {
            assert!(meets(json!({"FIND": found}), bill()), "{found}");
        }
        assert!(!meets(json!({"FIND": {"area": "agents", "name": "Bill"}}), bill()), "fields of one object");
    }

    #[test]
    fn case_and_types_count() {
        for other in [json!({"name": "bill"}), json!({"Name": "Bill"}), json!({"office": "20"}), json!({"name": null})]
        {
            assert!(!meets(json!({"MATCH": other}), bill()), "{other}");
        }
    }

    #[test]
    fn a_list_is_met_by_all_of_it_and_with_a_dollar_by_itself_only() {
        let both = json!({"department": ["Commercial", "Technical"]});
        for (wanted, contained, equal) in [
            (json!({"department": ["Technical"]}), true, false),
            (json!({"department": "Technical"}), true, false),
            (json!({"name": ["Bill"]}), true, false),
            (json!({"name": "Bill"}), true, true),
            (both, true, true),
            (json!({"department": ["Technical", "Commercial"]}), true, false),
            (json!({"department": ["Technical", "Sales"]}), false, false),
        ] {
            for (function, expected) in [("MATCH", contained), ("FIND", contained), ("MATCH$", equal), ("FIND$", equal)]
            {
                assert_eq!(meets(json!({function: wanted}), bill()), expected, "{function} {wanted}");
            }
        }
        assert!(meets(json!({"FIND$": {"auth_level": ["basic", "advanced"]}}), bill()));
    }

    #[test]
    fn operators_join_what_is_demanded() {
        let (yes, no) = (json!({"MATCH": {"name": "Bill"}}), json!({"MATCH": {"name": "Ann"}}));
        for (rule, expected) in [
            (json!({"AND": [yes, yes]}), true),
            (json!({"AND": [yes, no]}), false),
            (json!({"OR": [no, yes]}), true),
            (json!({"OR": [no, no]}), false),
            (json!({"NOT": no}), true),
            (json!({"NOT": yes}), false),
            (json!({"AND": [{"NOT": no}, {"OR": [no, yes]}]}), true),
            (json!({"MATCH": {"name": "Bill"}, "FIND": {"area": "agents"}}), true),
            (json!({"MATCH": {"name": "Bill"}, "FIND": {"area": "groups"}}), false),
        ] {
            assert_eq!(meets(rule.clone(), bill()), expected, "{rule}");
        }
    }

    #[test]
    fn patterns_are_met_from_the_beginning_of_keys_and_texts() {
        for (fields, expected) in [
            (json!({"r'^na[a-z]+$'": "Bill"}), true),
            (json!({"name": "r'B'"}), true),
            (json!({"name": "r'ill'"}), false),
            (json!({"name": "r'^(Ann|Bill)$'"}), true),
            (json!({"r'.*'": "r'Tech.*'"}), true),
            (json!({"department": ["r'Tech'", "r'Comm'"]}), true),
            (json!({"office": "r'20'"}), false),
            (json!({"name": "r'Bill"}), false),
        ] {
            assert_eq!(meets(json!({"MATCH": fields}), bill()), expected, "{fields}");
        }
    }

    #[test]
    fn what_cannot_be_read_is_met_by_nobody_wherever_it_stands() {
        let good = json!({"MATCH": {"name": "Bill"}});
        for bad in [
            json!({}),
            json!([]),
            json!({"match": {"name": "Bill"}}),
            json!({"MATCH": {}}),
            json!({"MATCH": "Bill"}),
            json!({"AND": []}),
            json!({"AND": good}),
            json!({"NOT": [good]}),
            json!({"MATCH": {"name": "r'('"}}),
            json!({"MATCH": {"r'(?=x)'": "Bill"}}),
            json!({"MATCH": {"name": "Bill"}, "EVAL": 1}),
        ] {
            let within = [json!({"NOT": bad}), json!({"OR": [good, bad]}), json!({"AND": [good, {"NOT": bad}]})];
            for rule in [bad.clone()].into_iter().chain(within) {
                assert!(!meets(rule.clone(), bill()), "{rule}");
            }
        }
    }

    /// Words that rules and contexts are likely to share.
    fn word() -> impl Strategy<Value = String> {
        proptest::sample::select(vec![
            "AND", "OR", "NOT", "MATCH", "MATCH$", "FIND", "FIND$", "a", "b", "r'a'", "r'.*'", "r'('", "r''", "",
        ])
        .prop_map(str::to_owned)
    }

    fn any_json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![Just(Value::Null), any::<bool>().prop_map(Value::from), word().prop_map(Value::from)];
        leaf.prop_recursive(6, 48, 4, |inner| {
            prop_oneof![
                proptest::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                proptest::collection::btree_map(word(), inner, 0..4)
                    .prop_map(|fields| Value::Object(fields.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #[test]
        fn a_rule_and_its_contrary_are_never_both_met_and_one_is_if_it_can_be_read(rule in any_json(), context in any_json()) {
            let context = json!({"a": context});
            let (met, contrary) = (meets(rule.clone(), context.clone()), meets(json!({"NOT": rule}), context));
            let is_readable = rule.as_object().is_some_and(is_readable_rule);
            prop_assert_eq!(met || contrary, is_readable);
            prop_assert!(!(met && contrary));
        }
    }

    #[test]
    fn a_find_ends_at_the_eighth_level() {
        let nested = |levels: usize| (1..levels).fold(json!({"key": 1}), |inner, _| json!({"in": inner}));
        assert!(meets(json!({"FIND": {"key": 1}}), nested(8)));
        assert!(!meets(json!({"FIND": {"key": 1}}), nested(9)));
    }
}
