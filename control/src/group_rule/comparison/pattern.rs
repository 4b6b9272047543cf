//! Text comparisons like those of the Wazuh database. The case of ASCII letters is ignored.

use std::cmp::Ordering;
use std::sync::OnceLock;

use crate::group_rule::comparison::matcher::{BLOCK_BYTES, Matcher};

/// Search text that matches anywhere in another text. `%` matches any text; `_`, `'` and `"` match any character.
#[derive(Clone, Debug)]
pub struct Pattern {
    /// Lower-case text. Repeated `%` are reduced to one.
    needle: Vec<u8>,
    has_wildcards: bool,
    /// It is much larger than the text, so only the first search creates it.
    matcher: OnceLock<Box<Matcher>>,
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.needle == other.needle && self.has_wildcards == other.has_wildcards
    }
}

impl Eq for Pattern {}

/// Text that matches a whole other text. `'` and `"` match any character.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Whole {
    text: String,
    has_wildcards: bool,
}

impl Pattern {
    /// Creates the pattern.
    pub fn new(text: &str) -> Self {
        let mut needle: Vec<u8> =
            text.bytes().map(|byte| if is_quote(byte) { b'_' } else { byte.to_ascii_lowercase() }).collect();
        needle.dedup_by(|next, before| *next == b'%' && *before == b'%');
        Self { has_wildcards: needle.iter().any(|byte| b"%_".contains(byte)), needle, matcher: OnceLock::new() }
    }

    /// Creates a pattern without wildcards.
    pub fn literal(text: &str) -> Self {
        Self { needle: text.to_ascii_lowercase().into_bytes(), has_wildcards: false, matcher: OnceLock::new() }
    }

    /// Returns whether the pattern is empty. An empty pattern matches every text.
    pub fn is_empty(&self) -> bool {
        self.needle.is_empty()
    }

    /// Returns whether the pattern contains `%` or `_`.
    pub fn has_wildcards(&self) -> bool {
        self.has_wildcards
    }

    /// Returns the texts between the wildcards, in lower case. None is empty.
    pub fn literals(&self) -> impl Iterator<Item = &str> {
        let parts = self.needle.split(|byte| b"%_".contains(byte)).filter(|part| !part.is_empty());
        parts.map(|part| std::str::from_utf8(part).expect("only ASCII characters were changed"))
    }

    /// Returns whether a text contains the pattern.
    pub fn is_in(&self, text: &str) -> bool {
        // At most every second byte is a `%`, and all others need a byte of the text.
        text.len() >= self.needle.len() / 2
            && self.matcher.get_or_init(|| Box::new(Matcher::new(&self.needle, self.has_wildcards))).is_in(text)
    }

    /// Returns the largest number of steps that a search takes for each byte of a text.
    pub(super) fn weight(&self) -> usize {
        self.needle.len().div_ceil(BLOCK_BYTES).max(1)
    }

    /// Returns whether the pattern can match a text that consists of digits.
    pub fn is_numeric(&self) -> bool {
        self.needle.iter().all(|byte| byte.is_ascii_digit() || b"%_".contains(byte))
    }

    /// Returns whether the digits of a number contain the pattern.
    pub fn is_in_number(&self, number: u64) -> bool {
        if !self.is_numeric() {
            return false;
        }
        let mut digits = [0; 20]; // as many as the largest number has
        let (mut start, mut rest) = (digits.len(), number);
        loop {
            start -= 1;
            digits[start] = b'0' + (rest % 10) as u8;
            rest /= 10;
            if rest == 0 {
                break;
            }
        }
        std::str::from_utf8(&digits[start..]).is_ok_and(|text| self.is_in(text))
    }

    /// Returns the pattern as a number, if it is one.
    pub fn number(&self) -> Option<u64> {
        std::str::from_utf8(&self.needle).ok()?.parse().ok()
    }
}

impl Whole {
    /// Creates the comparison.
    pub fn new(text: &str) -> Self {
        Self { text: text.to_owned(), has_wildcards: text.bytes().any(is_quote) }
    }

    /// Creates a comparison without wildcards.
    pub fn literal(text: &str) -> Self {
        Self { text: text.to_owned(), has_wildcards: false }
    }

    /// Returns whether a text is equal.
    pub fn is(&self, text: &str) -> bool {
        if !self.has_wildcards {
            return self.text.eq_ignore_ascii_case(text);
        }
        let mut rest = text.chars();
        let mut fits =
            |sign: char| rest.next().is_some_and(|c| sign.eq_ignore_ascii_case(&c) || ['\'', '"'].contains(&sign));
        self.text.chars().all(&mut fits) && rest.next().is_none()
    }

    /// Returns the order of `text` relative to this text.
    pub fn order(&self, text: &str) -> Ordering {
        let lower = |byte: u8| byte.to_ascii_lowercase();
        text.bytes().map(lower).cmp(self.text.bytes().map(lower))
    }
}

fn is_quote(byte: u8) -> bool {
    b"'\"".contains(&byte)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn finds(pattern: &str, text: &str) -> bool {
        Pattern::new(pattern).is_in(text)
    }

    #[test]
    fn wildcards_match_as_in_sql_like() {
        assert!(finds("w_b", "my-WXb"));
        assert!(finds("a%z", "xx a 123 z"));
        assert!(!finds("w_b", "wb"));
        assert!(finds("w'b", "w\"b") && finds("", "") && finds("%", ""));
        assert!(finds("a_b", "aéb"), "a wildcard matches a character, not a byte");
        assert!(!finds("a__b", "aéb"));
    }

    #[test]
    fn consecutive_wildcards_cost_no_more_than_one() {
        assert_eq!(Pattern::new(&"%".repeat(20_000)), Pattern::new("%"));
        assert_eq!(Pattern::new("a%%b%%%"), Pattern::new("a%b%"));
    }

    #[test]
    fn quotes_stand_for_one_character_of_a_whole_text() {
        let is = |whole: &str, text: &str| Whole::new(whole).is(text);
        assert!(is("Web-1", "web-1") && !is("web", "web-1") && !is("web-1", "web"));
        assert!(is("w'b", "WEB") && is("w\"b", "wéb") && !is("w'b", "wb") && !is("we'", "we"));
        assert!(!is("w%", "web") && !is("w_b", "web"), "other wildcards match themselves");
    }

    /// The same function without the optimization: it tries all positions.
    fn is_like_naively(hay: &[char], needle: &[char]) -> bool {
        match needle {
            [] => true,
            ['%', rest @ ..] => {
                let needed = rest.iter().filter(|sign| **sign != '%').count();
                (0..=hay.len().saturating_sub(needed)).any(|skip| is_like_naively(&hay[skip..], rest))
            }
            [sign, rest @ ..] => hay
                .split_first()
                .is_some_and(|(c, hay)| (*sign == '_' || sign.eq_ignore_ascii_case(c)) && is_like_naively(hay, rest)),
        }
    }

    proptest! {
        #[test]
        fn long_patterns_agree_with_a_backtracking_matcher(
            needle in "[a_]{0,2}_{56,64}[abé€%_]{0,6}_{0,70}[ab€]{0,2}",
            hay in "[aAbé€]{50,170}",
        ) {
            let anywhere: Vec<char> = std::iter::once('%').chain(needle.chars()).collect();
            prop_assert_eq!(finds(&needle, &hay), is_like_naively(&hay.chars().collect::<Vec<_>>(), &anywhere));
        }

        #[test]
        fn literal_patterns_have_no_wildcards(needle in "(a{62})?[aAé%_]{0,4}", hay in "a{0,99}[aAé%_]{0,12}") {
            let expected = hay.to_ascii_lowercase().contains(&needle.to_ascii_lowercase());
            prop_assert_eq!(Pattern::literal(&needle).is_in(&hay), expected);
        }

        #[test]
        fn patterns_agree_with_a_backtracking_matcher(needle in "[abAé%_]{0,6}", hay in "[abBé]{0,10}") {
            let anywhere: Vec<char> = std::iter::once('%').chain(needle.chars()).collect();
            let expected = is_like_naively(&hay.chars().collect::<Vec<_>>(), &anywhere);
            prop_assert_eq!(finds(&needle, &hay), expected);
        }

        #[test]
        fn a_number_is_searched_like_its_digits(needle in "[0-9a%_]{0,3}", small in 0..200_u64, large in any::<u64>()) {
            let pattern = Pattern::new(&needle);
            for number in [small, large] {
                prop_assert_eq!(pattern.is_in_number(number), pattern.is_in(&number.to_string()));
            }
        }

        #[test]
        fn the_order_of_texts_disregards_case(left in "[a-cA-C]{0,4}", right in "[a-cA-C]{0,4}") {
            let expected = left.to_lowercase().cmp(&right.to_lowercase());
            prop_assert_eq!(Whole::new(&right).order(&left), expected);
        }
    }
}
