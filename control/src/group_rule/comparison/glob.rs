//! Whole texts in which `*` stands for any text. Only rules of groups have them.

/// Pattern for a whole text. The case of ASCII letters is ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Glob {
    /// The texts around the wildcards, in lower case.
    parts: Vec<String>,
}

impl Glob {
    /// Largest number of wildcards. Further ones match only themselves.
    pub const WILDCARDS_LIMIT: usize = 4;

    pub(super) fn new(text: &str) -> Self {
        Self { parts: text.splitn(Self::WILDCARDS_LIMIT + 1, '*').map(str::to_ascii_lowercase).collect() }
    }

    /// Returns whether a text matches. The time is linear in the length of the text.
    pub(super) fn is(&self, text: &str) -> bool {
        let text = text.to_ascii_lowercase();
        let [first, inner @ .., last] = &self.parts[..] else { return self.parts == [text] };
        let middle = text.strip_prefix(first.as_str()).and_then(|rest| rest.strip_suffix(last.as_str()));
        middle.and_then(|middle| inner.iter().try_fold(middle, |rest, part| after(rest, part))).is_some()
    }
}

/// Returns what follows the first occurrence of `part`.
fn after<'a>(text: &'a str, part: &str) -> Option<&'a str> {
    // A search reads the whole part first, however short the text is.
    if part.len() > text.len() { None } else { text.split_once(part).map(|(_, rest)| rest) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn is_naively(glob: &[u8], text: &[u8]) -> bool {
        match (glob, text) {
            ([b'*', rest @ ..], _) => (0..=text.len()).any(|skip| is_naively(rest, &text[skip..])),
            ([sign, rest @ ..], [byte, text @ ..]) => sign.eq_ignore_ascii_case(byte) && is_naively(rest, text),
            _ => glob.is_empty() && text.is_empty(),
        }
    }

    proptest! {
        #[test]
        fn globs_agree_with_a_backtracking_matcher(glob in "[aA_]?(\\*[aé_]{0,2}){0,4}", text in "[aAé_]{0,6}") {
            prop_assert_eq!(Glob::new(&glob).is(&text), is_naively(glob.as_bytes(), text.as_bytes()));
        }
    }
}
