//! Lists of tasks: filter, search, sort, page and JSON representation.

use muster_api::wazuh::upgrades as api;
use muster_api::{ApiTimestamp, Items};
use muster_control::Timestamp;
use muster_raft::View;
use serde::ser::{Serialize, SerializeMap, Serializer};

use super::task::{MODULE, Task};
use crate::list::query_language::{Database, FieldSource, FieldType, FieldValue};
use crate::list::{List, Overflow, Search, first_in_order};
use crate::request::format;
use crate::request::params::{AgentList, take_numbers};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::problem::Problem;

const MESSAGES: ResultMessages = ResultMessages {
    all: "All specified task's status were returned",
    some: "Some status were not returned",
    none: "No status was returned",
};

/// Fields of a task, in the order of the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Field {
    Id,
    Agent,
    Node,
    Module,
    Command,
    Status,
    Error,
    CreatedAt,
    UpdatedAt,
}

/// API name and query type of each field.
const FIELDS: [(&str, Field, FieldType); 9] = [
    ("task_id", Field::Id, FieldType::Number),
    ("agent_id", Field::Agent, FieldType::Number),
    ("node", Field::Node, FieldType::Text),
    ("module", Field::Module, FieldType::Text),
    ("command", Field::Command, FieldType::Text),
    ("status", Field::Status, FieldType::Text),
    ("error_message", Field::Error, FieldType::Text),
    ("create_time", Field::CreatedAt, FieldType::Date),
    ("last_update_time", Field::UpdatedAt, FieldType::Date),
];

/// Parameters that compare a field with a text.
const TEXTS: [(&str, Field); 4] =
    [("command", Field::Command), ("node", Field::Node), ("module", Field::Module), ("status", Field::Status)];

/// Parameters of a list of tasks.
pub(crate) struct TaskParams {
    tasks: Option<Vec<u64>>,
    agents: Option<AgentList>,
    texts: Vec<(Field, String)>,
    conditions: Option<Database<Field>>,
    list: List<Field>,
}

impl TaskParams {
    /// Parses the parameters.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(crate) fn take(query: &mut Query) -> Result<Self, Problem> {
        let queried = |name: &str| FIELDS.iter().find(|field| field.0 == name).map(|field| (field.1, field.2));
        let named = |name: &str| queried(name).map(|(field, _)| field);
        let mut texts = Vec::new();
        for (name, field) in TEXTS {
            texts.extend(query.text(name, format::ALPHANUMERIC)?.map(|text| (field, text)));
        }
        Ok(Self {
            tasks: take_numbers(query, "tasks_list")?,
            agents: AgentList::take(query, "agents_list")?,
            texts,
            conditions: Database::take(query, queried)?,
            list: List::take_indistinct(query, Overflow::Refused, named, named)?,
        })
    }

    fn is_selected(&self, task: &Task<'_>, now: Timestamp) -> bool {
        let is_found = |search: &Search| FIELDS.iter().any(|(_, field, _)| contains(search, task.fact(*field)));
        self.tasks.as_ref().is_none_or(|ids| ids.contains(&task.id))
            && self.agents.as_ref().is_none_or(|agents| agents.ids.binary_search(&task.agent).is_ok())
            && self.texts.iter().all(|(field, text)| task.fact(*field) == Some(FieldValue::Text(text)))
            && self.conditions.as_ref().is_none_or(|conditions| conditions.hold(task, now))
            && self.list.search.as_ref().is_none_or(|search| search.keeps(is_found(search)))
    }
}

/// Returns the list of tasks.
///
/// # Errors
/// If the response cannot be serialized.
pub(crate) fn list(view: &View, params: &TaskParams) -> Result<ApiResponse<Items<api::Task>>, Problem> {
    let now = view.control.clock();
    let selected = Task::all(&view.control).filter(|task| params.is_selected(task, now));
    let list = &params.list;
    let (tasks, total) = first_in_order(selected, list.page.end(), |left, right| {
        let order = list.sort.as_ref().map(|sort| {
            let by = |field: &Field| left.key(*field).cmp(&right.key(*field));
            let order = sort.fields.iter().map(by).find(|order| order.is_ne()).unwrap_or(std::cmp::Ordering::Equal);
            if sort.descending { order.reverse() } else { order }
        });
        order.unwrap_or(std::cmp::Ordering::Equal).then(left.id.cmp(&right.id))
    });
    let rows: Vec<Row<'_>> = list.page.of(tasks.into_iter()).map(|task| Row(task, list.select.as_deref())).collect();
    ApiResponse::rows(view.index, rows, total, &FailedItems::default(), MESSAGES)
}

fn contains(search: &Search, fact: Option<FieldValue<'_>>) -> bool {
    match fact {
        None => false,
        Some(FieldValue::Number(number)) => search.is_numeric() && search.is_in(&number.to_string()),
        Some(FieldValue::At(at)) => search.is_numeric() && search.is_in(&at.as_secs().to_string()),
        Some(FieldValue::Text(text)) => search.is_in(text),
    }
}

impl<'a> Task<'a> {
    fn fact(&self, field: Field) -> Option<FieldValue<'a>> {
        match field {
            Field::Id => Some(FieldValue::Number(self.id)),
            Field::Agent => Some(FieldValue::Number(self.agent.get().into())),
            Field::Node => self.node.map(FieldValue::Text),
            Field::Module => Some(FieldValue::Text(MODULE)),
            Field::Command => Some(FieldValue::Text(self.command().as_str())),
            Field::Status => Some(FieldValue::Text(self.progress().as_str())),
            Field::Error => self.error().map(FieldValue::Text),
            Field::CreatedAt => Some(FieldValue::At(self.created_at())),
            Field::UpdatedAt => Some(FieldValue::At(self.updated_at())),
        }
    }

    /// Returns the sort key of a field. Missing values come first.
    fn key(&self, field: Field) -> Option<(u64, &'a str)> {
        self.fact(field).map(|fact| match fact {
            FieldValue::Number(number) => (number, ""),
            FieldValue::At(at) => (at.as_millis(), ""),
            FieldValue::Text(text) => (0, text),
        })
    }
}

impl FieldSource<Field> for Task<'_> {
    fn any(&self, field: Field, holds: impl FnMut(FieldValue<'_>) -> bool) -> bool {
        self.fact(field).is_some_and(holds)
    }
}

/// A task with the selected fields, or with all fields.
struct Row<'a>(Task<'a>, Option<&'a [Field]>);

impl Serialize for Row<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(task, selected) = self;
        let mut map = serializer.serialize_map(None)?;
        for (name, field, _) in FIELDS {
            if field != Field::Id && selected.is_some_and(|fields| !fields.contains(&field)) {
                continue;
            }
            match task.fact(field) {
                None => {}
                Some(_) if field == Field::Agent => map.serialize_entry(name, &task.agent.to_string())?,
                Some(FieldValue::Number(number)) => map.serialize_entry(name, &number)?,
                Some(FieldValue::At(at)) => map.serialize_entry(name, &ApiTimestamp::seconds(at))?,
                Some(FieldValue::Text(text)) => map.serialize_entry(name, text)?,
            }
        }
        map.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::commands::task::Progress;

    fn take(raw: &str) -> Result<TaskParams, Problem> {
        TaskParams::take(&mut Query::parse(Some(raw)).unwrap())
    }

    #[test]
    fn unknown_task_fields_are_refused() {
        for (name, _, _) in FIELDS {
            assert!(take(&format!("sort=-{name}&select={name}&q={name}=1")).is_ok(), "{name}");
        }
        for raw in ["sort=id", "select=agent", "q=task=1", "tasks_list=x", "agents_list=1", "status="] {
            assert!(take(raw).is_err(), "{raw}");
        }
    }

    #[test]
    fn every_task_status_is_a_valid_filter() {
        for progress in Progress::ALL {
            let raw = format!("status={}", progress.as_str().replace(' ', "%20"));
            assert_eq!(take(&raw).unwrap().texts, [(Field::Status, progress.as_str().to_owned())]);
        }
    }
}
