//! Operations below `/v1/ruleset`: rules, decoders and lists.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_control::{FileContent, FileKind, RulesetEdit, RulesetPath};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::query::NAME;
use crate::{Confirmation, Raw};

operations! {
    /// Lists the rules, decoders and lists, and what each host has loaded.
    GetRuleset: GET "/v1/ruleset" -> RulesetStatus;
    /// Returns a file of the ruleset.
    GetRulesetFile(path): GET "/v1/ruleset/files/{*path}" -> Raw { media_types: &["application/octet-stream"] };
    /// Stores edits as a part of a change of the ruleset, or of an import.
    StageRulesetEdits: POST "/v1/ruleset/parts" query RulesetPartQuery with RulesetEdits -> Confirmation;
    /// Starts a change of the ruleset. One host tries it.
    CreateRulesetChange: POST "/v1/ruleset/changes" query RulesetChangeQuery with RulesetEdits -> RulesetChangeInfo {
        status: 202,
    };
    /// Returns the result of a change of the ruleset.
    GetRulesetChange(change): GET "/v1/ruleset/changes/{change}" -> RulesetChangeInfo;
}

/// Parameters of [`StageRulesetEdits`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RulesetPartQuery {
    /// Name that the client gives to the change or import.
    #[schemars(pattern(NAME))]
    pub import: String,
    /// Number of the part, starting at 0.
    pub part: u32,
}

/// Parameters of [`CreateRulesetChange`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RulesetChangeQuery {
    /// Name of the stored parts that the change begins with.
    #[schemars(pattern(NAME))]
    pub import: Option<String>,
    /// Number of the stored parts of `import`.
    pub parts: Option<u32>,
}

/// Edits of the ruleset. They are applied together, or not at all.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RulesetEdits {
    /// The edits, in their order.
    pub edits: Vec<FileEdit>,
}

/// One edit.
#[derive(Clone, Debug, Deserialize, JsonSchema, Serialize)]
#[serde(deny_unknown_fields)]
pub struct FileEdit {
    /// What happens to the path.
    pub action: EditAction,
    /// Path below `etc`, such as `rules/local_rules.xml`. For `take_over`: `rules`, `decoders` or `lists`.
    pub path: String,
    /// Content in Base64, for the actions that write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<String>,
}

/// Action of an edit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum EditAction {
    /// Adds a file that does not exist.
    Create,
    /// Adds or replaces a file.
    Replace,
    /// Continues the file of the edit before it.
    Append,
    /// Removes a file.
    Delete,
    /// Declares that the cluster has all files of a folder. Hosts then report their other files in it as drift.
    TakeOver,
}

impl FileEdit {
    /// Returns an edit with this content.
    pub fn new(action: EditAction, path: &str, content: Option<&[u8]>) -> Self {
        Self { action, path: path.to_owned(), content: content.map(|bytes| STANDARD.encode(bytes)) }
    }

    /// Returns the edit for the log.
    ///
    /// # Errors
    /// The reason why the edit is invalid.
    pub fn parse(&self) -> Result<RulesetEdit, String> {
        let path = || self.path.parse::<RulesetPath>().map_err(|error| error.to_string());
        let decoded = self.content.as_ref().map(|text| STANDARD.decode(text)).transpose();
        let content = decoded.map_err(|_| "the content is not Base64")?.map(FileContent::new);
        match (self.action, content) {
            (EditAction::Create, Some(content)) => Ok(RulesetEdit::Create(path()?, content)),
            (EditAction::Replace, Some(content)) => Ok(RulesetEdit::Replace(path()?, content)),
            (EditAction::Append, Some(content)) => Ok(RulesetEdit::Append(path()?, content)),
            (EditAction::Delete, None) => Ok(RulesetEdit::Delete(path()?)),
            (EditAction::TakeOver, None) => {
                Ok(RulesetEdit::TakeOver(FileKind::in_folder(&self.path).ok_or("expected rules, decoders or lists")?))
            }
            _ => Err("create, replace and append require content, and the other actions accept none".to_owned()),
        }
    }
}

/// The files of the ruleset, and what each host has loaded.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "Ruleset")]
pub struct RulesetStatus {
    /// Id of the last change of the files. It is 0 before the first one.
    pub revision: u64,
    /// Id of the change that a host is trying.
    pub on_trial: Option<u64>,
    /// Folders of which the cluster has all files.
    #[schemars(extend("items" = {"type": "string", "enum": ["decoders", "lists", "rules"]}))]
    pub taken_over: Vec<String>,
    /// The files that the caller may read.
    pub files: Vec<RulesetFileInfo>,
    /// The hosts that the caller may read.
    pub hosts: Vec<RulesetHostInfo>,
}

/// A file of the ruleset.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
pub struct RulesetFileInfo {
    /// Path below `etc`.
    pub path: String,
    /// Size in bytes.
    pub size: usize,
    /// Checksum in hexadecimal digits.
    pub sha256: String,
    /// Id of the change that wrote it.
    pub revision: u64,
}

/// A node beside a manager.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
pub struct RulesetHostInfo {
    /// Name of the node.
    pub node: String,
    /// What became of the current revision.
    pub state: LoadState,
    /// Revision of its last report.
    pub revision: u64,
    /// Warnings of its analysis daemon, or the reason for the state.
    pub messages: Vec<String>,
}

keywords! {
    /// What became of the current revision on a host.
    LoadState {
        /// The analysis daemon uses it.
        Loaded = "loaded",
        /// The node has not reported on it yet.
        Loading = "loading",
        /// The node does not run.
        Down = "down",
        /// The analysis daemon does not run.
        Stopped = "stopped",
        /// The analysis daemon has refused it.
        Refused = "refused",
        /// The node cannot read or write the files.
        Failed = "failed",
    }
}

/// A change of the ruleset.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "RulesetChange")]
pub struct RulesetChangeInfo {
    /// Id of the change.
    pub change: u64,
    /// Whether a host has decided, and how.
    pub state: ChangeState,
    /// Host that is trying it, or that decided.
    pub host: Option<String>,
    /// Reason for the refusal.
    pub reason: Option<String>,
    /// Warnings, or the details of the refusal.
    pub messages: Vec<String>,
}

keywords! {
    /// State of a change.
    ChangeState {
        /// A host is trying it.
        Trying = "trying",
        /// It is part of the ruleset.
        Accepted = "accepted",
        /// It had no effect.
        Refused = "refused",
    }
}
