//! Lists of objects with nested fields: users, roles, policies, rules and log lines.

use std::cell::RefCell;
use std::cmp::Ordering;
use std::collections::HashSet;

use serde_json::Value;

use super::query_language::{FieldSource, FieldValue, Memory};
use super::{List, Overflow, Search};
use crate::request::query::Query;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Field that is always part of the response, unless duplicates are removed.
const ID: &str = "id";

/// List parameters for such objects.
pub(crate) struct ObjectList {
    conditions: Option<Memory<usize>>,
    /// Paths of the fields that the query compares. The query refers to them by index.
    paths: Vec<String>,
    list: List<&'static str, String>,
}

/// Page of a list.
#[derive(Debug)]
pub(crate) struct ListedObjects {
    /// Objects in the format of the response.
    pub(crate) items: Vec<Value>,
    /// Number of objects on all pages.
    pub(crate) total: usize,
}

impl ObjectList {
    /// Reads the parameters of a list. `sortable` are the fields that it can be sorted by.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(crate) fn take(query: &mut Query, sortable: &[&'static str]) -> Result<Self, Problem> {
        let paths = RefCell::new(Vec::new());
        let place = |path: &str| {
            let mut paths = paths.borrow_mut();
            if !paths.iter().any(|known| known == path) {
                paths.push(path.to_owned());
            }
            paths.iter().position(|known| known == path)
        };
        let conditions = Memory::take(query, place)?;
        let sorted_by = |name: &str| sortable.iter().copied().find(|field| *field == name);
        let list = List::take(query, Overflow::Empty, sorted_by, |name| Some(name.to_owned()))?;
        Ok(Self { conditions, paths: paths.into_inner(), list })
    }

    /// Adds fields that identify an object to a selection, unless duplicates are removed.
    pub(crate) fn always_selecting(mut self, fields: &[&str]) -> Self {
        if let Some(selected) = self.list.select.as_mut().filter(|_| !self.list.distinct) {
            selected.extend(fields.iter().map(|field| (*field).to_owned()));
        }
        self
    }

    /// Refuses a selection with a field that is not `known`. Nested fields are not checked, as in Wazuh.
    ///
    /// # Errors
    /// If a selected field is unknown.
    pub(crate) fn selecting_only(self, known: &[&str]) -> Result<Self, Problem> {
        let is_unknown = |name: &&String| !name.contains('.') && !known.contains(&name.as_str());
        if let Some(name) = self.list.select.iter().flatten().find(is_unknown) {
            let detail = format!("{}: '{name}'", ErrorCode::SelectField.message());
            return Err(Problem::refused_for(ErrorCode::SelectField, detail));
        }
        Ok(self)
    }

    /// Returns whether the value of a field can decide which objects are listed, or in which order.
    pub(crate) fn compares(&self, field: &str) -> bool {
        let Self { paths, list, .. } = self;
        let has_field = |paths: &[String]| paths.iter().any(|path| path.split('.').next() == Some(field));
        list.search.is_some()
            || has_field(paths)
            || list.sort.as_ref().is_some_and(|sort| sort.fields.contains(&field))
            || (list.distinct && list.select.as_deref().is_none_or(has_field))
    }

    /// Returns the largest number of objects on the page.
    pub(crate) fn limit(&self) -> usize {
        self.list.page.limit
    }

    /// Returns the ids on the page, and the number of all ids. This works only if the parameters depend on nothing but
    /// the ids. The caller then needs to create only the objects of the page. Otherwise returns all ids as the error.
    pub(crate) fn cut<T>(&self, ids: Vec<T>) -> Result<(Vec<T>, usize), Vec<T>> {
        let Self { conditions, list, .. } = self;
        let is_by_id = list.sort.as_ref().is_none_or(|sort| !sort.descending && sort.fields == [ID]);
        if conditions.is_some() || list.search.is_some() || list.select.is_some() || list.distinct || !is_by_id {
            return Err(ids);
        }
        let total = ids.len();
        Ok((list.page.of(ids.into_iter()).collect(), total))
    }

    /// Filters, sorts and cuts the list. Without the parameter `sort`, the order of the objects stays.
    ///
    /// # Errors
    /// If an object has none of the selected fields. If it has some, the response contains these.
    pub(crate) fn list(&self, objects: impl Iterator<Item = Value>) -> Result<ListedObjects, Problem> {
        let Self { conditions, paths, list } = self;
        let is_selected = |object: &Value| {
            conditions.as_ref().is_none_or(|conditions| conditions.hold(&QueriedObject { object, paths }))
                && list.search.as_ref().is_none_or(|search| search.keeps(is_in(search, object)))
        };
        let mut objects: Vec<Value> = objects.filter(is_selected).collect();
        if let Some(sort) = &list.sort {
            objects.sort_by(|left, right| {
                let orders = sort.fields.iter().map(|field| order(&left[field], &right[field]));
                let order = orders.fold(Ordering::Equal, Ordering::then);
                if sort.descending { order.reverse() } else { order }
            });
        }
        if let Some(fields) = &list.select {
            objects =
                objects.iter().map(|object| selected(object, fields, !list.distinct)).collect::<Result<_, _>>()?;
        }
        if list.distinct {
            let mut known = HashSet::new();
            objects.retain(|object| known.insert(object.to_string()));
        }
        let total = objects.len();
        Ok(ListedObjects { items: list.page.of(objects.into_iter()).collect(), total })
    }
}

/// Compares numbers by value, and texts without regard to case.
fn order(left: &Value, right: &Value) -> Ordering {
    match (left.as_str(), right.as_str()) {
        (Some(left), Some(right)) => left.to_lowercase().cmp(&right.to_lowercase()).then_with(|| left.cmp(right)),
        _ => left.as_u64().cmp(&right.as_u64()),
    }
}

/// Returns whether a value contains the search text, at any depth.
fn is_in(search: &Search, value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(|item| is_in(search, item)),
        Value::Object(fields) => fields.values().any(|field| is_in(search, field)),
        Value::String(text) => search.is_in(text),
        plain => search.is_in(&plain.to_string()),
    }
}

/// Returns the object with the selected fields only. Dots separate the names of nested fields.
fn selected(object: &Value, fields: &[String], with_id: bool) -> Result<Value, Problem> {
    let mut paths: Vec<&str> = fields.iter().map(String::as_str).collect();
    paths.retain(|path| path.split('.').try_fold(object, |value, name| value.get(name)).is_some());
    if paths.is_empty() {
        let detail = format!("{}: '{}'", ErrorCode::SelectField.message(), fields.join(","));
        return Err(Problem::refused_for(ErrorCode::SelectField, detail));
    }
    paths.extend(with_id.then_some(ID));
    Ok(with_paths(object, &paths))
}

/// Returns the fields of an object that these paths name or lead into, in their order in the object.
fn with_paths(object: &Value, paths: &[&str]) -> Value {
    let Value::Object(fields) = object else { return object.clone() };
    let kept = fields.iter().filter_map(|(name, value)| {
        if paths.contains(&name.as_str()) {
            return Some((name.clone(), value.clone()));
        }
        let inner: Vec<&str> =
            paths.iter().filter_map(|path| path.strip_prefix(name.as_str())?.strip_prefix('.')).collect();
        (!inner.is_empty()).then(|| (name.clone(), with_paths(value, &inner)))
    });
    Value::Object(kept.collect())
}

/// Object whose fields a query compares.
struct QueriedObject<'a> {
    object: &'a Value,
    paths: &'a [String],
}

impl FieldSource<usize> for QueriedObject<'_> {
    fn any(&self, field: usize, mut holds: impl FnMut(FieldValue<'_>) -> bool) -> bool {
        any_at(self.object, self.paths[field].split('.'), &mut holds)
    }
}

/// Calls `holds` for every element of a list.
fn any_at<'a>(
    value: &Value,
    mut path: impl Iterator<Item = &'a str> + Clone,
    holds: &mut impl FnMut(FieldValue<'_>) -> bool,
) -> bool {
    if let Value::Array(items) = value {
        return items.iter().any(|item| any_at(item, path.clone(), holds));
    }
    if let Some(name) = path.next() {
        return value.get(name).is_some_and(|value| any_at(value, path, holds));
    }
    match value {
        Value::Null | Value::Object(_) | Value::Array(_) => false,
        Value::String(text) => holds(FieldValue::Text(text)),
        Value::Number(number) if number.is_u64() => holds(FieldValue::Number(number.as_u64().unwrap_or_default())),
        plain => holds(FieldValue::Text(&plain.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn try_list(raw: &str) -> Result<Value, Problem> {
        let list = ObjectList::take(&mut Query::parse(Some(raw)).unwrap(), &["id", "name"])?;
        let policy = |id: u64, name: &str, effect: &str, roles: &[u64]| json!({"id": id, "name": name, "policy": {"actions": ["agent:read", name], "effect": effect}, "roles": roles});
        let objects = [policy(9, "b", "allow", &[1, 2]), policy(10, "A", "deny", &[]), policy(100, "c", "allow", &[2])];
        let listed = list.list(objects.into_iter())?;
        Ok(json!([listed.total, listed.items]))
    }

    #[test]
    fn pages_are_cut_by_id_unless_objects_are_needed() {
        let cut = |raw: &str| {
            let list = ObjectList::take(&mut Query::parse(Some(raw)).unwrap(), &["id", "name"]).unwrap();
            list.cut(vec![9, 10, 100])
        };
        assert_eq!(cut("offset=1&limit=1&sort=id"), Ok((vec![10], 3)));
        assert_eq!(cut("limit=2"), Ok((vec![9, 10], 3)));
        for parameters in ["sort=-id", "sort=name", "search=a", "q=id>9", "select=name", "distinct=true"] {
            assert_eq!(cut(parameters), Err(vec![9, 10, 100]), "{parameters}");
        }
    }

    #[test]
    fn field_is_compared_only_if_it_affects_the_page() {
        let compares = |raw: &str| {
            let list = ObjectList::take(&mut Query::parse(Some(raw)).unwrap(), &["id", "name"]).unwrap();
            list.compares("name")
        };
        for raw in ["search=a", "q=name=a", "sort=name", "distinct=true", "distinct=true&select=name"] {
            assert!(compares(raw), "{raw}");
        }
        for raw in ["limit=1", "select=name", "q=id>9&sort=id", "distinct=true&select=id"] {
            assert!(!compares(raw), "{raw}");
        }
    }

    fn ids(raw: &str) -> Vec<u64> {
        let listed = try_list(raw).unwrap();
        listed[1].as_array().unwrap().iter().map(|item| item["id"].as_u64().unwrap()).collect()
    }

    #[test]
    fn numbers_are_sorted_by_size_and_texts_without_regard_to_case() {
        assert_eq!(ids(""), [9, 10, 100]);
        assert_eq!(ids("sort=-id&limit=2"), [100, 10]);
        assert_eq!(ids("sort=name"), [10, 9, 100]);
        assert!(try_list("sort=policy").is_err());
    }

    #[test]
    fn search_and_conditions_cover_nested_values() {
        assert_eq!(ids("search=DENY"), [10]);
        assert_eq!(ids("search=-agent"), [0_u64; 0]);
        assert_eq!(ids("q=policy.effect=allow;id<100"), [9]);
        assert_eq!(ids("q=roles=2"), [9, 100]);
        assert_eq!(ids("q=roles!=1"), [9, 100], "any element may differ, and there has to be one");
        assert_eq!(ids("q=policy.actions=c,nope=1"), [100]);
    }

    #[test]
    fn select_omits_missing_fields_unless_all_are_missing() {
        assert_eq!(try_list("select=name,nope&limit=1").unwrap()[1], json!([{"id": 9, "name": "b"}]));
        let nested = json!([2, [{"policy": {"effect": "allow"}}, {"policy": {"effect": "deny"}}]]);
        assert_eq!(try_list("select=policy.effect&distinct=true").unwrap(), nested);
        let whole = json!([{"id": 9, "policy": {"actions": ["agent:read", "b"], "effect": "allow"}}]);
        assert_eq!(try_list("select=policy,policy.effect&limit=1").unwrap()[1], whole);
        assert!(try_list("select=nope,policy.nope").is_err());
        assert_eq!(try_list("select=nope&search=nobody").unwrap(), json!([0, []]));
    }
}
