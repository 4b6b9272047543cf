//! The output of `uname`, split into the host name and the rest, which many agents have in common.

use std::cmp::Ordering;
use std::fmt;

use crate::base::ShortText;

/// Separator of the parts in `Linux |web-01 |6.1.0 |#1 SMP |x86_64`. The second part is the host name.
const SEPARATOR: &str = " |";

/// The output of `uname` without the host name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct UnameTemplate {
    pub(super) text: ShortText,
    /// Position of the host name in `text`, in bytes.
    host_at: usize,
}

impl UnameTemplate {
    /// Splits any text into a template and a host name. The host name is empty if the text has none, as on Windows.
    pub(super) fn split(uname: &ShortText) -> (Self, ShortText) {
        let [before, host, after] = split_at_host(uname.as_str());
        let host_at = before.len();
        (Self { text: ShortText::truncated(&[before, after].concat()), host_at }, ShortText::truncated(host))
    }
}

/// Returns the text before the host name, the host name, and the text after it.
pub(super) fn split_at_host(uname: &str) -> [&str; 3] {
    // `str::find` takes longer to prepare its search than this takes for a short text.
    let find = |text: &str| text.as_bytes().windows(SEPARATOR.len()).position(|pair| pair == SEPARATOR.as_bytes());
    let (before, rest) = uname.split_at(find(uname).map_or(uname.len(), |at| at + SEPARATOR.len()));
    let (host, after) = rest.split_at(find(rest).unwrap_or(rest.len()));
    [before, host, after]
}

/// The output of `uname`, borrowed from the state. It is compared and displayed like its text.
#[derive(Clone, Copy)]
pub struct Uname<'a> {
    pub(super) template: Option<&'a UnameTemplate>,
    /// The text that is not in the template.
    pub(super) own: &'a ShortText,
}

impl<'a> Uname<'a> {
    /// Returns the text in three parts. Agents share the first and the last part, at the same address in memory.
    pub fn parts(self) -> [&'a str; 3] {
        let around = self.template.map(|template| template.text.as_str().split_at(template.host_at));
        let (before, after) = around.unwrap_or_default();
        [before, self.own.as_str(), after]
    }

    /// Returns the bytes of the text.
    pub fn bytes(self) -> impl Iterator<Item = u8> + use<'a> {
        self.parts().into_iter().flat_map(str::bytes)
    }

    /// Returns a copy of the text.
    pub fn to_text(self) -> String {
        self.parts().concat()
    }

    /// Returns whether the text is empty.
    pub fn is_empty(self) -> bool {
        self.parts().iter().all(|part| part.is_empty())
    }
}

impl<'a> From<&'a ShortText> for Uname<'a> {
    fn from(text: &'a ShortText) -> Self {
        Self { template: None, own: text }
    }
}

impl Ord for Uname<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        if self.template == other.template && self.own == other.own {
            return Ordering::Equal;
        }
        self.bytes().cmp(other.bytes())
    }
}

impl PartialOrd for Uname<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Uname<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Uname<'_> {}

impl fmt::Display for Uname<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parts().into_iter().try_for_each(|part| f.write_str(part))
    }
}

impl fmt::Debug for Uname<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.to_text())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn hosts_with_one_kernel_have_one_template() {
        let split = |host| UnameTemplate::split(&ShortText::truncated(&format!("Linux |{host} |6.1 |#1 SMP |x86_64")));
        assert_eq!(split("web-01").0, split("db").0);
        assert_eq!(split("web-01").1.as_str(), "web-01");
        assert_eq!(UnameTemplate::split(&ShortText::truncated("Microsoft Windows 11 Pro")).1.as_str(), "");
    }

    proptest! {
        #[test]
        fn split_uname_behaves_like_its_text(one in "( \\||[ |aä]){0,6}", other in "( \\||[ |aä]){0,6}") {
            let texts = [&one, &other].map(|text| ShortText::truncated(text));
            let split = texts.each_ref().map(UnameTemplate::split);
            let [left, right] = split.each_ref().map(|(template, own)| Uname { template: Some(template), own });
            prop_assert_eq!(&left.to_string(), &one);
            prop_assert_eq!(left.is_empty(), one.is_empty());
            prop_assert_eq!(left, Uname::from(&texts[0]));
            prop_assert_eq!(left.cmp(&right), one.cmp(&other));
            prop_assert_eq!(left.cmp(&Uname::from(&texts[1])), one.cmp(&other));
        }
    }
}
