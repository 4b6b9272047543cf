//! Masks the secrets in the settings and the ruleset of a manager. The manager shows them to muster, which is an administrator there.

use axum::http::header;
use axum::response::Response;
use bytes::Bytes;
use muster_control::secrets::{self, MASK};
use muster_raft::View;
use serde_json::Value;

use super::reply_memory::{ReplyMemory, buffered, reserved};
use crate::app::App;
use crate::list::json_objects::ObjectList;
use crate::response::problem::Problem;
use crate::routes::secrets::{has_secret_name, mask_json, mask_text};

/// Parts of the names of options whose values are secrets. Wazuh masks only the cluster key and the enrollment password.
const SECRET_NAMES: [&str; 6] = ["key", "pass", "secret", "token", "credential", "hook_url"];

/// Options that pass values to a script. Only the script knows which of them are secrets.
const ARGUMENTS: [&str; 3] = ["arguments", "extra_args", "options"];

/// Options that name a program, or have a whole command line. The default alias of a command is its line.
const COMMANDS: [&str; 2] = ["alias", "command"];

/// Returns a response in JSON or XML without its secrets.
///
/// # Errors
/// If it cannot be read.
pub(super) async fn masked(response: Response) -> Result<Response, Problem> {
    let (parts, body) = buffered(response).await?;
    let text = match serde_json::from_slice(&body) {
        Ok(mut json) => {
            mask_json(&mut json, is_secret, "");
            json.to_string()
        }
        Err(_) => mask_xml(&String::from_utf8_lossy(&body)),
    };
    Ok(Response::from_parts(parts, text.into()))
}

/// Returns a response with rules, decoders or lists without their secrets. `search` then selects among the masked items.
///
/// # Errors
/// If it cannot be read, or if the node is busy with other large responses.
pub(super) async fn masked_ruleset(
    app: &App,
    view: &View,
    user: &str,
    response: Response,
    search: Option<ObjectList>,
) -> Result<Response, Problem> {
    let (mut parts, body) = response.into_parts();
    parts.headers.remove(header::CONTENT_LENGTH);
    let (body, memory) = ReplyMemory::of(app).read(user, body).await?;
    let cost = App::bytes_cost(body.len());
    let mask = move |_: &View| Ok(reserved(mask_ruleset(body, search.as_ref())?, memory));
    Ok(Response::from_parts(parts, app.scan(view.clone(), cost, mask).await?))
}

/// Without a secret and a search, the body stays as it is.
fn mask_ruleset(body: Bytes, search: Option<&ObjectList>) -> Result<Bytes, Problem> {
    let Ok(mut json) = serde_json::from_slice::<Value>(&body) else {
        return Ok(secrets::masked(&body).map_or(body, Into::into));
    };
    if !mask_json(&mut json, has_secret_name, "") && search.is_none() {
        return Ok(body);
    }
    if let Some(search) = search
        && let Some(Value::Array(items)) = json.pointer_mut("/data/affected_items")
    {
        let listed = search.list(std::mem::take(items).into_iter())?;
        *items = listed.items;
        json["data"]["total_affected_items"] = Value::from(listed.total);
    }
    Ok(json.to_string().into())
}

fn is_secret(name: &str, text: &str) -> bool {
    let (name, text) = (name.to_ascii_lowercase(), text.trim());
    let has_arguments = || !text.starts_with('<') && text.contains(char::is_whitespace);
    SECRET_NAMES.iter().any(|part| name.contains(part))
        || ARGUMENTS.contains(&name.as_str())
        || (COMMANDS.contains(&name.as_str()) && has_arguments())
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
        let has_children = rest.trim_start().strip_prefix('<').is_some_and(|tag| tag.starts_with(char::is_alphabetic));
        if let Some(name) = name.filter(|name| !name.starts_with(['/', '!']) && !tag.ends_with("/>") && !has_children) {
            let (text, after) = rest.split_at(rest.find("</").unwrap_or(rest.len()));
            if is_secret(name, text) {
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
        mask_json(&mut settings, is_secret, "");
        let expected = json!({
            "authd.pass": MASK, "auth": {"use_password": "yes", "key_request": {"threads": 4}},
            "integration": [{"name": "slack", "hook_url": MASK, "api_key": [MASK]}], "database_output": {"password": MASK},
        });
        assert_eq!(settings, expected);
    }

    #[test]
    fn arguments_of_scripts_are_masked() {
        let mut settings =
            json!([{"extra_args": "-k a"}, {"command": "/bin/b c", "alias": "/bin/b c"}, {"command": "drop"}]);
        mask_json(&mut settings, is_secret, "");
        let expected = json!([{"extra_args": MASK}, {"command": MASK, "alias": MASK}, {"command": "drop"}]);
        assert_eq!(settings, expected);
        let xml = |secret| {
            format!(
                "<command> <!-- a b --> <name>drop</name><extra_args>{secret}</extra_args></command>\
                 <command> drop </command><command>{secret}</command><arguments>{secret}</arguments>"
            )
        };
        assert_eq!(mask_xml(&xml("a -k b")), xml(MASK));
    }

    #[test]
    fn secrets_in_a_managers_rules_are_masked() {
        for (body, expected) in [
            (r#"[{"info": "https://a:b@c"}]"#, r#"[{"info":"https://a:*****@c"}]"#),
            ("<info>https://a:b@c</info>", "<info>https://a:*****@c</info>"),
            (r#"[ {"match": "password"} ]"#, r#"[ {"match": "password"} ]"#),
        ] {
            assert_eq!(mask_ruleset(body.into(), None).unwrap(), expected);
        }
    }

    #[test]
    fn secrets_are_masked_in_xml() {
        for (text, expected) in [
            ("<cluster><key>a</key><port>1</port></cluster>\n", "<cluster><key>*****</key><port>1</port></cluster>\n"),
            ("<!-- <API_KEY of=\"x\">\n a \n</API_KEY> -->", "<!-- <API_KEY of=\"x\">*****</API_KEY> -->"),
            ("<secret_key><!-- old -->a>b</secret_key>", "<secret_key>*****</secret_key>"),
            ("<key_request>\n<token>a</token></key_request>", "<key_request>\n<token>*****</token></key_request>"),
            ("<use_password>yes</use_password><key/>a", "<use_password>yes</use_password><key/>a"),
            (r#"<query>{"token": "a"}</query>"#, r#"<query>{"token": "*****"}</query>"#),
            ("<password>never closed", "<password>*****"),
        ] {
            assert_eq!(mask_xml(text), expected);
        }
    }
}
