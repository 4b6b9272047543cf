//! Syntax check for PCRE2 patterns.
//!
//! It finds the usual mistakes: brackets, quantifiers, escapes and ranges. It accepts a pattern that it cannot decide,
//! for example one with the option `x`. So agents may reject a pattern that passes, but not the reverse.

mod class;

use class::check_class;

/// Letters that have no meaning after a backslash. PCRE2 refuses them.
const UNKNOWN_ESCAPES: &[u8] = b"ijlmquyFIJLMOTUY";

/// Escapes for a position in the text, which no quantifier may follow.
const POSITION_ESCAPES: &[u8] = b"bzABGKZ";

/// Largest number in a quantifier.
const MAX_REPEAT: u32 = 65_535;

/// Checks a pattern.
///
/// # Errors
/// The correction, if PCRE2 refuses the pattern.
pub(crate) fn check(pattern: &str) -> Result<(), &'static str> {
    let mut checker = Checker { rest: pattern.as_bytes(), open: 0, groups: 0, reference: 0, repeat: Repeat::No };
    checker.check()
}

struct Checker<'a> {
    rest: &'a [u8],
    /// Groups that are not closed yet.
    open: usize,
    /// Groups that a reference can name.
    groups: u8,
    /// Highest group that a reference names.
    reference: u8,
    repeat: Repeat,
}

/// Whether a quantifier may follow.
#[derive(Clone, Copy, PartialEq)]
enum Repeat {
    No,
    Yes,
    /// After a quantifier, only `?` or `+` may follow. They make it lazy or possessive.
    Mode,
}

impl Checker<'_> {
    fn check(&mut self) -> Result<(), &'static str> {
        while let Some((&byte, rest)) = self.rest.split_first() {
            self.rest = rest;
            match byte {
                b'\\' => self.escape()?,
                b'[' => {
                    self.rest = check_class(rest)?;
                    self.repeat = Repeat::Yes;
                }
                b'(' => {
                    if !self.group()? {
                        return Ok(());
                    }
                }
                b')' => {
                    self.open = self.open.checked_sub(1).ok_or("remove the ')' without a '(', or write '\\)'")?;
                    self.repeat = Repeat::Yes;
                }
                b'|' | b'^' | b'$' => self.repeat = Repeat::No,
                b'+' | b'?' if self.repeat == Repeat::Mode => self.repeat = Repeat::No,
                b'*' | b'+' | b'?' => self.quantifier()?,
                b'{' => match repeat(rest)? {
                    Some(length) => {
                        self.rest = &rest[length..];
                        self.quantifier()?;
                    }
                    None => self.repeat = Repeat::Yes,
                },
                _ => self.repeat = Repeat::Yes,
            }
        }
        if self.open > 0 {
            return Err("add the missing ')'");
        }
        if self.reference > self.groups {
            Err("a reference such as '\\1' needs a group with this number")
        } else {
            Ok(())
        }
    }

    fn quantifier(&mut self) -> Result<(), &'static str> {
        if self.repeat != Repeat::Yes {
            return Err("'*', '+', '?' and '{n}' need a character in front: write '.*' for any text, or '\\*'");
        }
        self.repeat = Repeat::Mode;
        Ok(())
    }

    fn escape(&mut self) -> Result<(), &'static str> {
        let (&byte, rest) = self.rest.split_first().ok_or("write '\\\\' for a backslash at the end")?;
        self.rest = rest;
        match byte {
            b'Q' => {
                let end = find(rest, b"\\E").unwrap_or(rest.len());
                if end > 0 {
                    self.repeat = Repeat::Yes;
                }
                self.rest = rest.get(end + 2..).unwrap_or_default();
                return Ok(());
            }
            b'E' => return Ok(()),
            _ if UNKNOWN_ESCAPES.contains(&byte) => {
                return Err("a backslash is in front of a letter without meaning there");
            }
            b'1'..=b'9' if !rest.first().is_some_and(u8::is_ascii_digit) => {
                self.reference = self.reference.max(byte - b'0');
            }
            b'c' => self.rest = rest.get(1..).unwrap_or_default(),
            b'g' | b'k' | b'o' | b'p' | b'x' | b'N' | b'P' if rest.first() == Some(&b'{') => {
                let end = find(rest, b"}").ok_or("add the missing '}'")?;
                self.rest = &rest[end + 1..];
            }
            _ => {}
        }
        self.repeat = if POSITION_ESCAPES.contains(&byte) { Repeat::No } else { Repeat::Yes };
        Ok(())
    }

    /// Reads the start of a group. Returns `false` if the rest of the pattern cannot be checked.
    fn group(&mut self) -> Result<bool, &'static str> {
        self.open += 1;
        let repeat = std::mem::replace(&mut self.repeat, Repeat::No);
        match self.rest {
            // A verb such as `(*UTF)`. A file pattern such as `(*.log)` is an error of the quantifier.
            [b'*', next, ..] if next.is_ascii_alphabetic() || *next == b':' => return Ok(false),
            [b'?', rest @ ..] => match rest {
                [b'#', ..] => {
                    let end = find(rest, b")").ok_or("add the missing ')'")?;
                    self.rest = &rest[end + 1..];
                    (self.open, self.repeat) = (self.open - 1, repeat);
                }
                [b':' | b'=' | b'!' | b'>' | b'|', rest @ ..] | [b'<', b'=' | b'!', rest @ ..] => self.rest = rest,
                [b'<' | b'\'', ..] | [b'P', b'<', ..] => {
                    self.groups = self.groups.saturating_add(1);
                    let start = if rest[0] == b'P' { 2 } else { 1 };
                    let end = if rest[0] == b'\'' { b"'" } else { b">" };
                    let length = find(&rest[start..], end).ok_or("add the missing '>' after the name of the group")?;
                    self.rest = &rest[start + length + 1..];
                }
                _ => return self.options(rest),
            },
            _ => self.groups = self.groups.saturating_add(1),
        }
        Ok(true)
    }

    /// Reads options such as `(?i)` and `(?i:`.
    fn options(&mut self, rest: &[u8]) -> Result<bool, &'static str> {
        let length = rest.iter().position(|byte| !b"imsJU-^".contains(byte)).ok_or("add the missing ')'")?;
        match rest[length] {
            b')' => self.open -= 1,
            b':' => {}
            // Calls, conditions and the options `x` and `n`, which change how the rest is read.
            b'x' | b'n' | b'a' | b'P' | b'R' | b'C' | b'&' | b'(' | b'+' | b'0'..=b'9' => return Ok(false),
            _ => return Err("write '(?:' for a group, or '\\(' for a bracket"),
        }
        // Skip the `?`, the options and the byte after them.
        self.rest = self.rest.get(length + 2..).unwrap_or_default();
        Ok(true)
    }
}

/// Returns the length of a quantifier after its `{`. Other braces are plain characters.
fn repeat(rest: &[u8]) -> Result<Option<usize>, &'static str> {
    let Some(end) = rest.iter().take(16).position(|byte| *byte == b'}') else { return Ok(None) };
    let text = std::str::from_utf8(&rest[..end]).unwrap_or_default();
    let (least, most) = text.split_once(',').unwrap_or((text, text));
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number(least) || !(most.is_empty() || is_number(most)) {
        return Ok(None);
    }
    let number = |text: &str| text.parse::<u32>().ok().filter(|number| *number <= MAX_REPEAT);
    let least = number(least).ok_or("a number in '{}' is at most 65535")?;
    let most = if most.is_empty() { MAX_REPEAT } else { number(most).ok_or("a number in '{}' is at most 65535")? };
    if least > most { Err("in '{}', write the lower number first") } else { Ok(Some(end + 1)) }
}

fn find(bytes: &[u8], part: &[u8]) -> Option<usize> {
    bytes.windows(part.len()).position(|window| window == part)
}

#[cfg(test)]
mod tests {
    use super::check;

    /// Patterns with the result of PCRE2 10.42: one a line, `+` or `-`, a space, the pattern.
    const PATTERNS: &str = include_str!("pattern/patterns.txt");

    #[test]
    fn the_result_is_that_of_pcre2() {
        for line in PATTERNS.lines() {
            let (expected, pattern) = line.split_at(2);
            assert_eq!(check(pattern).is_ok(), expected == "+ ", "{pattern}: {:?}", check(pattern));
        }
    }
}
