//! The search for secrets in files, which exports and the diffs of plans leave out. [`mask`] hides those in XML from
//! callers that may only read a group.
//!
//! A file that is left out is missing from a rebuilt cluster. So prose and patterns about passwords, as in decoders and
//! in policies for the configuration assessment, must not count.

pub(super) mod mask;

use memchr::memmem;

/// Ends of the names of credentials, in lower case and without separators.
const SECRET_NAMES: [&str; 14] = [
    "accesskey",
    "accountkey",
    "apikey",
    "applicationkey",
    "hookurl",
    "passphrase",
    "passwd",
    "password",
    "privatekey",
    "secret",
    "secretkey",
    "secretvalue",
    "sharedkey",
    "token",
];

/// Returns whether a file has a private key, or a value for a name of credentials. The file may be malformed.
pub(super) fn holds_secret(content: &[u8]) -> bool {
    let has_key = ["PRIVATE KEY-----", "PRIVATE KEY BLOCK-----"]
        .iter()
        .any(|end| memmem::find(content, end.as_bytes()).is_some());
    let text = String::from_utf8_lossy(content);
    has_key || in_xml(&text) || in_json(&text) || text.trim_start_matches('\u{feff}').lines().any(is_assignment)
}

fn is_secret_name(name: &str) -> bool {
    let is_separator = |byte: &u8| b"_-.".contains(byte);
    let backwards = || name.bytes().rev().filter(|byte| !is_separator(byte)).map(|byte| byte.to_ascii_lowercase());
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || is_separator(&byte))
        && SECRET_NAMES.iter().any(|end| backwards().take(end.len()).eq(end.bytes().rev()))
}

/// Options such as `use_password` only turn something on or off.
fn is_value(text: &str) -> bool {
    !["", "yes", "no", "true", "false", "null"].iter().any(|word| text.trim().eq_ignore_ascii_case(word))
}

/// Finds `<name>value</name>`. A tag without any end tag after it is a placeholder in prose.
fn in_xml(text: &str) -> bool {
    let mut open = None;
    for (at, _) in text.match_indices('<') {
        let Some((tag, _)) = text[at + 1..].split('<').next().and_then(|piece| piece.split_once('>')) else { continue };
        let name = tag.split_ascii_whitespace().next().unwrap_or_default();
        if is_secret_name(name) && !tag.ends_with('/') {
            open = open.or(Some(at + tag.len() + 2));
        } else if let Some(start) = open.take_if(|_| name.starts_with('/'))
            && is_value(&text[start..at])
        {
            return true;
        }
    }
    false
}

/// Finds `"name": "value"` and `"name": 1234`, also inside another format.
fn in_json(text: &str) -> bool {
    text.match_indices('"').any(|(at, _)| {
        let Some((name, rest)) = text[at + 1..].split_once('"') else { return false };
        let Some(value) = rest.trim_start().strip_prefix(':').filter(|_| is_secret_name(name)) else { return false };
        let value = value.trim_start();
        // A pattern such as "(\S+)" is no valid string.
        let string = || serde_json::Deserializer::from_str(value).into_iter::<String>().next()?.ok();
        value.starts_with(|first: char| first.is_ascii_digit()) || string().is_some_and(|string| is_value(&string))
    })
}

/// Checks for `name = value` or `name: value`, with one word or a quoted text that is not taken from a variable.
fn is_assignment(line: &str) -> bool {
    let line = line.trim().trim_start_matches("export ").trim_start_matches(['-', ' ', '$']);
    ["=", ": "].iter().filter_map(|sign| line.split_once(sign)).any(|(name, value)| {
        let value = value.split(" #").next().unwrap_or_default().trim();
        let bare = value.trim_matches(['"', '\'']);
        let is_literal =
            value.starts_with(['"', '\'']) || !(value.contains([' ', '(', '[']) || ["None", "nil"].contains(&value));
        is_secret_name(name.trim_end()) && is_literal && !bare.starts_with(['$', '<']) && is_value(bare)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_found_in_each_format() {
        for text in [
            "-----BEGIN EC PRIVATE KEY-----",
            "<shared_key>a</shared_key>",
            "<api_token></api_token><api_token>\n b</api_token>",
            "<!-- <Client_Secret of=\"x\">a</Client_Secret> -->",
            "<password><!-- new -->a<b</password>",
            "<password><![CDATA[a]]></password>",
            "{\"db\": [{\"adminPassword\" :\n \"\\\"\u{e4}\"}]}",
            "<command>curl -d '{\"password\":1234}'</command>",
            "[default]\r\naws_secret_access_key = a/b=\r\n",
            "export API_TOKEN='a b'",
            "users:\n  - password: a= # old",
        ] {
            assert!(holds_secret(text.as_bytes()), "{text}");
        }
    }

    #[test]
    fn prose_patterns_and_switches_are_no_secrets() {
        for text in [
            "-----BEGIN PUBLIC KEY-----",
            "<secret_key> </secret_key><password/>a",
            "<match>password</match><label key=\"a\">b</label><audit_key>c</audit_key>",
            "<use_password>yes</use_password><client_secret_path>/a</client_secret_path>",
            "remediation: run set <user> <password> as root",
            r#"<regex>"password":"(\S+)"</regex>"#,
            r#"{"password": "", "token": null, "secret": {"type": "password"}}"#,
            "TOKEN=\"$1\"\npassword = input()\nPassword: must be long\npassword:weak",
        ] {
            assert!(!holds_secret(text.as_bytes()), "{text}");
        }
    }
}
