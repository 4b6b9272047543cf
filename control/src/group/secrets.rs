//! The definition of a secret in a file. Exports, plans, the responses for readers and the check of uploads all use it.
//!
//! A file that an export leaves out is missing from a rebuilt cluster. So prose and patterns about passwords, as in
//! decoders and in policies for the configuration assessment, must not count. Files may be malformed. The cost of each
//! function is linear in the size of the file.
//!
//! The members of a group depend on [`holds_secret`], so a change of its results needs a new feature level.

mod formats;

use std::borrow::Cow;
use std::ops::Range;

use crate::group::FilePath;

/// Text in place of a secret, as in Wazuh.
pub const MASK: &str = "*****";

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

/// Returns whether a file has a private key, a password in a URL, or a value for a name of credentials.
pub fn holds_secret(content: &[u8]) -> bool {
    !secret_values(content).is_empty()
}

/// Returns a file with the mask in place of each secret, or `None` if it has no secret. [`masked_line`] recognizes
/// every result.
pub fn masked(content: &[u8]) -> Option<Vec<u8>> {
    with_masks(content, secret_values(content))
}

/// Like [`masked`], for a user who may read a file of a group but not its secrets.
///
/// Only a program knows which of its arguments are secrets, and agents accept files in any format. So this also masks each
/// command in `agent.conf`, and other files as a whole.
pub fn masked_for_reader(path: &FilePath, content: &[u8]) -> Option<Vec<u8>> {
    if path.is_agent_conf() {
        with_masks(content, secrets_and_commands(content))
    } else {
        (!content.is_empty()).then(|| MASK.into())
    }
}

fn with_masks(content: &[u8], values: Vec<Range<usize>>) -> Option<Vec<u8>> {
    let (mut masked, mut copied) = (Vec::new(), None);
    for value in values {
        if copied.is_none_or(|copied| copied < value.start) {
            masked.extend_from_slice(&content[copied.unwrap_or(0)..value.start]);
            masked.extend_from_slice(MASK.as_bytes());
        }
        copied = copied.max(Some(value.end));
    }
    masked.extend_from_slice(&content[copied?..]);
    // If values of two formats overlap, the mask can cover the syntax by which an upload would be recognized.
    Some(if masked_line(&masked).is_some() { masked } else { MASK.into() })
}

/// Returns the number of the first line that has the mask in place of a secret or a command.
pub fn masked_line(content: &[u8]) -> Option<usize> {
    if content.trim_ascii() == MASK.as_bytes() {
        return Some(1);
    }
    if !as_text(content).contains(MASK) {
        return None;
    }
    let value = secrets_and_commands(content).into_iter().find(|value| content[value.clone()] == *MASK.as_bytes())?;
    Some(content[..value.start].split(|byte| *byte == b'\n').count())
}

/// Returns whether an element, a field or a variable with this name holds a credential.
pub fn is_secret_name(name: &str) -> bool {
    let is_separator = |byte: &u8| b"_-.".contains(byte);
    let backwards = || name.bytes().rev().filter(|byte| !is_separator(byte)).map(|byte| byte.to_ascii_lowercase());
    name.len() >= "token".len()
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || is_separator(&byte))
        && SECRET_NAMES.iter().any(|end| backwards().take(end.len()).eq(end.bytes().rev()))
}

/// Returns whether a text can be a credential. Options such as `use_password` only turn something on or off.
pub fn is_value(text: &str) -> bool {
    !["", "yes", "no", "true", "false", "null"].iter().any(|word| text.trim().eq_ignore_ascii_case(word))
}

/// Returns the places of all secrets, ordered by their start. They may overlap.
fn secret_values(content: &[u8]) -> Vec<Range<usize>> {
    let mut values = formats::values(&as_text(content));
    values.sort_unstable_by_key(|value| value.start);
    values
}

/// Like [`secret_values`], with the places of commands.
fn secrets_and_commands(content: &[u8]) -> Vec<Range<usize>> {
    let mut values = [secret_values(content), formats::commands(&as_text(content))].concat();
    values.sort_unstable_by_key(|value| value.start);
    values
}

/// Returns a text with the same offsets as the file. A question mark replaces each byte that is not UTF-8.
fn as_text(content: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = str::from_utf8(content) {
        return Cow::Borrowed(text);
    }
    let mut text = String::with_capacity(content.len());
    for chunk in content.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|_| '?'));
    }
    Cow::Owned(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that the three functions agree about each file.
    fn assert_masked(cases: &[(&str, &str)]) {
        for (file, expected) in cases {
            assert!(holds_secret(file.as_bytes()), "{file}");
            assert_eq!(String::from_utf8(masked(file.as_bytes()).unwrap()).unwrap(), *expected, "{file}");
            assert!(masked_line(file.as_bytes()).is_none() && masked_line(expected.as_bytes()).is_some(), "{file}");
        }
    }

    #[test]
    fn values_of_secret_elements_are_masked() {
        assert_masked(&[
            ("<access_key>a</access_key><name>b</name>", "<access_key>*****</access_key><name>b</name>"),
            ("<Api_Token\tof='x' >\r\n a \n</Api_Token>", "<Api_Token\tof='x' >\r\n ***** \n</Api_Token>"),
            ("<token></token><token>\n b</token>", "<token></token><token>\n *****</token>"),
            ("<!-- <client_secret>old</client_secret> -->", "<!-- <client_secret>*****</client_secret> -->"),
            (r"<password><!-- </old> -->a\<b>c</password>", "<password>*****</password>"),
            ("<password><!-- new -->a<b</password>", "<password>*****</password>"),
            ("<password><![CDATA[a]]></password><!-- b -->", "<password>*****</password><!-- b -->"),
            ("<password>a<!--b</password>", "<password>*****</password>"),
            ("<password>a</pasword>", "<password>*****</pasword>"),
            ("<secret><a>1</a><b>2</b></secret>", "<secret>*****</secret>"),
            ("<secret>a<!-- <secret>b</secret> <token> --></secret>", "<secret>*****</secret>"),
            ("<!DOCTYPE a><token>b</token>", "<!DOCTYPE a><token>*****</token>"),
            ("<!-- set <password> --><a>b</a><token>c</token>", "<!-- set <password> --><a>b</a><token>*****</token>"),
        ]);
        assert_eq!(masked(b"\xe4<secret>\xfc</secret>").as_deref(), Some(&b"\xe4<secret>*****</secret>"[..]));
    }

    #[test]
    fn values_of_secret_json_fields_are_masked() {
        assert_masked(&[
            ("[{\"adminPassword\" :\n \"\\\"\u{e4}\", \"a\": 1}]", "[{\"adminPassword\" :\n \"*****\", \"a\": 1}]"),
            (r#"<command>curl -d '{"token":12}'</command>"#, r#"<command>curl -d '{"token":*****}'</command>"#),
            (
                r#"{"private_key": "-----BEGIN PRIVATE KEY-----\na\n-----END PRIVATE KEY-----\n"}"#,
                r#"{"private_key": "*****"}"#,
            ),
        ]);
    }

    #[test]
    fn assigned_secrets_are_masked_with_all_their_lines() {
        assert_masked(&[
            ("[a]\r\naws_secret_access_key = a/b=\r\nb = c", "[a]\r\naws_secret_access_key = *****\r\nb = c"),
            ("\u{feff}export API_TOKEN='a #b'", "\u{feff}export API_TOKEN=*****"),
            ("users:\n  - password: a= # old\n    name: b", "users:\n  - password: *****\n    name: b"),
            ("a:\n  secret: |\n    b\n\n    c\n\n  d: e\n", "a:\n  secret: *****\n\n  d: e\n"),
            ("token=\"a\nb\"\nc=d", "token=*****\nc=d"),
            ("<a>\ntoken=b\n  </a><c>d</c>", "<a>\ntoken=*****\n  </a><c>d</c>"),
            ("token=a\\\nb\nc=d", "token=*****\nc=d"),
            ("<command>\nTOKEN=a</command></wodle>\n", "<command>\nTOKEN=*****</command></wodle>\n"),
            ("<a>\nTOKEN=\"b\"</a><c>1d</c>\n", "<a>\nTOKEN=*****</a><c>1d</c>\n"),
        ]);
    }

    #[test]
    fn secrets_in_urls_and_arguments_are_masked() {
        assert_masked(&[
            ("<url>https://a:b@c:d@host:1/e@f</url>", "<url>https://a:*****@host:1/e@f</url>"),
            ("redis://:a@host", "redis://:*****@host"),
            ("<command>a --password b</command>", "<command>a --password *****</command>"),
            ("a --api-key=b --user c --token 'd e' f", "a --api-key=***** --user c --token '*****' f"),
            (r#"{"run": "a --token \"b\""}"#, r#"{"run": "a --token \"*****\""}"#),
        ]);
    }

    #[test]
    fn passwords_after_short_options_are_masked() {
        assert_masked(&[
            ("<command>/usr/bin/mysql -u a -pb c</command>", "<command>/usr/bin/mysql -u a -p***** c</command>"),
            ("mysqldump -p'a b' c", "mysqldump -p'*****' c"),
            ("sshpass -p a ssh -p 22 b", "sshpass -p ***** ssh -p 22 b"),
            (r#""C:\SQL Server\SQLCMD.exe" -p -P "a""#, r#""C:\SQL Server\SQLCMD.exe" -p -P "*****""#),
            ("sqlcmd -Q \"select 1; go\" -P a", "sqlcmd -Q \"select 1; go\" -P *****"),
            ("mysql -u a \\\r\n -pb", "mysql -u a \\\r\n -p*****"),
            ("a | redis-cli -p 6379 -a b", "a | redis-cli -p 6379 -a *****"),
        ]);
    }

    #[test]
    fn private_keys_are_masked() {
        assert_masked(&[
            (
                "a\n-----BEGIN PGP PRIVATE KEY BLOCK-----\n\nb\nc\n-----END PGP PRIVATE KEY BLOCK-----\nd",
                "a\n-----BEGIN PGP PRIVATE KEY BLOCK-----\n\n*****\n-----END PGP PRIVATE KEY BLOCK-----\nd",
            ),
            ("-----BEGIN EC PRIVATE KEY-----\na\nb", "-----BEGIN EC PRIVATE KEY-----\n*****"),
            ("<a>-----BEGIN PRIVATE KEY-----b</a>", "<a>-----BEGIN PRIVATE KEY-----*****</a>"),
            ("a\n-----END PRIVATE KEY-----", "*****\n-----END PRIVATE KEY-----"),
        ]);
    }

    #[test]
    fn file_with_overlapping_formats_is_masked_as_a_whole() {
        assert_masked(&[(r#"<secret>{"token": "a</secret>b"}"#, MASK)]);
    }

    #[test]
    fn prose_patterns_and_switches_are_no_secrets() {
        for text in [
            "-----BEGIN PUBLIC KEY-----\na",
            "<secret_key> </secret_key><password/>a",
            "<match>password</match><label key='token'>*****</label><audit_key>c</audit_key>",
            "<use_password>yes</use_password><client_secret_path>/a</client_secret_path>",
            r"https://host:1/a@b ssh://git@host http://user:password@proxy ftp://a:$B@c ://\S+:\S+@",
            "a --password $B --token <token> --no-password host --password --user c --password-file d",
            "Do not use the --password option.",
            "mkdir -p /a; mysql -p shop; mysql -p$B; sshpass -f a ssh -p 22 b; mongosh a && ps -p 1\nmysql\nls -pa",
            "remediation: run set <user> <password> as root",
            r#"<regex>"password":"(\S+)"</regex>"#,
            r#"{"password": "", "token": null, "secret": {"type": "password"}}"#,
            "TOKEN=\"$1\"\npassword = input()\nPassword: must be long\npassword:weak",
        ] {
            let file = text.as_bytes();
            assert_eq!((holds_secret(file), masked(file), masked_line(file)), (false, None, None), "{text}");
        }
    }

    #[test]
    fn reader_sees_no_command_and_no_other_file() {
        let conf = "<command>a -x b --token c</command><!-- <command>d</command> --><log_format>command</log_format>";
        let expected = "<command>*****</command><!-- <command>*****</command> --><log_format>command</log_format>";
        for (path, expected) in [("agent.conf", expected), ("run.ps1", MASK)] {
            let shown = masked_for_reader(&path.parse().unwrap(), conf.as_bytes()).unwrap();
            assert_eq!(masked_line(&shown), Some(1), "an upload of the copy is refused");
            assert_eq!(String::from_utf8(shown).unwrap(), expected);
        }
        assert!(!holds_secret(b"<command>a -x b</command>"), "exports and the members of a group do not change");
    }
}
