//! Responses with agents. Short lists are serialized at once, long ones while they are sent.

use muster_api::Items;
use muster_control::AgentId;
use muster_raft::View;
use serde::Serialize;

use super::field::Fields;
use super::row::{Count, Item, Manager, Row};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::json_stream::JsonListStream;
use crate::response::problem::Problem;

/// Longer lists are serialized while they are sent.
const WRITTEN_AT_ONCE: usize = 1_000;

/// Returns a response with these items, out of `total`. All items have the same fields. `manager` is agent 000.
///
/// # Errors
/// If the response cannot be serialized.
pub(super) fn respond<'a, T: Serialize>(
    view: &View,
    manager: Option<&Manager>,
    items: impl ExactSizeIterator<Item = Item<'a>>,
    fields: Fields,
    total: usize,
    failures: &FailedItems,
    messages: ResultMessages,
) -> Result<ApiResponse<Items<T>>, Problem> {
    if items.len() > WRITTEN_AT_ONCE {
        let ids = items.map(|item| (item.row.id(), item.count)).collect();
        let writer = writer(view.clone(), manager.cloned(), ids, fields);
        let (begin, end) = messages.around(total, failures).map_err(|error| Problem::internal(&error))?;
        return Ok(ApiResponse::stream(view.index, JsonListStream::new(begin, writer, end)).described_as());
    }
    ApiResponse::rows(view.index, items.collect(), total, failures, messages)
}

/// Returns a function that writes one agent at a time, from this state view.
fn writer(
    view: View,
    manager: Option<Manager>,
    ids: Vec<(AgentId, Option<Count>)>,
    fields: Fields,
) -> impl FnMut(&mut Vec<u8>) -> bool + Unpin + Send {
    let mut ids = ids.into_iter();
    move |out| {
        let control = &*view.control;
        let item = |(id, count)| {
            let row = match control.agents().get(id) {
                Some(agent) => Some(Row::Agent(agent, control)),
                None => manager.as_ref().map(Row::Manager),
            };
            row.map(|row| Item { row, fields, count })
        };
        let Some(item) = ids.next().and_then(item) else { return false };
        serde_json::to_writer(out, &item).expect("agent objects have only string keys");
        true
    }
}
