//! What Wazuh's API accepts in an uploaded file. The analysis daemon accepts more, but such a file can fail that API's
//! listings for everybody.

use super::file_json;

/// The rule for a line, for a message.
pub(super) const RULE: &str = "is not KEY:VALUE or KEY:. Blank lines are not allowed. A key with a colon or a space, and a \
                               value with a colon, need double quotes, and may then contain only letters, digits, spaces and _ - :";

/// Characters at which that API ends a line, besides `\n`.
const LINE_ENDS: [char; 9] = ['\r', '\x0b', '\x0c', '\x1c', '\x1d', '\x1e', '\u{85}', '\u{2028}', '\u{2029}'];

/// Returns the number of the first line that is refused.
pub(super) fn first_bad_line(text: &str) -> Option<usize> {
    let is_bad = |line: &str| line.is_empty() || !line.split_terminator(LINE_ENDS).all(is_entry);
    text.lines().position(is_bad).map(|index| index + 1)
}

/// Returns whether rules or decoders are well-formed XML. They may have several roots, and a bare `&`.
pub(super) fn is_xml(text: &str) -> bool {
    let is_forbidden = |it: char| it < ' ' && !"\t\n\r".contains(it);
    let has_stray_end = text.matches("]]>").count() > text.matches("<![CDATA[").count();
    !text.contains(is_forbidden) && !has_stray_end && file_json::is_readable(&text.replace('&', "&amp;"))
}

fn is_entry(line: &str) -> bool {
    let is_quotable = |text: &str| text.chars().all(|it| it.is_alphanumeric() || "_-: ".contains(it));
    let value = match line.strip_prefix('"') {
        Some(rest) => rest.split_once("\":").filter(|(key, _)| !key.is_empty() && is_quotable(key)),
        None => line
            .split_once(':')
            .filter(|(key, _)| !key.is_empty() && !key.contains(|it: char| it == '"' || it.is_whitespace())),
    };
    value.is_some_and(|(_, value)| match value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(quoted) => is_quotable(quoted),
        None => !value.contains([':', '"']),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_have_to_be_xml() {
        assert!(is_xml("<!-- a -- b --><a b=\"&\">c & d &lt;</a>\r\n<e><![CDATA[<]]></e>"));
        for text in ["<a>", "<a>]]></a>", "<a>\u{1}</a>", "<a>b < c</a>", "<a b=\"1\" b=\"2\"/>"] {
            assert!(!is_xml(text), "{text}");
        }
    }

    #[test]
    fn only_the_lines_of_wazuhs_api_are_accepted() {
        for line in ["a:b", "10.0.0.:", "a:b c", "é:ü", "\"a b:c\":d", "a:\"b:c\"", "\"::1\":\"\""] {
            assert_eq!(first_bad_line(&format!("x:y\r\n{line}\n")), None, "{line}");
        }
        for line in ["", "a", "a:b:c", ":v", "a b:c", " a:b", "\"\":a", "\"a.b\":c", "a:\"b", "a:\"b\"c", "a:b\rc"] {
            assert_eq!(first_bad_line(&format!("x:y\r\n{line}\nz:\n")), Some(2), "{line}");
        }
    }
}
