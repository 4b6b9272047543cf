//! Conditions of a rule on the fields of an object.

use std::rc::Rc;

use serde_json::{Map, Value};

use super::pattern::{EvaluationBudget, Text, Unusable};

/// Comparison of lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lists {
    /// The context contains every element. A single value counts as a list of one element.
    Contain,
    /// Both lists have the same elements, in any order. As in Wazuh, a single text in the rule counts as a list of one
    /// element, and a single pattern may match any element.
    Equal,
}

/// Fields that an object must have. There is at least one.
pub(super) struct Fields(Vec<(Text, ValueCondition)>);

enum ValueCondition {
    Text(Text),
    /// `null`, a boolean or a number.
    Plain(Value),
    List(Vec<ValueCondition>),
    Fields(Fields),
}

impl Fields {
    pub(super) fn read(value: &Value, budget: &Rc<EvaluationBudget>) -> Result<Self, Unusable> {
        let object = value.as_object().filter(|object| !object.is_empty()).ok_or(Unusable::Unknown)?;
        let fields =
            object.iter().map(|(key, value)| Ok((Text::read(key, budget)?, ValueCondition::read(value, budget)?)));
        fields.collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn are_in(&self, object: &Map<String, Value>, lists: Lists, budget: &EvaluationBudget) -> bool {
        self.0.iter().all(|(key, condition)| {
            let is_met_by = |value| condition.is_met_by(value, lists, budget);
            match key {
                Text::Exactly(key) => budget.any(object.get(key), is_met_by),
                Text::Like(..) => budget.any(object, |(name, value)| key.is(name) && is_met_by(value)),
            }
        })
    }
}

impl ValueCondition {
    fn read(value: &Value, budget: &Rc<EvaluationBudget>) -> Result<Self, Unusable> {
        match value {
            Value::String(text) => Text::read(text, budget).map(Self::Text),
            Value::Array(items) => {
                items.iter().map(|item| Self::read(item, budget)).collect::<Result<_, _>>().map(Self::List)
            }
            Value::Object(_) => Fields::read(value, budget).map(Self::Fields),
            plain => Ok(Self::Plain(plain.clone())),
        }
    }

    fn is_met_by(&self, value: &Value, lists: Lists, budget: &EvaluationBudget) -> bool {
        match (self, value) {
            (Self::List(conditions), Value::Array(items)) if lists == Lists::Equal => {
                Self::have_same_elements(conditions, items, budget)
            }
            (Self::Text(Text::Exactly(_)), Value::Array(items)) if lists == Lists::Equal => {
                Self::have_same_elements(std::slice::from_ref(self), items, budget)
            }
            (Self::List(_), _) if lists == Lists::Equal => false,
            (Self::List(condition), value) => {
                condition.iter().all(|condition| budget.any([value], |value| condition.is_met_by(value, lists, budget)))
            }
            (condition, Value::Array(items)) => {
                (lists == Lists::Contain || matches!(condition, Self::Text(_)))
                    && budget.any(items, |item| condition.is_met_by(item, lists, budget))
            }
            (Self::Text(text), Value::String(value)) => text.is(value),
            (Self::Fields(fields), Value::Object(object)) => fields.are_in(object, lists, budget),
            (Self::Plain(condition), value) => condition == value,
            _ => false,
        }
    }

    /// Returns whether each condition matches an item, and each item a condition. It compares each pair only once.
    fn have_same_elements(conditions: &[Self], items: &[Value], budget: &EvaluationBudget) -> bool {
        if conditions.len() != items.len() {
            return false;
        }
        let mut is_matched = vec![false; items.len()];
        let has_items = conditions.iter().all(|condition| {
            let mut has_item = false;
            for (item, is_matched) in items.iter().zip(&mut is_matched) {
                if budget.any([item], |item| condition.is_met_by(item, Lists::Equal, budget)) {
                    (has_item, *is_matched) = (true, true);
                }
            }
            has_item
        });
        has_items && !is_matched.contains(&false)
    }
}
