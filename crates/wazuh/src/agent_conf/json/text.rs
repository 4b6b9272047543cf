//! Characters in the JSON form.

/// Returns a text with `&amp;` as `&`. All other characters stay.
pub(super) fn unescape(text: &str) -> String {
    text.replace("&amp;", "&")
}

/// Returns the XML query of a `localfile`. The file has a backslash in front of each `<` of it.
///
/// Line ends and the spaces after them are removed. Characters outside of tags are escaped as in XML.
pub(super) fn query(text: &str) -> String {
    let mut query = String::with_capacity(text.len());
    let mut rest = text;
    let mut in_tag = false;
    while let Some(character) = rest.chars().next() {
        let after = &rest[character.len_utf8()..];
        rest = match character {
            '\\' if after.starts_with('<') && is_tag(&after[1..]) => {
                in_tag = true;
                query.push('<');
                &after[1..]
            }
            '\\' if in_tag && after.starts_with('>') => after,
            '>' if in_tag => {
                in_tag = false;
                query.push('>');
                after
            }
            '\r' if after.starts_with('\n') => after,
            '\n' => after.trim_start_matches([' ', '\t']),
            '&' if ["amp;", "lt;", "gt;"].iter().any(|name| after.starts_with(name)) => {
                query.push('&');
                after
            }
            '&' | '<' | '>' => {
                query.push_str(match character {
                    '&' => "&amp;",
                    '<' => "&lt;",
                    _ => "&gt;",
                });
                after
            }
            _ => {
                query.push(character);
                after
            }
        };
    }
    query
}

/// Returns whether a tag begins here, and not a comparison such as `< 10`.
fn is_tag(after: &str) -> bool {
    after.strip_prefix('/').unwrap_or(after).starts_with(|first: char| first.is_alphabetic() || first == '_')
}

#[cfg(test)]
mod tests {
    use super::query;

    #[test]
    fn tags_are_kept_and_other_characters_escaped() {
        for (text, expected) in [
            ("\n  \\<A b=\"c\">\r\n\t\\<B/>\n\\</A>\n", "<A b=\"c\"><B/></A>"),
            ("EventID \\< 10 and Level > 2", "EventID \\&lt; 10 and Level &gt; 2"),
            ("a & b &amp; c &lt; d", "a &amp; b &amp; c &lt; d"),
            ("\\<A\\>x\\</A\\>", "<A>x</A>"),
            ("C:\\é", "C:\\é"),
        ] {
            assert_eq!(query(text), expected);
        }
    }
}
