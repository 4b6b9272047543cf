//! Character classes of PCRE2 patterns.

use super::{UNKNOWN_ESCAPES, find};

/// Escapes that are allowed only outside of classes.
const OUTSIDE_ONLY: &[u8] = b"kzABCGKNRXZ";

const POSIX: [&[u8]; 14] = [
    b"alpha", b"lower", b"upper", b"alnum", b"ascii", b"blank", b"cntrl", b"digit", b"graph", b"print", b"punct",
    b"space", b"word", b"xdigit",
];

/// One item of a class.
#[derive(Clone, Copy, PartialEq)]
enum Item {
    /// One character. The value is unknown for numeric escapes.
    Character(Option<u8>),
    /// Several characters, for example `\d`.
    Set,
}

/// Checks a class. Takes the text after its `[` and returns the text after its `]`.
///
/// # Errors
/// The correction, if PCRE2 refuses the class.
pub(super) fn check_class(rest: &[u8]) -> Result<&[u8], &'static str> {
    if posix_name(rest).is_some() {
        return Err("write a second pair of brackets, for example '[[:alpha:]]'");
    }
    let mut rest = rest.strip_prefix(b"^").unwrap_or(rest);
    // The item in front, if it can begin a range.
    let mut start = None;
    let mut is_first = true;
    loop {
        let (item, after) = match *rest {
            [] => return Err("add the missing ']', or write '\\['"),
            [b']', ref after @ ..] if !is_first => return Ok(after),
            [b'\\', b'Q', ref after @ ..] => {
                let end = find(after, b"\\E").ok_or("add the missing ']'")?;
                (rest, start, is_first) = (&after[end + 2..], None, is_first && end == 0);
                continue;
            }
            [b'\\', b'E', ref after @ ..] => {
                rest = after;
                continue;
            }
            [b'-', next, ..] if start.is_some() && next != b']' => {
                let (end, after) = item(&rest[1..])?;
                match (start, end) {
                    (Some(Item::Character(Some(least))), Item::Character(Some(most))) if least > most => {
                        return Err("in a range such as '[a-z]', write the lower character first");
                    }
                    (Some(Item::Set), _) | (_, Item::Set) => return Err("in '[]', write '-' at the end or '\\-'"),
                    _ => {}
                }
                (rest, start) = (after, None);
                continue;
            }
            _ => item(rest)?,
        };
        (rest, start, is_first) = (after, Some(item), false);
    }
}

/// Reads one item of a class, which is not empty.
fn item(rest: &[u8]) -> Result<(Item, &[u8]), &'static str> {
    match *rest {
        [b'\\', byte, ref after @ ..] => {
            if UNKNOWN_ESCAPES.contains(&byte) || OUTSIDE_ONLY.contains(&byte) {
                return Err("a backslash in '[]' is in front of a letter without meaning there");
            }
            Ok(match byte {
                b'd' | b'D' | b's' | b'S' | b'w' | b'W' | b'h' | b'H' | b'v' | b'V' => (Item::Set, after),
                b'c' => (Item::Character(None), after.get(1..).unwrap_or_default()),
                b'p' | b'P' | b'x' | b'o' if after.first() == Some(&b'{') => {
                    let end = find(after, b"}").ok_or("add the missing '}'")?;
                    let item = if byte.eq_ignore_ascii_case(&b'p') { Item::Set } else { Item::Character(None) };
                    (item, &after[end + 1..])
                }
                b'x' => (Item::Character(None), skip(after, 2, u8::is_ascii_hexdigit)),
                b'0'..=b'9' => (Item::Character(None), skip(after, 2, u8::is_ascii_digit)),
                _ if byte.is_ascii_alphabetic() => (Item::Character(None), after),
                _ => (Item::Character(Some(byte)), after),
            })
        }
        [b'[', ref after @ ..] => match posix_name(after) {
            Some((name, after)) if POSIX.contains(&name.strip_prefix(b"^").unwrap_or(name)) => Ok((Item::Set, after)),
            Some(_) => Err("a name such as '[:alpha:]' is unknown"),
            None => Ok((Item::Character(Some(b'[')), after)),
        },
        [byte, ref after @ ..] => Ok((Item::Character(byte.is_ascii().then_some(byte)), after)),
        [] => Err("add the missing ']'"),
    }
}

/// Returns the rest after at most this number of digits.
fn skip(rest: &[u8], most: usize, is_digit: fn(&u8) -> bool) -> &[u8] {
    &rest[rest.iter().take(most).take_while(|byte| is_digit(byte)).count()..]
}

/// Reads a name such as `:alpha:]`. Returns it and the text after it.
fn posix_name(rest: &[u8]) -> Option<(&[u8], &[u8])> {
    let name = rest.strip_prefix(b":")?;
    let length = name.iter().position(|byte| !byte.is_ascii_alphabetic() && *byte != b'^')?;
    Some((&name[..length], name[length..].strip_prefix(b":]")?))
}
