//! Paths of group files.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::base::levels;

/// Path of a file in the directory of its group, for example `agent.conf` or `rules/local.txt`.
///
/// Agents unpack the files below `etc/shared`, on Unix and Windows, with the permissions of their daemon. Therefore a
/// path cannot leave that directory, name a hidden file, or have a name that muster generates. It may contain all
/// characters that Windows allows in names, except invisible ones. Paths are compared part by part, in the order of a
/// directory tree: `a/x` is before `a.txt`.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct FilePath(Arc<str>);
levels! { value FilePath, LIMITS_AND_AUDIT if |path| !path.is_plain() }

/// Reason why a text is not a valid path of a group file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPath {
    /// The path is too long.
    #[error("not a path of a file: it has more than {} bytes", FilePath::LIMIT)]
    TooLong,
    /// The character can end a line of a bundle, or hide what the name is.
    #[error("not a path of a file: it contains the control character or invisible character U+{:04X}", u32::from(*.0))]
    Invisible(char),
    /// Windows does not accept the character, or reads it as a separator.
    #[error("not a path of a file: it contains '{0}', which Windows does not allow in names")]
    Reserved(char),
    /// A part is empty, hidden, or means another file.
    #[error("not a path of a file: a name in it is empty, begins with '.', or ends with '.' or a blank")]
    Part,
    /// The path names a generated file.
    #[error("not a path of a file: muster creates ar.conf and the files whose names begin with merged.mg")]
    Generated,
}

impl FilePath {
    const LIMIT: usize = 255;

    /// Returns the path of the agents' configuration.
    pub fn agent_conf() -> Self {
        Self("agent.conf".into())
    }

    /// Returns whether this is the agents' configuration.
    pub fn is_agent_conf(&self) -> bool {
        &*self.0 == "agent.conf"
    }

    /// Returns whether the path has only `A-Z a-z 0-9 - _ . + @ = , ~ /`. Other paths need
    /// [`LIMITS_AND_AUDIT`](crate::FeatureLevel::LIMITS_AND_AUDIT).
    pub fn is_plain(&self) -> bool {
        self.0.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.+@=,~/".contains(&byte))
    }

    /// Returns the path as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether the path is inside this directory.
    pub(crate) fn is_below(&self, directory: &Self) -> bool {
        self.0.strip_prefix(&*directory.0).is_some_and(|rest| rest.starts_with('/'))
    }

    /// Returns whether one of the paths is a directory of the other one on any agent.
    pub(crate) fn conflicts_with(&self, other: &Self) -> bool {
        other.is_below_in_any_case(self) || self.is_below_in_any_case(other)
    }

    /// Returns whether the path is inside this directory on an agent whose file system ignores case.
    pub(crate) fn is_below_in_any_case(&self, directory: &Self) -> bool {
        let (path, directory) = (self.0.as_bytes(), directory.0.as_bytes());
        // checks one byte first, because an import compares each file with all others of its group
        path.get(directory.len()) == Some(&b'/')
            && path.iter().zip(directory).all(|(one, other)| one.eq_ignore_ascii_case(other))
    }
}

impl FromStr for FilePath {
    type Err = InvalidPath;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.len() > Self::LIMIT {
            return Err(InvalidPath::TooLong);
        }
        if let Some(c) = text.chars().find(|c| is_invisible(*c)) {
            return Err(InvalidPath::Invisible(c));
        }
        if let Some(c) = text.chars().find(|c| r#"\:*?"<>|"#.contains(*c)) {
            return Err(InvalidPath::Reserved(c));
        }
        // Windows ignores case, and dots and blanks at the end of a name.
        if text.split('/').any(|part| part.is_empty() || part.starts_with('.') || part.ends_with(['.', ' '])) {
            return Err(InvalidPath::Part);
        }
        let is_bundle = |part: &str| part.get(..9).is_some_and(|start| start.eq_ignore_ascii_case("merged.mg"));
        let is_ar_conf = text.split('/').next().is_some_and(|first| first.eq_ignore_ascii_case("ar.conf"));
        if is_ar_conf || text.split('/').any(is_bundle) {
            return Err(InvalidPath::Generated);
        }
        Ok(Self(text.into()))
    }
}

/// Returns whether a character is a control character, separates lines, sets the direction of text, or has no width.
/// The list is fixed, because all nodes must decode the same paths, whatever version of Unicode they know.
fn is_invisible(c: char) -> bool {
    matches!(
        c,
        '\0'..='\u{1f}'
            | '\u{7f}'..='\u{9f}'
            | '\u{61c}'
            | '\u{200b}'..='\u{200f}'
            | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}'
            | '\u{feff}'
    )
}

impl Ord for FilePath {
    fn cmp(&self, other: &Self) -> Ordering {
        // The order of the lists of parts: the first difference decides, and `/` comes before all other bytes.
        let (one, other) = (self.0.as_bytes(), other.0.as_bytes());
        let chunks = one.as_chunks::<16>().0.iter().zip(other.as_chunks::<16>().0);
        let same = 16 * chunks.take_while(|(one, other)| one == other).count();
        let rank = |byte: &u8| (*byte != b'/').then_some(*byte);
        one[same..].iter().map(rank).cmp(other[same..].iter().map(rank))
    }
}

impl PartialOrd for FilePath {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for FilePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for FilePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl<C> Encode<C> for FilePath {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        e.str(&self.0)?.ok()
    }
}

impl<'b, C> Decode<'b, C> for FilePath {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        let position = d.position();
        d.str()?.parse().map_err(|error| decode::Error::custom(error).at(position))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(text: &str) -> FilePath {
        text.parse().expect("a path")
    }

    #[test]
    fn path_cannot_escape_the_directory_or_be_hidden() {
        for good in ["agent.conf", "rules/local.txt", "a/b/c", "cis_win2012r2_domainL1_rcl.txt", &"x".repeat(255)] {
            assert!(good.parse::<FilePath>().is_ok(), "{good:?}");
        }
        for bad in [
            "",
            "/",
            "/etc/passwd",
            "a/",
            "a//b",
            ".",
            "..",
            "../a",
            "a/../b",
            "a/./b",
            ".hidden",
            "a/.b",
            "a\\b",
            "c:a",
            "agent.conf.",
            "a./b",
            "agent.conf ",
            "a /b",
            " ",
            "a\nb",
            "a\rb",
            "a\0b",
            "a\u{1a}b",
            "a\u{85}b",
            "a\u{2028}b",
            "a\u{202e}txt.exe",
            "ar\u{200c}.conf",
            "a*",
            "a?",
            "a|b",
            &"\u{e4}".repeat(128),
            &"x".repeat(256),
        ] {
            assert!(bad.parse::<FilePath>().is_err(), "{bad:?}");
        }
    }

    #[test]
    fn names_may_have_spaces_brackets_and_accents() {
        for text in ["Sysmon Config.xml", "baseline (1).yml", "política.yml", "own rules/[a] 100% #1; R&D's", "規則"]
        {
            assert_eq!((path(text).as_str(), path(text).is_plain()), (text, false));
        }
        assert!(path("rules/a-b_c+d@e=f,g~1.txt").is_plain());
    }

    #[test]
    fn a_refusal_names_the_character() {
        let reason = |text: &str| text.parse::<FilePath>().expect_err("an invalid path").to_string();
        assert!(reason("a:b").contains("':', which Windows does not allow"), "{}", reason("a:b"));
        assert!(reason("a\nb").ends_with("U+000A"), "{}", reason("a\nb"));
    }

    #[test]
    fn generated_file_names_are_reserved() {
        for made in
            ["merged.mg", "merged.mg.tmp", "Merged.MG", "a/merged.mg", "ar.conf", "AR.conf", "ar.conf.", "ar.conf/a"]
        {
            assert!(made.parse::<FilePath>().is_err(), "{made}");
        }
        assert!("a/ar.conf".parse::<FilePath>().is_ok());
    }

    #[test]
    fn paths_sort_in_directory_walk_order() {
        let mut paths = ["b", "a.txt", "a/z", "a-b", "a/b/c", "a/b.txt"].map(path);
        paths.sort();
        let text: Vec<_> = paths.iter().map(FilePath::as_str).collect();
        assert_eq!(text, ["a/b/c", "a/b.txt", "a/z", "a-b", "a.txt", "b"]);
    }

    #[test]
    fn order_is_that_of_the_parts() {
        let ends = ["a", "a/b", "a/b/c", "a b", "a-b", "a.b", "a0", "ab", "aé", "b"];
        let texts: Vec<_> = [0, 14, 15, 16, 33].iter().flat_map(|at| ends.map(|end| "a".repeat(*at) + end)).collect();
        for one in &texts {
            for other in &texts {
                assert_eq!(path(one).cmp(&path(other)), one.split('/').cmp(other.split('/')), "{one} {other}");
            }
        }
        assert!(
            path("a/b").is_below(&path("a")) && !path("ab").is_below(&path("a")) && !path("a").is_below(&path("a"))
        );
    }

    #[test]
    fn decoding_refuses_what_parsing_refuses() {
        let bytes = minicbor::to_vec("../a").expect("encoding into memory cannot fail");
        assert!(minicbor::decode::<FilePath>(&bytes).is_err());
    }
}
