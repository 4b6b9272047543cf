//! Masks the secrets in the settings of a manager. The manager shows them to muster, which is an administrator there.

use axum::response::Response;
use muster_control::secrets::MASK;

use super::reply_memory::buffered;
use crate::response::problem::Problem;
use crate::routes::secrets::{mask_json, mask_text};

/// Parts of the names of options whose values are secrets. Wazuh masks only the cluster key and the enrollment password.
const SECRET_NAMES: [&str; 6] = ["key", "pass", "secret", "token", "credential", "hook_url"];

/// Returns a response in JSON or XML without its secrets.
///
/// # Errors
/// If it cannot be read.
pub(super) async fn masked(response: Response) -> Result<Response, Problem> {
    let (parts, body) = buffered(response).await?;
    let text = match serde_json::from_slice(&body) {
        Ok(mut json) => {
            mask_json(&mut json, is_secret, false);
            json.to_string()
        }
        Err(_) => mask_xml(&String::from_utf8_lossy(&body)),
    };
    Ok(Response::from_parts(parts, text.into()))
}

fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    SECRET_NAMES.iter().any(|part| name.contains(part))
}

/// Options such as `use_password` only turn something on or off.
fn is_switch(value: &str) -> bool {
    ["", "yes", "no"].contains(&value.trim())
}

/// Masks the text of elements, also in comments and in a malformed file. The text ends at the next closing tag, so that a
/// comment inside it hides nothing from the mask.
fn mask_xml(mut rest: &str) -> String {
    let mut masked = String::with_capacity(rest.len());
    while let Some(end) = rest.find('>') {
        let (tag, after) = rest.split_at(end + 1);
        masked.push_str(tag);
        rest = after;
        let name = tag
            .rsplit_once('<')
            .and_then(|(_, tag)| tag.split(|sign: char| sign.is_whitespace() || sign == '>').next());
        if name.is_some_and(|name| is_secret(name) && !name.starts_with(['/', '!'])) && !tag.ends_with("/>") {
            let first = rest.trim_start();
            let has_children = first.strip_prefix('<').is_some_and(|tag| tag.starts_with(char::is_alphabetic));
            if !has_children {
                let (text, after) = rest.split_at(rest.find("</").unwrap_or(rest.len()));
                masked.push_str(if is_switch(text) { text } else { MASK });
                rest = after;
            }
        }
    }
    masked.push_str(rest);
    mask_text(&mut masked);
    masked
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn secrets_are_masked_in_json() {
        let mut settings = json!({
            "authd.pass": "a", "auth": {"use_password": "yes", "key_request": {"threads": 4}},
            "integration": [{"name": "slack", "hook_url": "b", "api_key": ["c"]}], "database_output": {"password": 1234},
        });
        mask_json(&mut settings, is_secret, false);
        let expected = json!({
            "authd.pass": MASK, "auth": {"use_password": "yes", "key_request": {"threads": 4}},
            "integration": [{"name": "slack", "hook_url": MASK, "api_key": [MASK]}], "database_output": {"password": MASK},
        });
        assert_eq!(settings, expected);
    }

    #[test]
    fn secrets_are_masked_in_xml() {
        for (text, expected) in [
            ("<cluster><key>a</key><port>1</port></cluster>\n", "<cluster><key>*****</key><port>1</port></cluster>\n"),
            ("<!-- <API_KEY of=\"x\">\n a \n</API_KEY> -->", "<!-- <API_KEY of=\"x\">*****</API_KEY> -->"),
            ("<secret_key><!-- old -->a>b</secret_key>", "<secret_key>*****</secret_key>"),
            ("<key_request>\n<token>a</token></key_request>", "<key_request>\n<token>*****</token></key_request>"),
            ("<use_password>yes</use_password><key/>a", "<use_password>yes</use_password><key/>a"),
            (r#"<options>{"token": "a"}</options>"#, r#"<options>{"token": "*****"}</options>"#),
            ("<password>never closed", "<password>*****"),
        ] {
            assert_eq!(mask_xml(text), expected);
        }
    }
}
