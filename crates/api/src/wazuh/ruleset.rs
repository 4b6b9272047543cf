//! Single files of rules, decoders and lists.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Items;

operations! {
    /// Returns a decoder file.
    GetDecoderFile(filename): GET "/decoders/files/{filename}" -> Items<Value> {
        actions: &["decoders:read"],
        media_types: &["application/xml"],
    };
    /// Writes a decoder file on all hosts, after one has accepted it.
    UploadDecoderFile(filename): PUT "/decoders/files/{filename}" -> RulesetUpload { actions: &["decoders:update"] };
    /// Removes a decoder file from all hosts.
    RemoveDecoderFile(filename): DELETE "/decoders/files/{filename}" -> RulesetUpload { actions: &["decoders:delete"] };
    /// Returns a list.
    GetListFile(filename): GET "/lists/files/{filename}" -> Items<Value> {
        actions: &["lists:read"],
        media_types: &["text/plain"],
    };
    /// Writes a list on all hosts, after one has accepted it.
    UploadListFile(filename): PUT "/lists/files/{filename}" -> RulesetUpload { actions: &["lists:update"] };
    /// Removes a list from all hosts.
    RemoveListFile(filename): DELETE "/lists/files/{filename}" -> RulesetUpload { actions: &["lists:delete"] };
    /// Returns a rule file.
    GetRuleFile(filename): GET "/rules/files/{filename}" -> Items<Value> {
        actions: &["rules:read"],
        media_types: &["application/xml"],
    };
    /// Writes a rule file on all hosts, after one has accepted it.
    UploadRuleFile(filename): PUT "/rules/files/{filename}" -> RulesetUpload { actions: &["rules:update"] };
    /// Removes a rule file from all hosts.
    RemoveRuleFile(filename): DELETE "/rules/files/{filename}" -> RulesetUpload { actions: &["rules:delete"] };
}

/// Result of the change of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RulesetUpload {
    /// Path of the file, as an affected or a failed item.
    #[serde(flatten)]
    pub items: Items<String>,
    /// Warnings of the hosts, and hosts that have not loaded the change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}
