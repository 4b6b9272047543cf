//! Responses of the Wazuh API with a result for each item.

use anyhow::ensure;
use muster_api::{Failure, ItemId, Items, Received, Request, received_field};
use muster_control::AgentId;
use serde::de::DeserializeOwned;

use super::{Client, MAX_LIMIT};
use crate::input::suggestion::some_of;
use crate::output::cell;

/// Largest number of failed items that an error names.
const SHOWN: usize = 20;

/// Code for an agent that already has the version of an upgrade, or a newer one.
pub(crate) const UP_TO_DATE: u16 = 1822;

/// Code for an agent that already is in the group to which a request adds it.
pub(crate) const IS_MEMBER: u16 = 1751;

/// Code for a group that does not exist.
pub(crate) const UNKNOWN_GROUP: u16 = 1710;

/// Returns the affected items.
///
/// # Errors
/// Fails if an item failed. The message names each reason with its items.
pub(crate) fn affected<T>(response: Items<T>) -> anyhow::Result<Vec<T>> {
    check(&response.data.failed_items)?;
    Ok(response.data.affected_items)
}

/// Returns the affected items, each with its JSON.
///
/// # Errors
/// The same as for [`affected`].
pub(crate) fn affected_with_json<T>(response: Received<Items<T>>) -> anyhow::Result<Vec<Received<T>>> {
    check(&response.value.data.failed_items)?;
    Ok(received_field!(response, data.affected_items).into_items())
}

/// Reads a whole list, each item with its JSON.
pub(crate) async fn read_list<T: DeserializeOwned>(
    client: &mut Client,
    request: Request<Items<T>>,
) -> anyhow::Result<Vec<Received<T>>> {
    affected_with_json(client.send(request.with_parameter("limit", MAX_LIMIT).keep_json()).await?)
}

fn check(failures: &[Failure]) -> anyhow::Result<()> {
    ensure!(failures.is_empty(), "{}", failures.iter().map(describe).collect::<Vec<_>>().join("; "));
    Ok(())
}

/// Returns the items that failed with this code.
pub(crate) fn failed_with(failures: &[Failure], code: u16) -> impl Iterator<Item = &ItemId> {
    failures.iter().filter(move |failure| failure.error.code == code).flat_map(|failure| &failure.id)
}

/// Returns the failed items that are agents.
pub(crate) fn agents(failure: &Failure) -> impl Iterator<Item = AgentId> {
    failure.id.iter().filter_map(|id| match id {
        ItemId::Text(text) => text.parse().ok(),
        ItemId::Number(_) => None,
    })
}

/// Returns the reason without the items.
pub(crate) fn reason(failure: &Failure) -> &str {
    failure.error.message.trim_end_matches('.')
}

/// Returns one line with the items and the reason.
pub(crate) fn describe(failure: &Failure) -> String {
    format!("{}: {}", some_of(failure.id.iter().take(SHOWN).map(cell), failure.id.len()), reason(failure))
}

#[cfg(test)]
mod tests {
    use muster_api::FailureCause;

    use super::*;

    fn failure(message: &str, id: Vec<ItemId>) -> Failure {
        Failure { error: FailureCause { code: 1701, message: message.to_owned(), remediation: None }, id }
    }

    #[test]
    fn a_failed_item_is_an_error_with_its_reason() {
        let failed = failure("Agent does not exist.", vec!["007".to_owned().into(), "008".to_owned().into()]);
        assert_eq!(check(&[failed]).unwrap_err().to_string(), "007, 008: Agent does not exist");
    }

    #[test]
    fn a_long_list_of_failed_items_is_cut() {
        let line = describe(&failure("Agent is not active", (1..=30).map(ItemId::Number).collect()));
        assert!(line.starts_with("1, 2, ") && line.ends_with(", 20 and 10 more: Agent is not active"), "{line}");
    }
}
