//! Formats of successful responses (`docs/internals/wazuh-api.md`, sections 1.10 and 1.11).

use std::collections::BTreeMap;

pub(crate) use muster_api::ItemId;
use muster_api::{Failure, FailureCause, Items, ItemsData};
use muster_control::{AgentId, LogIndex, RefusedAgent};
use serde::{Serialize, Serializer};

use crate::response::api_response::ApiResponse;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Messages of an operation for its possible results.
#[derive(Clone, Copy)]
pub(crate) struct ResultMessages {
    /// No item failed.
    pub(crate) all: &'static str,
    /// Some items failed.
    pub(crate) some: &'static str,
    /// No item succeeded, or there was none.
    pub(crate) none: &'static str,
}

impl ResultMessages {
    /// Returns the body for `items`, which are a page of `total`.
    pub(crate) fn page<T>(self, items: Vec<T>, total: usize, failures: &FailedItems) -> Items<T> {
        let (error, message) = match (total, failures.len()) {
            (0, 0) => (0, self.none),
            (_, 0) => (0, self.all),
            (0, _) => (1, self.none),
            (_, _) => (2, self.some),
        };
        let data = ItemsData {
            affected_items: items,
            total_affected_items: total,
            total_failed_items: failures.len(),
            failed_items: failures.to_vec(),
        };
        Items { data, message: message.to_owned(), error }
    }
}

impl<T: Serialize> ApiResponse<Items<T>> {
    /// JSON response with all affected items, from the state at `index`.
    pub(crate) fn items(
        index: LogIndex,
        items: Vec<T>,
        failures: &FailedItems,
        messages: ResultMessages,
    ) -> Result<Self, Problem> {
        let total = items.len();
        Self::new(index, &messages.page(items, total, failures))
    }

    /// JSON response with a page of `total` rows. A row has the fields of a `T` that the client selected.
    pub(crate) fn rows(
        index: LogIndex,
        rows: Vec<impl Serialize>,
        total: usize,
        failures: &FailedItems,
        messages: ResultMessages,
    ) -> Result<Self, Problem> {
        ApiResponse::json(index, &messages.page(rows, total, failures)).map(ApiResponse::described_as)
    }
}

impl ApiResponse<Items<String>> {
    /// Like [`ApiResponse::items`] for the ids of agents, without a string for each of them.
    pub(crate) fn agents(
        index: LogIndex,
        agents: &[AgentId],
        failures: &FailedItems,
        messages: ResultMessages,
    ) -> Result<Self, Problem> {
        Self::rows(index, agents.iter().copied().map(IdText).collect(), agents.len(), failures, messages)
    }
}

/// An agent id that is serialized as its text. The formatter would take several times as long.
struct IdText(AgentId);

impl Serialize for IdText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (mut digits, mut rest) = ([b'0'; 10], self.0.get());
        let mut start = digits.len();
        while rest > 0 {
            start -= 1;
            digits[start] += (rest % 10) as u8;
            rest /= 10;
        }
        let padded = &digits[start.min(digits.len() - 3)..];
        serializer.serialize_str(str::from_utf8(padded).expect("digits are ASCII"))
    }
}

/// Returns agent ids in the format of the API.
pub(crate) fn agent_ids(ids: &[AgentId]) -> Vec<String> {
    ids.iter().map(AgentId::to_string).collect()
}

/// First bytes of a body with items.
const BEGIN: &[u8] = br#"{"data":{"affected_items":["#;

impl ResultMessages {
    /// Returns the bytes before and after the items, for items that are serialized while they are sent.
    ///
    /// # Errors
    /// If the serialization fails.
    pub(crate) fn around(self, total: usize, failures: &FailedItems) -> Result<(Vec<u8>, Vec<u8>), serde_json::Error> {
        let mut begin = serde_json::to_vec(&self.page(Vec::<()>::new(), total, failures))?;
        let end = begin.split_off(BEGIN.len());
        Ok((begin, end))
    }
}

/// Failed items, grouped by error code and by reason, if it is more precise than the message of the code. Groups are
/// sorted by code. Ids are sorted by number if all are numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FailedItems {
    groups: BTreeMap<(ErrorCode, Option<String>), Vec<ItemId>>,
    count: usize,
}

impl FailedItems {
    /// Adds a failed item.
    pub(crate) fn add(&mut self, code: ErrorCode, id: impl ToString) {
        self.add_item(code, id.to_string());
    }

    /// Adds a failed item that may have a numeric id.
    pub(crate) fn add_item(&mut self, code: ErrorCode, id: impl Into<ItemId>) {
        self.groups.entry((code, None)).or_default().push(id.into());
        self.count += 1;
    }

    /// Adds a failed item with a reason, which replaces the message of the code.
    pub(crate) fn add_because(&mut self, code: ErrorCode, reason: &str, id: impl ToString) {
        self.groups.entry((code, Some(reason.to_owned()))).or_default().push(id.to_string().into());
        self.count += 1;
    }

    /// Adds the agents that a change refused.
    pub(crate) fn add_agents(&mut self, refused: &[RefusedAgent]) {
        for RefusedAgent { agent, refusal } in refused {
            self.add(ErrorCode::from(*refusal), agent);
        }
    }

    /// Replaces the code of failed items.
    pub(crate) fn rename(&mut self, from: ErrorCode, to: ErrorCode) {
        if let Some(ids) = self.groups.remove(&(from, None)) {
            self.groups.entry((to, None)).or_default().extend(ids);
        }
    }

    /// Converts numeric ids of items with this code to texts.
    pub(crate) fn as_texts(&mut self, code: ErrorCode) {
        for id in self.groups.get_mut(&(code, None)).into_iter().flatten() {
            if let ItemId::Number(number) = id {
                *id = ItemId::Text(number.to_string());
            }
        }
    }

    /// Removes the failed items with these codes. Operations that select items implicitly do not report them.
    pub(crate) fn suppress(&mut self, codes: &[ErrorCode]) {
        self.groups.retain(|(code, _), _| !codes.contains(code));
        self.count = self.groups.values().map(Vec::len).sum();
    }

    /// Returns the number of failed items.
    pub(crate) fn len(&self) -> usize {
        self.count
    }

    /// Returns the groups of failed items.
    pub(crate) fn to_vec(&self) -> Vec<Failure> {
        let failures = self.groups.iter().map(|((code, reason), ids)| {
            let message = reason.as_deref().unwrap_or(code.message()).to_owned();
            // Clients expect the field as in Wazuh, but the general advice of the code may not fit the reason.
            let advice = |general| if reason.is_some() { "Fix the cause that the message names" } else { general };
            let remediation = code.remediation().map(advice).map(str::to_owned);
            let error = FailureCause { code: code.number(), message, remediation };
            Failure { error, id: sorted(ids).into_iter().cloned().collect() }
        });
        failures.collect()
    }
}

fn sorted(ids: &[ItemId]) -> Vec<&ItemId> {
    let mut sorted: Vec<&ItemId> = ids.iter().collect();
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if ids.iter().all(|id| matches!(id, ItemId::Text(text) if is_digits(text))) {
        // Without leading zeros, the longer number is greater. This works for numbers of any length.
        sorted.sort_unstable_by_key(|id| match id {
            ItemId::Number(_) => (0, "", *id),
            ItemId::Text(text) => {
                let digits = text.trim_start_matches('0');
                (digits.len(), digits, *id)
            }
        });
    } else {
        sorted.sort_unstable();
    }
    sorted
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MESSAGES: ResultMessages = ResultMessages { all: "all", some: "some", none: "none" };

    fn items_json(total: usize, failures: &FailedItems) -> serde_json::Value {
        serde_json::to_value(MESSAGES.page(Vec::<u8>::new(), total, failures)).unwrap()
    }

    #[test]
    fn error_field_reports_all_some_or_none() {
        let (nothing, mut one) = (FailedItems::default(), FailedItems::default());
        one.add(ErrorCode::UnknownAgent, "999");
        for (total, failures, error, message) in
            [(0, &nothing, 0, "none"), (3, &nothing, 0, "all"), (3, &one, 2, "some"), (0, &one, 1, "none")]
        {
            let body = items_json(total, failures);
            assert_eq!((&body["error"], &body["message"]), (&error.into(), &message.into()));
        }
    }

    #[test]
    fn a_streamed_response_equals_a_buffered_one() {
        let mut failures = FailedItems::default();
        failures.add(ErrorCode::UnknownAgent, "999");
        let (begin, end) = MESSAGES.around(7, &failures).unwrap();
        assert_eq!(begin, BEGIN);
        let whole = serde_json::to_vec(&MESSAGES.page(vec!["001"], 7, &failures)).unwrap();
        assert_eq!([&begin[..], br#""001""#, &end].concat(), whole);
    }

    #[test]
    fn failures_are_grouped_by_code_and_ids_sorted_as_numbers() {
        let mut failures = FailedItems::default();
        for (code, id) in [
            (ErrorCode::NotActive, "1000"),
            (ErrorCode::UnknownAgent, "99999999999999999999999"),
            (ErrorCode::NotActive, "002"),
            (ErrorCode::UnknownAgent, "998"),
        ] {
            failures.add(code, id);
        }
        let body = items_json(0, &failures);
        assert_eq!(body["data"]["total_failed_items"], 4);
        assert_eq!(body["data"]["failed_items"][0]["error"]["code"], 1701);
        assert_eq!(body["data"]["failed_items"][0]["id"], serde_json::json!(["998", "99999999999999999999999"]));
        assert_eq!(body["data"]["failed_items"][1]["id"], serde_json::json!(["002", "1000"]));
    }

    #[test]
    fn a_reason_replaces_the_message_of_the_code() {
        let mut failures = FailedItems::default();
        failures.add(ErrorCode::CannotMigrate, "001");
        failures.add_because(ErrorCode::CannotMigrate, "it is too old", "002");
        let body = items_json(0, &failures);
        assert_eq!(body["data"]["total_failed_items"], 2);
        let failed = &body["data"]["failed_items"];
        assert_eq!(failed[0]["error"]["message"], ErrorCode::CannotMigrate.message());
        let expected = serde_json::json!({"error": {"code": 1899, "message": "it is too old", "remediation": "Fix the cause that the message names"}, "id": ["002"]});
        assert_eq!(failed[1], expected);
    }

    #[test]
    fn names_are_sorted_as_text() {
        let names = ["b", "10", "9"].map(|name| ItemId::Text(name.to_owned()));
        assert_eq!(sorted(&names), [&names[1], &names[2], &names[0]]);
    }

    #[test]
    fn numeric_ids_stay_json_numbers() {
        let mut failures = FailedItems::default();
        [100, 9, 10].into_iter().for_each(|id| failures.add_item(ErrorCode::UnknownUser, id));
        assert_eq!(items_json(0, &failures)["data"]["failed_items"][0]["id"], serde_json::json!([9, 10, 100]));
    }

    #[test]
    fn suppressed_failures_are_not_counted() {
        let mut failures = FailedItems::default();
        failures.add(ErrorCode::UnknownAgent, "999");
        failures.add(ErrorCode::NotActive, "001");
        failures.suppress(&[ErrorCode::UnknownAgent]);
        assert_eq!(failures.len(), 1);
    }

    #[test]
    fn serialized_ids_equal_their_texts() {
        let ids = [0, 7, 10, 999, 1_000, 100_000, u32::MAX].map(AgentId::new);
        assert_eq!(serde_json::json!(ids.map(IdText)), serde_json::json!(agent_ids(&ids)));
    }

    proptest! {
        #[test]
        fn ids_are_in_numeric_order(ids in prop::collection::vec(any::<u32>(), 0..40)) {
            let texts: Vec<ItemId> = ids.iter().map(|id| AgentId::new(*id).to_string().into()).collect();
            let number = |id: &&ItemId| match id {
                ItemId::Text(text) => text.parse().unwrap(),
                ItemId::Number(number) => panic!("{number} was no number"),
            };
            let numbers: Vec<u32> = sorted(&texts).iter().map(number).collect();
            prop_assert!(numbers.is_sorted());
        }
    }
}
