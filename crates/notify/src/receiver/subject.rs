//! The `Subject` header of a mail.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

const NAME: &str = "Subject:";

/// Longest line of a header with encoded words (RFC 2047, section 2). Plain lines have the same limit.
const MAX_LINE: usize = 76;

/// Longest word that fits into the first line.
const MAX_WORD: usize = MAX_LINE - NAME.len() - 1;

/// Largest number of bytes in an encoded word. Its delimiters have 12 characters, and 4 characters encode 3 bytes.
const MAX_ENCODED_BYTES: usize = (MAX_WORD - 12) / 4 * 3;

/// Returns the header with folded lines, and without the last line end. Control characters become spaces, so no text can
/// add a header.
pub(super) fn header(subject: &str) -> String {
    let subject = subject.replace(char::is_control, " ");
    let words = if subject.split(' ').all(is_plain) {
        subject.split(' ').map(str::to_owned).collect()
    } else {
        encoded_words(&subject)
    };
    let (mut header, mut line_length) = (NAME.to_owned(), NAME.len());
    for word in words {
        if line_length + 1 + word.len() > MAX_LINE {
            header.push_str("\r\n");
            line_length = 0;
        }
        header.push(' ');
        header.push_str(&word);
        line_length += 1 + word.len();
    }
    header
}

/// Returns whether mail programs show the word as it is. They would decode one with `=?`.
fn is_plain(word: &str) -> bool {
    (1..=MAX_WORD).contains(&word.len()) && word.is_ascii() && !word.contains("=?")
}

/// Encodes a text. Each word has whole characters (RFC 2047, section 5).
fn encoded_words(mut text: &str) -> Vec<String> {
    let mut words = Vec::new();
    while !text.is_empty() {
        let (word, rest) = text.split_at(text.floor_char_boundary(MAX_ENCODED_BYTES));
        words.push(format!("=?utf-8?B?{}?=", STANDARD.encode(word)));
        text = rest;
    }
    words
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use serde_json::{Value, json};

    use super::*;

    /// Prints the headers of each mail. It also decodes each encoded word alone.
    const DECODER: &str = r#"
import base64, email, email.policy, json, re, sys
mails = []
for text in sys.argv[1:]:
    for word in re.findall(r"=\?utf-8\?B\?(.*?)\?=", text):
        base64.b64decode(word, validate=True).decode("utf-8")
    mail = email.message_from_bytes(text.encode("ascii"), policy=email.policy.strict)
    mails.append({name: str(value) for name, value in mail.items()})
print(json.dumps(mails))
"#;

    #[test]
    #[ignore = "needs python3"]
    fn python_decodes_each_subject_and_no_further_header() {
        let mut subjects: Vec<_> = [
            "[prod] node-2 is lost".to_owned(),
            "[prod] Büro Köln: 東京 🙂".to_owned(),
            "many short words ".repeat(70) + "end",
            "x".repeat(1_100),
            "two  spaces".to_owned(),
            "=?utf-8?Q?other?=".to_owned(),
        ]
        .into_iter()
        .chain((0..4).map(|shift| "a".repeat(shift) + &"🙂ä東".repeat(40)))
        .map(|subject| (subject.clone(), subject))
        .collect();
        for (subject, expected) in
            [("a\r\nBcc: x@example.com", "a  Bcc: x@example.com"), ("ä\nBcc: x\0y", "ä Bcc: x y")]
        {
            subjects.push((subject.to_owned(), expected.to_owned()));
        }
        let mails: Vec<_> = subjects.iter().map(|(subject, _)| format!("{}\r\n\r\nbody", header(subject))).collect();
        for mail in &mails {
            assert!(mail.split("\r\n").all(|line| line.len() <= MAX_LINE), "{mail}");
        }
        assert_eq!(header(&subjects[0].0), "Subject: [prod] node-2 is lost");

        let output = Command::new("python3").args(["-c", DECODER]).args(&mails).output().expect("python3 is installed");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let expected: Vec<_> = subjects.iter().map(|(_, expected)| json!({ "Subject": expected })).collect();
        assert_eq!(serde_json::from_slice::<Vec<Value>>(&output.stdout).unwrap(), expected);
    }
}
