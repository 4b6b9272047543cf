//! The labels that an agent reports.

use std::fmt;

use minicbor::{Decode, Decoder, Encode, decode};
use smol_str::SmolStr;

use crate::base::{FeatureLevel, ShortText, levels};

/// Last line if labels were left out. It has the form of a system label, which earlier versions neither show nor match.
const INCOMPLETE: &str = "#\"_incomplete\":yes";

/// Labels of one agent, one per line.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct LabelLines(SmolStr);
levels! { value LabelLines, V0_8 if |labels| labels.0.len() > ShortText::LIMIT }

impl LabelLines {
    /// Largest length, in bytes. Wazuh's remoted stores less: it cuts its whole request to wazuh-db at this length.
    pub const LIMIT: usize = 2_048;

    /// Returns the whole lines of `all` that fit into the log of a cluster at this level.
    pub fn fitting(all: &str, level: FeatureLevel) -> Self {
        let limit = if level >= FeatureLevel::V0_8 { Self::LIMIT } else { ShortText::LIMIT };
        if all.len() <= limit {
            return Self(all.into());
        }
        let mut kept = String::new();
        for line in all.split('\n') {
            if kept.len() + line.len() + 1 + INCOMPLETE.len() <= limit {
                kept.extend([line, "\n"]);
            }
        }
        Self((kept + INCOMPLETE).into())
    }

    /// Returns the lines that the agent reported.
    pub fn as_str(&self) -> &str {
        self.0.strip_suffix(INCOMPLETE).map_or(&self.0, |kept| kept.trim_end_matches('\n'))
    }

    /// Returns whether the agent reported more labels than these.
    pub fn is_incomplete(&self) -> bool {
        self.0.ends_with(INCOMPLETE)
    }
}

impl From<&str> for LabelLines {
    fn from(all: &str) -> Self {
        Self::fitting(all, FeatureLevel::NEWEST)
    }
}

impl fmt::Debug for LabelLines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<C> Encode<C> for LabelLines {
    fn encode<W: minicbor::encode::Write>(
        &self,
        e: &mut minicbor::Encoder<W>,
        _: &mut C,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        e.str(&self.0)?.ok()
    }
}

impl<'b, C> Decode<'b, C> for LabelLines {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        let (position, text) = (d.position(), d.str()?);
        let too_long = || decode::Error::message("the labels are too long").at(position);
        (text.len() <= Self::LIMIT).then(|| Self(text.into())).ok_or_else(too_long)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Leveled as _;

    #[test]
    fn labels_are_whole_and_fit_the_level() {
        let all = format!("\"a\":1\n\"long\":{}\n\"b\":2", "x".repeat(ShortText::LIMIT));
        let [old, new] = [FeatureLevel::V0_7, FeatureLevel::V0_8].map(|level| LabelLines::fitting(&all, level));
        assert_eq!((old.as_str(), old.is_incomplete()), ("\"a\":1\n\"b\":2", true));
        assert_eq!((new.as_str(), new.is_incomplete()), (&all[..], false));
        assert_eq!([old, new].map(|it| it.level(FeatureLevel::FIRST)), [FeatureLevel::FIRST, FeatureLevel::V0_8]);
    }

    #[test]
    fn labels_of_any_length_can_be_decoded() {
        for count in 340..345 {
            let labels = LabelLines::from(&"\"a\":1\n".repeat(count)[..]);
            assert_eq!(labels.is_incomplete(), count * 6 > LabelLines::LIMIT);
            assert_eq!(minicbor::decode::<LabelLines>(&minicbor::to_vec(&labels).unwrap()).unwrap(), labels);
        }
        let too_long = minicbor::to_vec("x".repeat(LabelLines::LIMIT + 1)).unwrap();
        assert!(minicbor::decode::<LabelLines>(&too_long).is_err());
    }
}
