//! Masks the credentials in the files of a group, unless the caller may change this group.
//!
//! Such a file must never come back: it would replace the credentials on all agents. So every upload is checked.
//! [`muster_control::secrets`] defines what a secret is.

use muster_control::secrets::{MASK, is_secret_name, is_value, masked, masked_line};
use muster_control::{Action, FileContent, GroupName, Resource, Scope};
use serde_json::Value;

use crate::extract::read_context::ReadContext;

/// The groups whose credentials a caller may see.
#[derive(Clone)]
pub(super) struct SecretAccess(Scope);

impl SecretAccess {
    pub(super) fn of(caller: &ReadContext) -> Self {
        Self(caller.scope(Action::GroupUpdateConfig))
    }

    pub(super) fn includes(&self, group: &GroupName) -> bool {
        self.0.allows(Resource::Group(group))
    }

    /// Returns a file of a group as the caller may see it. The cost is linear in its size.
    pub(super) fn show(&self, group: &GroupName, content: &FileContent) -> FileContent {
        if self.includes(group) { content.clone() } else { without_secrets(content) }
    }
}

/// Returns a file with the mask in place of each secret.
pub(super) fn without_secrets(content: &FileContent) -> FileContent {
    masked(content).map_or_else(|| content.clone(), FileContent::new)
}

/// An uploaded file has the mask in place of a secret.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "line {line} has {MASK} in place of a credential: enter the real value, or download the file as a user who may change the group"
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

/// Masks the credentials in the configuration that an agent reports.
pub(super) fn mask_configuration(value: &mut Value) {
    mask_json(value, is_secret_name, false);
}

/// Masks each text and number whose field has a secret name, and the secrets inside other texts, such as commands.
pub(super) fn mask_json(value: &mut Value, is_secret: fn(&str) -> bool, has_secret_name: bool) {
    match value {
        Value::Object(fields) => {
            fields.iter_mut().for_each(|(name, value)| mask_json(value, is_secret, is_secret(name)))
        }
        Value::Array(items) => items.iter_mut().for_each(|item| mask_json(item, is_secret, has_secret_name)),
        Value::String(text) if !is_value(text) => {}
        Value::String(_) | Value::Number(_) if has_secret_name => *value = Value::String(MASK.to_owned()),
        Value::String(text) => mask_text(text),
        _ => {}
    }
}

/// Masks the secrets in a text.
pub(super) fn mask_text(text: &mut String) {
    if let Some(masked) = masked(text.as_bytes()) {
        *text = String::from_utf8_lossy(&masked).into_owned();
    }
}
