//! Responses of the Wazuh API with a result for each item, and paths with parameters.

use anyhow::bail;
use muster_control::AgentId;
use reqwest::Url;
use serde::Deserialize;
use serde_json::Value;

/// Response with the items that a request returned or changed, and those that failed.
#[derive(Debug, Deserialize)]
pub(crate) struct ItemResponse {
    data: Items,
}

#[derive(Debug, Deserialize)]
struct Items {
    affected_items: Vec<Value>,
    #[serde(default)]
    failed_items: Vec<FailedItems>,
}

/// Largest number of failed items that an error names.
const SHOWN: usize = 20;

/// Items that failed for the same reason.
#[derive(Debug, Deserialize)]
pub(crate) struct FailedItems {
    error: Cause,
    id: Vec<Value>,
}

#[derive(Debug, Deserialize)]
struct Cause {
    code: u32,
    message: String,
}

/// Code for an agent that already has the version of an upgrade, or a newer one.
const UP_TO_DATE: u32 = 1822;

/// Code for an agent that already is in the group to which a request adds it.
const IS_MEMBER: u32 = 1751;

/// Code for a group that does not exist.
const UNKNOWN_GROUP: u32 = 1710;

impl ItemResponse {
    /// Returns the items.
    ///
    /// # Errors
    /// Fails if an item failed. The message names each reason with its items.
    pub(crate) fn into_items(self) -> anyhow::Result<Vec<Value>> {
        let reasons = self.failures();
        if reasons.is_empty() { Ok(self.data.affected_items) } else { bail!(reasons.join("; ")) }
    }

    /// Returns the number of items without an error.
    pub(crate) fn succeeded(&self) -> usize {
        self.data.affected_items.len()
    }

    /// Returns the number of agents that already were in the group to which the request adds them.
    pub(crate) fn unchanged(&self) -> usize {
        self.data.failed_items.iter().filter(|items| items.error.code == IS_MEMBER).map(FailedItems::count).sum()
    }

    /// Returns the names of the groups that do not exist.
    pub(crate) fn unknown_groups(&self) -> Vec<String> {
        let unknown = self.data.failed_items.iter().filter(|items| items.error.code == UNKNOWN_GROUP);
        unknown.flat_map(|items| items.id.iter().map(crate::output::cell)).collect()
    }

    /// Returns the items that failed.
    pub(crate) fn failed(&self) -> &[FailedItems] {
        &self.data.failed_items
    }

    /// Returns one line for each reason of a failure.
    pub(crate) fn failures(&self) -> Vec<String> {
        self.data.failed_items.iter().map(FailedItems::reason).collect()
    }
}

impl FailedItems {
    /// Returns whether these agents need no upgrade.
    pub(crate) fn are_up_to_date(&self) -> bool {
        self.error.code == UP_TO_DATE
    }

    /// Returns the number of items.
    pub(crate) fn count(&self) -> usize {
        self.id.len()
    }

    /// Returns the items that are agents.
    pub(crate) fn agents(&self) -> impl Iterator<Item = AgentId> {
        self.id.iter().filter_map(|id| id.as_str()?.parse().ok())
    }

    /// Returns the reason without the items.
    pub(crate) fn message(&self) -> &str {
        self.error.message.trim_end_matches('.')
    }

    /// Returns one line with the items and the reason.
    pub(crate) fn reason(&self) -> String {
        let ids: Vec<String> = self.id.iter().take(SHOWN).map(crate::output::cell).collect();
        let more = self.id.len().saturating_sub(SHOWN);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        format!("{}{more}: {}", ids.join(", "), self.message())
    }
}

/// Returns a path with encoded query parameters.
pub(crate) fn encoded_path(path: &str, parameters: &[(&str, &str)]) -> String {
    let mut url = Url::parse("https://node").expect("the URL is valid");
    url.query_pairs_mut().extend_pairs(parameters);
    format!("{path}?{}", url.query().unwrap_or_default().replace('+', "%20"))
}

/// Returns the path of a file with percent-encoding, for the end of a URL's path. It begins with a slash.
pub(crate) fn encoded_file(path: &str) -> String {
    let mut url = Url::parse("https://node").expect("the URL is valid");
    url.path_segments_mut().expect("the URL has a path").extend(path.split('/'));
    url.path().to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_failed_item_is_an_error_with_its_reason() {
        let error = json!({ "code": 1701, "message": "Agent does not exist." });
        let failed = json!([{ "error": error, "id": ["007", "008"] }]);
        let response = json!({ "data": { "affected_items": ["001"], "failed_items": failed }, "error": 2 });
        let response: ItemResponse = serde_json::from_value(response).unwrap();
        assert_eq!(response.succeeded(), 1);
        assert_eq!(response.into_items().unwrap_err().to_string(), "007, 008: Agent does not exist");
    }

    #[test]
    fn a_long_list_of_failed_items_is_cut() {
        let error = Cause { code: 1707, message: "Agent is not active".to_owned() };
        let reason = FailedItems { error, id: (1..=30).map(Value::from).collect() }.reason();
        assert!(reason.starts_with("1, 2, ") && reason.ends_with(", 20 and 10 more: Agent is not active"), "{reason}");
    }

    #[test]
    fn parameters_are_encoded() {
        assert_eq!(encoded_path("/agents", &[("q", "a~b c;d+e&f")]), "/agents?q=a%7Eb%20c%3Bd%2Be%26f");
        assert_eq!(encoded_file("own rules/#1 í%41+.yml"), "/own%20rules/%231%20%C3%AD%2541+.yml");
    }
}
