//! Paths of rules, decoders and lists.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::base::levels;
use crate::security::FileKind;

/// Names that the cluster daemon of Wazuh never copies.
const SKIPPED_NAMES: [&str; 2] = ["ar.conf", "ossec.conf"];

/// Ends of names that it never copies, and that of compiled lists.
const SKIPPED_ENDS: [&str; 5] = ["~", ".tmp", ".lock", ".swp", ".cdb"];

/// Path of a file below the `etc` of a manager, for example `rules/local_rules.xml` or `lists/amazon/aws-sources`. It
/// cannot leave its folder.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RulesetPath {
    text: Arc<str>,
    kind: FileKind,
}
levels! { value RulesetPath }

/// Error for a text that is not a valid path in the ruleset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "not a path in the ruleset: at most 200 bytes that begin with rules/, decoders/ or lists/, without '\\' and control \
     characters; no name is empty, begins with '.', ends with ~ .tmp .lock .swp .cdb, or is ar.conf or ossec.conf"
)]
pub struct InvalidRulesetPath;

impl FileKind {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Decoders, Self::Lists, Self::Rules];

    /// Returns the folder of these files in the `etc` of a manager.
    pub const fn folder(self) -> &'static str {
        match self {
            Self::Decoders => "decoders",
            Self::Lists => "lists",
            Self::Rules => "rules",
        }
    }

    /// Returns the kind of the files in a folder.
    pub fn in_folder(folder: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.folder() == folder)
    }
}

impl RulesetPath {
    /// Longest path in bytes. A host appends to names for temporary files and copies.
    const LIMIT: usize = 200;

    /// Returns whether a file or folder with this name stays on its host: it is hidden, temporary or compiled.
    pub fn is_skipped(name: &str) -> bool {
        name.starts_with('.') || SKIPPED_NAMES.contains(&name) || SKIPPED_ENDS.iter().any(|end| name.ends_with(end))
    }

    /// Returns the kind of the file.
    pub fn kind(&self) -> FileKind {
        self.kind
    }

    /// Returns the last part, by which policies name the file.
    pub fn name(&self) -> &str {
        self.text.rsplit('/').next().unwrap_or_default()
    }

    /// Returns the path as text.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the subfolders that lead to the file.
    pub(crate) fn subfolders(&self) -> impl Iterator<Item = Self> {
        self.text.match_indices('/').skip(1).map(|(at, _)| Self { text: self.text[..at].into(), kind: self.kind })
    }
}

impl FromStr for RulesetPath {
    type Err = InvalidRulesetPath;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (folder, below) = text.split_once('/').ok_or(InvalidRulesetPath)?;
        let kind = FileKind::in_folder(folder).ok_or(InvalidRulesetPath)?;
        let is_valid = text.len() <= Self::LIMIT
            && !text.contains(|c: char| c.is_control() || c == '\\')
            && below.split('/').all(|name| !name.is_empty() && !Self::is_skipped(name));
        if is_valid { Ok(Self { text: text.into(), kind }) } else { Err(InvalidRulesetPath) }
    }
}

impl fmt::Display for RulesetPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for RulesetPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.text)
    }
}

impl<C> Encode<C> for RulesetPath {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        e.str(&self.text)?.ok()
    }
}

impl<'b, C> Decode<'b, C> for RulesetPath {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        let position = d.position();
        d.str()?.parse().map_err(|error| decode::Error::custom(error).at(position))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_stays_in_one_of_the_three_folders() {
        for good in ["rules/local_rules.xml", "lists/amazon/aws-sources", "decoders/B\u{fc}ro 2 (old).xml"] {
            assert!(good.parse::<RulesetPath>().is_ok(), "{good}");
        }
        let long = format!("rules/{}", "x".repeat(195));
        let outside = ["", "rules", "rules/", "/rules/a", "shared/a", "rules/../a", "rules//a", "rules/a\\b", &long];
        let skipped = ["lists/a.cdb", "lists/a.tmp", "rules/a~", "rules/.git/a", "rules/ossec.conf", "rules/a\n"];
        for bad in outside.into_iter().chain(skipped) {
            assert_eq!(bad.parse::<RulesetPath>(), Err(InvalidRulesetPath), "{bad:?}");
            assert!(minicbor::decode::<RulesetPath>(&minicbor::to_vec(bad).unwrap()).is_err(), "{bad:?}");
        }
    }
}
