//! Masks the credentials in the files of a group, unless the caller may change this group.
//!
//! Such a file must never come back: it would replace the credentials on all agents. So every upload is checked.

use std::ops::Range;

use muster_api::Json;
use muster_control::{Action, FileContent, GroupName, Resource, Scope};

use super::{is_secret_name, is_value};
use crate::extract::read_context::ReadContext;

/// Text in place of a secret, as in Wazuh.
pub(in crate::routes) const MASK: &str = "*****";

/// The groups whose credentials a caller may see.
#[derive(Clone)]
pub(in crate::routes) struct SecretAccess(Scope);

impl SecretAccess {
    pub(in crate::routes) fn of(caller: &ReadContext) -> Self {
        Self(caller.scope(Action::GroupUpdateConfig))
    }

    pub(in crate::routes) fn includes(&self, group: &GroupName) -> bool {
        self.0.allows(Resource::Group(group))
    }

    /// Returns a file of a group as the caller may see it. The cost is linear in its size.
    pub(in crate::routes) fn show(&self, group: &GroupName, content: &FileContent) -> FileContent {
        let masked = if self.includes(group) { None } else { masked(content) };
        masked.map_or_else(|| content.clone(), FileContent::new)
    }
}

/// An uploaded file has the mask in place of a secret.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "line {line} has {MASK} in place of a credential: enter the real value, or download the file as a user who may change the group"
)]
pub(in crate::routes) struct MaskedUpload {
    line: usize,
}

/// Checks that a file is not the masked form of another one.
///
/// # Errors
/// If the value of a secret is the mask.
pub(in crate::routes) fn check_unmasked(content: &[u8]) -> Result<(), MaskedUpload> {
    let Some(value) = secret_values(content).into_iter().find(|value| content[value.clone()] == *MASK.as_bytes())
    else {
        return Ok(());
    };
    Err(MaskedUpload { line: 1 + memchr::memchr_iter(b'\n', &content[..value.start]).count() })
}

/// Masks the credentials in the configuration that an agent reports.
pub(in crate::routes) fn mask_configuration(value: &mut Json) {
    mask_json(value, is_secret_name, false);
}

/// Masks each text and number whose field has a secret name.
pub(in crate::routes) fn mask_json(value: &mut Json, is_secret: fn(&str) -> bool, has_secret_name: bool) {
    match value {
        Json::Object(fields) => {
            fields.iter_mut().for_each(|(name, value)| mask_json(value, is_secret, is_secret(name)))
        }
        Json::Array(items) => items.iter_mut().for_each(|item| mask_json(item, is_secret, has_secret_name)),
        Json::String(text) if !is_value(text) => {}
        Json::String(_) | Json::Number(_) if has_secret_name => *value = Json::String(MASK.to_owned()),
        _ => {}
    }
}

/// Returns a file with the mask in place of each secret, or `None` if it has no secret. All other bytes stay.
fn masked(content: &[u8]) -> Option<Vec<u8>> {
    let (mut masked, mut copied) = (Vec::new(), 0);
    for value in secret_values(content) {
        masked.extend_from_slice(&content[copied..value.start]);
        masked.extend_from_slice(MASK.as_bytes());
        copied = value.end;
    }
    (copied > 0).then(|| [&masked, &content[copied..]].concat())
}

/// Returns the place of each value in `<name>value</name>` with a secret name, in order. This includes elements that are
/// commented out.
fn secret_values(content: &[u8]) -> Vec<Range<usize>> {
    let mut values = Vec::new();
    add_values(content, 0..content.len(), false, &mut values);
    values
}

/// Adds the values in one part of a file. A start tag without its end tag is a placeholder in prose.
fn add_values(
    content: &[u8],
    Range { mut start, end }: Range<usize>,
    is_comment: bool,
    values: &mut Vec<Range<usize>>,
) {
    let mut open: Option<(&str, usize)> = None;
    while let Some(at) = memchr::memchr(b'<', &content[start..end]).map(|offset| start + offset) {
        start = at + 1;
        let rest = &content[start..end];
        if rest.starts_with(b"!") && !is_comment {
            let is_end = |last: &usize| rest[1..*last].ends_with(b"--") || rest[1..*last].ends_with(b"!");
            let comment = start..memchr::memchr_iter(b'>', rest).find(is_end).map_or(end, |last| start + last);
            start = comment.end;
            // A comment inside a secret element is masked with it.
            if open.is_none() {
                add_values(content, comment, true, values);
            }
            continue;
        }
        let Some(tag) = memchr::memchr2(b'<', b'>', rest).filter(|last| rest[*last] == b'>').map(|last| &rest[..last])
        else {
            continue;
        };
        let name =
            tag.split(u8::is_ascii_whitespace).next().and_then(|name| std::str::from_utf8(name).ok()).unwrap_or("");
        if is_secret_name(name) && !tag.ends_with(b"/") {
            open = Some((name, start + tag.len() + 1));
        } else if let Some((_, from)) = open.take_if(|(open, _)| name.strip_prefix('/') == Some(*open)) {
            let (value, to) = (content[from..at].trim_ascii(), from + content[from..at].trim_ascii_end().len());
            values.extend(is_value(&String::from_utf8_lossy(value)).then(|| to - value.len()..to));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_values_of_secret_elements_change() {
        for (file, expected) in [
            ("<access_key>a</access_key><name>b</name>", "<access_key>*****</access_key><name>b</name>"),
            ("<Api_Token\tof='x' >\r\n a \n</Api_Token>", "<Api_Token\tof='x' >\r\n ***** \n</Api_Token>"),
            ("<!-- <client_secret>old</client_secret> -->", "<!-- <client_secret>*****</client_secret> -->"),
            (r"<password><!-- </old> -->a\<b>c</password>", "<password>*****</password>"),
            ("<secret>a<!-- <secret>b</secret> <token> --></secret>", "<secret>*****</secret>"),
            ("<!DOCTYPE a><token>b</token>", "<!DOCTYPE a><token>*****</token>"),
            ("<!-- set <password> --><a>b</a><token>c</token>", "<!-- set <password> --><a>b</a><token>*****</token>"),
        ] {
            assert_eq!(masked(file.as_bytes()).as_deref(), Some(expected.as_bytes()), "{file}");
            assert!(check_unmasked(file.as_bytes()).is_ok() && check_unmasked(expected.as_bytes()).is_err(), "{file}");
        }
        assert_eq!(masked(b"\xe4<secret>\xfc</secret>").as_deref(), Some(&b"\xe4<secret>*****</secret>"[..]));
    }

    #[test]
    fn file_without_credentials_stays_as_it_is() {
        for file in [
            "<audit_key>a</audit_key><client_secret_path>/a</client_secret_path><label key='token'>*****</label>",
            "<use_password>yes</use_password><token/>a<secret> </secret>",
            "remediation: run set <user> <password> as root</b>",
        ] {
            assert_eq!((masked(file.as_bytes()), check_unmasked(file.as_bytes())), (None, Ok(())), "{file}");
        }
    }
}
