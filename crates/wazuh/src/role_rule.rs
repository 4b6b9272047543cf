//! Syntax and evaluation of the rules that give roles to `run_as` logins (`docs/internals/wazuh-api.md`, section 1.14).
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
//! a list of one element. `MATCH$` and `FIND$` require the same elements, in any order. Keys and texts may be patterns,
//! `r'…'`, which must match the whole text.
//!
//! An invalid rule never matches. This holds for the whole rule, even if the invalid part is below `NOT` or `OR`.

mod field_match;
mod for_wazuh;
mod pattern;
mod wazuh_comparison;

use std::rc::Rc;
use std::time::{Duration, Instant};

use serde_json::{Map, Value};

use field_match::{Fields, Lists};
pub use for_wazuh::for_wazuh;
use pattern::Text;
pub use pattern::{EvaluationBudget, Unusable};
pub use wazuh_comparison::{Difference, WazuhComparison};

/// Timeout for parsing a rule outside of a login.
const PARSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns whether a rule is valid. An invalid rule never matches.
pub fn is_readable_rule(rule: &Map<String, Value>) -> bool {
    Condition::read_keys(rule, &EvaluationBudget::new(Instant::now() + PARSE_TIMEOUT)).is_ok()
}

/// Returns the first pattern of a rule that is invalid or exceeds a size limit.
pub fn unusable_pattern(rule: &Map<String, Value>) -> Option<&str> {
    unusable_in_object(rule, &EvaluationBudget::new(Instant::now() + PARSE_TIMEOUT))
}

fn unusable_in_object<'a>(fields: &'a Map<String, Value>, budget: &Rc<EvaluationBudget>) -> Option<&'a str> {
    fields.iter().find_map(|(key, value)| unusable_text(key, budget).or_else(|| unusable_in(value, budget)))
}

fn unusable_in<'a>(value: &'a Value, budget: &Rc<EvaluationBudget>) -> Option<&'a str> {
    match value {
        Value::String(text) => unusable_text(text, budget),
        Value::Array(items) => items.iter().find_map(|item| unusable_in(item, budget)),
        Value::Object(fields) => unusable_in_object(fields, budget),
        _ => None,
    }
}

fn unusable_text<'a>(text: &'a str, budget: &Rc<EvaluationBudget>) -> Option<&'a str> {
    matches!(Text::read(text, budget), Err(Unusable::Unknown)).then_some(text)
}

/// Parsed rule.
pub struct RuleExpression {
    condition: Condition,
    budget: Rc<EvaluationBudget>,
}

impl RuleExpression {
    /// Parses a rule.
    ///
    /// # Errors
    /// If the rule is invalid, or the deadline of the budget has passed.
    pub fn read(body: &Value, budget: &Rc<EvaluationBudget>) -> Result<Self, Unusable> {
        Condition::read(body, budget).map(|condition| Self { condition, budget: Rc::clone(budget) })
    }

    /// Returns whether an authorization context matches. The result is void if the budget is exceeded afterwards.
    pub fn is_met_by(&self, context: &Map<String, Value>) -> bool {
        self.condition.is_met_by(context, &self.budget)
    }
}

enum Condition {
    All(Vec<Condition>),
    Any(Vec<Condition>),
    Not(Box<Condition>),
    Root(Fields, Lists),
    Anywhere(Fields, Lists),
}

impl Condition {
    fn read(body: &Value, budget: &Rc<EvaluationBudget>) -> Result<Self, Unusable> {
        Self::read_keys(body.as_object().ok_or(Unusable::Unknown)?, budget)
    }

    fn read_keys(keys: &Map<String, Value>, budget: &Rc<EvaluationBudget>) -> Result<Self, Unusable> {
        if keys.is_empty() {
            return Err(Unusable::Unknown);
        }
        let parts = keys.iter().map(|(key, value)| Self::read_key(key, value, budget));
        parts.collect::<Result<Vec<_>, _>>().map(Self::All)
    }

    fn read_key(key: &str, value: &Value, budget: &Rc<EvaluationBudget>) -> Result<Self, Unusable> {
        match key {
            "AND" => Self::read_list(value, budget).map(Self::All),
            "OR" => Self::read_list(value, budget).map(Self::Any),
            "NOT" => Self::read(value, budget).map(|inner| Self::Not(Box::new(inner))),
            "MATCH" => Ok(Self::Root(Fields::read(value, budget)?, Lists::Contain)),
            "MATCH$" => Ok(Self::Root(Fields::read(value, budget)?, Lists::Equal)),
            "FIND" => Ok(Self::Anywhere(Fields::read(value, budget)?, Lists::Contain)),
            "FIND$" => Ok(Self::Anywhere(Fields::read(value, budget)?, Lists::Equal)),
            _ => Err(Unusable::Unknown),
        }
    }

    fn read_list(value: &Value, budget: &Rc<EvaluationBudget>) -> Result<Vec<Self>, Unusable> {
        let parts = value.as_array().filter(|parts| !parts.is_empty()).ok_or(Unusable::Unknown)?;
        parts.iter().map(|part| Self::read(part, budget)).collect()
    }

    fn is_met_by(&self, context: &Map<String, Value>, budget: &EvaluationBudget) -> bool {
        match self {
            Self::All(parts) => parts.iter().all(|part| part.is_met_by(context, budget)),
            Self::Any(parts) => parts.iter().any(|part| part.is_met_by(context, budget)),
            Self::Not(part) => !part.is_met_by(context, budget),
            Self::Root(fields, lists) => fields.are_in(context, *lists, budget),
            Self::Anywhere(fields, lists) => Search { fields, lists: *lists, budget }.finds_in(context),
        }
    }
}

/// A search for fields at any depth of a context. The JSON parser limits the depth.
struct Search<'a> {
    fields: &'a Fields,
    lists: Lists,
    budget: &'a EvaluationBudget,
}

impl Search<'_> {
    fn finds_in(&self, object: &Map<String, Value>) -> bool {
        self.fields.are_in(object, self.lists, self.budget)
            || self.budget.any(object.values(), |value| self.finds_below(value))
    }

    fn finds_below(&self, value: &Value) -> bool {
        match value {
            Value::Object(object) => self.finds_in(object),
            Value::Array(items) => self.budget.any(items, |item| self.finds_below(item)),
            _ => false,
        }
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
    pub(super) fn meets(rule: Value, context: Value) -> bool {
        let context = context.as_object().expect("a context is an object");
        RuleExpression::read(&rule, &soon()).is_ok_and(|rule| rule.is_met_by(context))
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
    fn match_checks_the_root_and_find_any_depth() {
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
    fn comparison_is_sensitive_to_case_and_type() {
        for other in [json!({"name": "bill"}), json!({"Name": "Bill"}), json!({"office": "20"}), json!({"name": null})]
        {
            assert!(!meets(json!({"MATCH": other}), bill()), "{other}");
        }
    }

    #[test]
    fn lists_match_by_containment_and_with_dollar_by_equality() {
        let both = json!({"department": ["Commercial", "Technical"]});
        for (condition, contained, equal) in [
            (json!({"department": ["Technical"]}), true, false),
            (json!({"department": "Technical"}), true, false),
            (json!({"name": ["Bill"]}), true, false),
            (json!({"name": "Bill"}), true, true),
            (both, true, true),
            (json!({"department": ["Technical", "Commercial"]}), true, true),
            (json!({"department": ["Technical", "Technical"]}), true, false),
            (json!({"department": ["r'Tech.*'", "r'Comm.*'"]}), true, true),
            (json!({"department": ["r'Tech.*'"]}), true, false),
            (json!({"department": "r'Tech.*'"}), true, true),
            (json!({"department": ["Technical", "Sales"]}), false, false),
        ] {
            for (function, expected) in [("MATCH", contained), ("FIND", contained), ("MATCH$", equal), ("FIND$", equal)]
            {
                assert_eq!(meets(json!({function: condition}), bill()), expected, "{function} {condition}");
            }
        }
        assert!(meets(json!({"FIND$": {"auth_level": ["basic", "advanced"]}}), bill()));
    }

    #[test]
    fn and_or_not_combine_conditions() {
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
    fn patterns_match_whole_keys_and_values() {
        for (fields, expected) in [
            (json!({"r'^na[a-z]+$'": "Bill"}), true),
            (json!({"r'na'": "Bill"}), false),
            (json!({"name": "r'B'"}), false),
            (json!({"name": "r'^B'"}), false),
            (json!({"name": "r'ill'"}), false),
            (json!({"name": "r'B.*'"}), true),
            (json!({"name": "r'B|Bill'"}), true),
            (json!({"name": "r'B|x'"}), false),
            (json!({"name": "r'x|ill'"}), false),
            (json!({"name": "r'B)|(?:x'"}), false),
            (json!({"name": "r'(?x) B ill # a comment'"}), true),
            (json!({"name": "r'^(Ann|Bill)$'"}), true),
            (json!({"r'.*'": "r'Tech.*'"}), true),
            (json!({"department": ["r'Tech.+'", "r'Comm.+'"]}), true),
            (json!({"department": ["r'Tech.+'", "r'.+ical'", "Sales"]}), false),
            (json!({"office": "r'20'"}), false),
        ] {
            assert_eq!(meets(json!({"MATCH": fields}), bill()), expected, "{fields}");
        }
    }

    #[test]
    fn pattern_does_not_match_one_line_of_a_value() {
        assert!(!meets(json!({"MATCH": {"group": "r'(?m)^admin$'"}}), json!({"group": "admin\ntrainees"})));
    }

    #[test]
    fn largest_patterns_fit_with_a_context_of_64_kib() {
        let group = |number: u32| format!("CN=Project {number:04},OU=Security Groups,OU=Berlin,DC=corp,DC=example");
        let groups: Vec<_> = (0..990).map(group).chain(["CN=team7-ann,OU=External,DC=corp".to_owned()]).collect();
        let context = json!({"groups": groups});
        assert!((63 << 10..=64 << 10).contains(&context.to_string().len()));
        let team = |number: u32| json!({"FIND": {"groups": format!(r"r'CN=team{number}-\w+,OU=\w+,.*'")}});
        let rule = json!({"OR": (0..8).map(team).collect::<Vec<_>>()});
        let budget = EvaluationBudget::new(Instant::now() + Duration::from_secs(60));
        assert!(RuleExpression::read(&rule, &budget).unwrap().is_met_by(context.as_object().unwrap()));
        assert!(!budget.is_spent());
    }

    #[test]
    fn comparisons_without_patterns_have_a_limit_too() {
        let context = json!({"groups": (0..10_000).collect::<Vec<_>>()});
        let is_spent = |conditions: usize| {
            let (rule, budget) = (json!({"MATCH": {"groups": vec![9_999; conditions]}}), soon());
            let is_met = RuleExpression::read(&rule, &budget).unwrap().is_met_by(context.as_object().unwrap());
            assert_ne!(is_met, budget.is_spent());
            budget.is_spent()
        };
        assert!(!is_spent(100) && is_spent(3_000));
    }

    #[test]
    fn invalid_part_at_any_depth_makes_a_rule_never_match() {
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
            json!({"MATCH": {"name": "r'Bill"}}),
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
        fn either_a_valid_rule_or_its_negation_matches(rule in any_json(), context in any_json()) {
            let context = json!({"a": context});
            let (met, contrary) = (meets(rule.clone(), context.clone()), meets(json!({"NOT": rule}), context));
            let is_readable = rule.as_object().is_some_and(is_readable_rule);
            prop_assert_eq!(met || contrary, is_readable);
            prop_assert!(!(met && contrary));
        }
    }

    #[test]
    fn find_operator_searches_all_levels() {
        let nested = |levels: usize| (1..levels).fold(json!({"key": 1}), |inner, _| json!({"in": inner}));
        assert!(meets(json!({"FIND": {"key": 1}}), nested(127)));
        assert!(!meets(json!({"NOT": {"FIND": {"key": 1}}}), nested(127)), "a deep claim excludes its owner too");
    }
}
