//! API keys and their changes, which require [`FeatureLevel::V0_3`].

use muster_control::{
    ApiKeyChange, ApiKeyHash, ApiKeyId, ApiKeyLabel, Author, Change, FeatureLevel, KeyGrant, KeyGrants, Millis,
    NewApiKey, ShortText, Timestamp,
};

pub(super) const GOLDEN: &str = include_str!("api_keys.txt");

/// Returns the changes of a key, and a change with a key as its author.
pub(super) fn changes() -> Vec<Change> {
    let label = ApiKeyLabel { id: ApiKeyId::new(7), name: "ci".parse().expect("valid") };
    let [actions, resources] = ["agent:*", "agent:group:web"].map(|text| vec![ShortText::truncated(text)]);
    let (hash, grants) = (ApiKeyHash::of(&[1; 32]), KeyGrants(vec![KeyGrant { actions, resources }]));
    let new = NewApiKey { label: label.clone(), hash, grants, lifetime: Millis::from_secs(900) };
    let (user, token_issued_at) = ("wazuh".parse().expect("valid"), Timestamp::from_millis(1_000));
    let author = Author { user, token_issued_at, run_as: None, key_set_at: None, api_key: Some(label.clone()) };
    let changes = vec![
        Change::ApiKey(ApiKeyChange::Create(new)),
        Change::ApiKey(ApiKeyChange::Revoke(label.id)),
        Change::ApiKey(ApiKeyChange::Used(label.id)),
        Change::CreateGroup("web".parse().expect("valid")).with_author(author),
    ];
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_3));
    changes
}
