//! Masks the credentials in the files of groups and of the ruleset, unless the caller may change these files.
//!
//! Such a file must never come back: it would replace the credentials on all agents. So every upload is checked.
//! [`muster_control::secrets`] defines what a secret is.

use muster_control::secrets::{MASK, holds_secret, is_secret_name, is_value, masked, masked_for_reader, masked_line};
use muster_control::{Action, FileContent, FileKind, FilePath, GroupName, Resource, Scope};
use serde_json::Value;

use crate::extract::read_context::ReadContext;

/// The groups and the parts of the ruleset whose credentials a caller may see.
#[derive(Clone)]
pub(super) struct SecretAccess {
    groups: Scope,
    ruleset: Vec<FileKind>,
}

impl SecretAccess {
    pub(super) fn of(caller: &ReadContext) -> Self {
        let may_update = |kind: &FileKind| caller.authorize(kind.update_action(), Resource::Nothing).is_ok();
        let ruleset = FileKind::ALL.into_iter().filter(may_update).collect();
        Self { groups: caller.scope(Action::GroupUpdateConfig), ruleset }
    }

    pub(super) fn includes(&self, group: &GroupName) -> bool {
        self.groups.allows(Resource::Group(group))
    }

    /// Returns a file of a group as the caller may see it. The cost is linear in its size.
    pub(super) fn show(&self, group: &GroupName, path: &FilePath, content: &FileContent) -> FileContent {
        let masked = if self.includes(group) { None } else { masked_for_reader(path, content) };
        masked.map_or_else(|| content.clone(), FileContent::new)
    }

    pub(super) fn includes_ruleset(&self, kind: FileKind) -> bool {
        self.ruleset.contains(&kind)
    }

    /// Like [`SecretAccess::show`], for a file of the ruleset.
    pub(super) fn show_ruleset(&self, kind: FileKind, content: &FileContent) -> FileContent {
        if self.includes_ruleset(kind) { content.clone() } else { without_secrets(content) }
    }
}

/// Returns a file with the mask in place of each secret.
pub(super) fn without_secrets(content: &FileContent) -> FileContent {
    masked(content).map_or_else(|| content.clone(), FileContent::new)
}

/// An uploaded file has the mask in place of a secret.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "line {line} has {MASK} in place of a credential: enter the real value, or download the file as a user who may change it"
)]
pub(super) struct MaskedUpload {
    line: usize,
}

/// Checks that a file is not the masked form of another one.
///
/// # Errors
/// If the value of a secret is the mask.
pub(super) fn check_unmasked(content: &[u8]) -> Result<(), MaskedUpload> {
    masked_line(content).map_or(Ok(()), |line| Err(MaskedUpload { line }))
}

/// Like [`check_unmasked`], for a file that replaces one of the ruleset. Rules may match the mask in logs, so it is refused
/// only where it would overwrite a secret.
///
/// # Errors
/// If the stored file has secrets and no mask, and the new one has a mask.
pub(super) fn check_keeps_secrets(stored: &[u8], content: &[u8]) -> Result<(), MaskedUpload> {
    match check_unmasked(content) {
        Err(error) if holds_secret(stored) && masked_line(stored).is_none() => Err(error),
        _ => Ok(()),
    }
}

/// Masks the credentials and commands in the configuration that an agent reports. The default alias of a command is its line.
pub(super) fn mask_configuration(value: &mut Value) {
    mask_json(value, |name, _| is_secret_name(name) || ["alias", "command"].contains(&name), "");
}

/// Masks the credentials in the rules that a manager lists.
pub(super) fn mask_rules(value: &mut Value) {
    mask_json(value, has_secret_name, "");
}

/// Selects the secrets of the ruleset for [`mask_json`].
pub(super) fn has_secret_name(name: &str, _text: &str) -> bool {
    is_secret_name(name)
}

/// Masks each text and number that `is_secret` selects by the name of its field and its text. Also masks the secrets inside
/// other texts, such as commands. Returns whether there was a secret.
pub(super) fn mask_json(value: &mut Value, is_secret: fn(&str, &str) -> bool, name: &str) -> bool {
    match value {
        Value::Object(fields) => {
            fields.iter_mut().fold(false, |found, (name, value)| found | mask_json(value, is_secret, name))
        }
        Value::Array(items) => items.iter_mut().fold(false, |found, item| found | mask_json(item, is_secret, name)),
        Value::String(text) if !is_value(text) => false,
        Value::String(text) if !is_secret(name, text) => mask_text(text),
        Value::Number(_) if !is_secret(name, "") => false,
        Value::String(_) | Value::Number(_) => {
            *value = Value::String(MASK.to_owned());
            true
        }
        _ => false,
    }
}

/// Masks the secrets in a text. Returns whether there was one.
pub(super) fn mask_text(text: &mut String) -> bool {
    let Some(masked) = masked(text.as_bytes()) else { return false };
    *text = String::from_utf8_lossy(&masked).into_owned();
    true
}
