//! The filters of the blocks of an `agent.conf`, and which of them a change touches.
//!
//! `apply` depends on these results, so a change of them needs a feature level. The full parser is in `muster-wazuh`.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::base::Lookup;

const START: &[u8] = b"<agent_config";
const END: &[u8] = b"</agent_config>";

/// The attributes of an `<agent_config>` block. An agent uses the block if it matches all of them, so the default is for
/// all agents.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub(crate) struct BlockFilter {
    /// Pattern for the agent's name.
    #[n(0)]
    pub(crate) name: Option<String>,
    /// Pattern for the line about its system.
    #[n(1)]
    pub(crate) os: Option<String>,
    /// Pattern for its `<config-profile>`.
    #[n(2)]
    pub(crate) profile: Option<String>,
}

impl BlockFilter {
    /// Returns the filters whose settings differ between two files, each once. Comments do not count.
    pub(crate) fn changed(old: &[u8], new: &[u8]) -> Vec<Self> {
        let files = [old, new].map(blocks);
        // Numbers are much faster to sort than long patterns.
        let mut numbers = Lookup::with_capacity_and_hasher(files[0].len() + files[1].len(), Default::default());
        let mut all = Vec::new();
        for (side, blocks) in files.iter().enumerate() {
            for (position, (filter, body)) in blocks.iter().enumerate() {
                all.push((*numbers.entry(filter).or_insert(all.len()), side, position, body));
            }
        }
        all.sort_by_key(|(number, ..)| *number); // stable, so the blocks of a filter stay in their order

        let (mut filters, mut unchanged) = (Vec::new(), Vec::new());
        for blocks in all.chunk_by(|a, b| a.0 == b.0) {
            let (old, new) = blocks.split_at(blocks.partition_point(|(_, side, ..)| *side == 0));
            let differs = !old.iter().map(|(.., body)| body).eq(new.iter().map(|(.., body)| body));
            if !differs {
                unchanged.extend(old.iter().zip(new).map(|((_, _, from, _), (_, _, to, _))| (*from, *to)));
            }
            let (_, side, position, _) = blocks[0];
            filters.push((&files[side][position].0, differs));
        }
        unchanged.sort_unstable();
        let is_reordered = !unchanged.is_sorted_by_key(|(_, to)| *to); // later blocks win
        filters.into_iter().filter(|(_, differs)| is_reordered || *differs).map(|(filter, _)| filter.clone()).collect()
    }

    /// Returns the name and the pattern of each attribute that is set.
    pub(crate) fn patterns(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let attributes = [("name", &self.name), ("os", &self.os), ("profile", &self.profile)];
        attributes.into_iter().filter_map(|(name, pattern)| Some((name, pattern.as_deref()?)))
    }

    /// Returns the number of bytes of the patterns.
    pub(crate) fn bytes(&self) -> usize {
        self.patterns().map(|(_, pattern)| pattern.len()).sum()
    }

    /// Reads the text of a start tag after its name.
    fn parse(attributes: &str) -> Self {
        let (mut filter, mut rest) = (Self::default(), attributes);
        while let Some((name, behind)) = rest.split_once('=')
            && let Some(quote) = behind.trim_ascii_start().chars().next()
            && let Some((value, behind)) = behind.trim_ascii_start()[quote.len_utf8()..].split_once(quote)
        {
            match name.trim_ascii() {
                "name" => filter.name = Some(value.to_owned()),
                "os" => filter.os = Some(value.to_owned()),
                "profile" => filter.profile = Some(value.to_owned()),
                name if name.eq_ignore_ascii_case("var") => break, // agents see no attribute after it
                _ => {}
            }
            rest = behind;
        }
        filter
    }
}

impl fmt::Display for BlockFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let attributes: Vec<_> = self.patterns().map(|(name, pattern)| format!("{name}=\"{pattern}\"")).collect();
        f.write_str(&attributes.join(" "))
    }
}

/// Returns the blocks that have settings, in the order of the file. Text outside of blocks counts as one for all agents.
fn blocks(file: &[u8]) -> Vec<(BlockFilter, Vec<u8>)> {
    let (mut blocks, mut open, mut text, mut rest) = (Vec::new(), None, Vec::new(), file);
    let mut end_block = |filter: Option<BlockFilter>, text: &mut Vec<u8>| {
        if !text.trim_ascii().is_empty() {
            blocks.push((filter.unwrap_or_default(), text.trim_ascii().to_vec()));
        }
        text.clear();
    };
    while let Some(first) = rest.first() {
        let length = if *first != b'<' {
            // A backslash makes the next byte text.
            let plain = || rest.iter().position(|byte| matches!(byte, b'<' | b'\\')).unwrap_or(rest.len());
            let length = if *first == b'\\' { rest.len().min(2) } else { plain() };
            text.extend_from_slice(&rest[..length]);
            length
        } else if rest.starts_with(b"<!") {
            let is_end = |end: &usize| rest[2..*end].ends_with(b"-->") || rest[2..*end].ends_with(b"!>");
            (2..=rest.len()).find(is_end).unwrap_or(rest.len())
        } else if open.is_some() && rest.starts_with(END) {
            end_block(open.take(), &mut text);
            END.len()
        } else if open.is_none() && rest.starts_with(START) {
            end_block(None, &mut text);
            let tag = rest.split(|byte| *byte == b'>').next().unwrap_or(rest);
            open = (!tag.ends_with(b"/")).then(|| BlockFilter::parse(&String::from_utf8_lossy(&tag[START.len()..])));
            rest.len().min(tag.len() + 1)
        } else {
            text.push(b'<');
            1
        };
        rest = &rest[length..];
    }
    end_block(open, &mut text);
    blocks
}

/// Matches a text with a pattern of agents ("sregex"): `^` and `$` for the ends, `|` between parts, `!` in front to
/// negate. The case of ASCII letters has no effect.
pub fn matches_pattern(pattern: &str, text: &str) -> bool {
    let (pattern, text) = (pattern.to_ascii_lowercase(), text.to_ascii_lowercase());
    let (parts, negated) = pattern.strip_prefix('!').map_or((pattern.as_str(), false), |parts| (parts, true));
    let found = parts.split('|').any(|part| {
        let (part, start) = part.strip_prefix('^').map_or((part, false), |part| (part, true));
        let (part, end) = part.strip_suffix('$').map_or((part, false), |part| (part, true));
        match (start, end) {
            (true, true) => text == part,
            (true, false) => text.starts_with(part),
            (false, true) => text.ends_with(part),
            (false, false) => text.contains(part),
        }
    });
    found != negated
}

/// Returns the largest work of [`matches_pattern`]. Each part of the pattern may be searched in the whole text.
pub(crate) fn pattern_cost(pattern: &str, text: &str) -> usize {
    let parts = 1 + pattern.bytes().filter(|byte| *byte == b'|').count();
    100 + 2 * pattern.len() + text.len() + parts * (40 + 2 * text.len())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::group::EMPTY_AGENT_CONF;

    const ALL: &str = "<agent_config><a/></agent_config>";
    const WINDOWS: &str = r#"<agent_config os="Windows"><b/></agent_config>"#;

    fn changed(old: &str, new: &str) -> Vec<String> {
        BTreeSet::from_iter(BlockFilter::changed(old.as_bytes(), new.as_bytes()))
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn only_filters_with_other_settings_have_changed() {
        let both = format!("{ALL}\n{WINDOWS}");
        for (old, new) in [(EMPTY_AGENT_CONF, WINDOWS), (&both, ALL), (&both, &both.replace("<b/>", "<c/>"))] {
            assert_eq!(changed(old, new), [r#"os="Windows""#], "{new}");
        }
        assert_eq!(changed(&both, &format!("<!-- {ALL} -->{both}<agent_config name='db'/>")), [""; 0]);
        assert_eq!(changed(&both, &format!("{WINDOWS}{ALL}")), ["", r#"os="Windows""#], "the order matters");
    }

    #[test]
    fn attributes_are_read_as_agents_read_them() {
        for (attributes, filter) in [
            ("profile= 'a=\"b\"'\n name=\"^db/\" overwrite=\"yes\"", r#"name="^db/" profile="a="b"""#),
            (r#"os="Linux" VAR="x" name="db""#, r#"os="Linux""#),
            (r#"OS="Linux""#, ""),
        ] {
            assert_eq!(changed("", &format!("<agent_config {attributes}><a/></agent_config>")), [filter]);
        }
    }

    #[test]
    fn end_tag_in_a_comment_or_after_a_backslash_ends_no_block() {
        for hidden in ["<!-- </agent_config> -->", "<! </agent_config> !>", r"\</agent_config>"] {
            let file = WINDOWS.replace("<b/>", &format!("{hidden}<b/>"));
            assert_eq!(changed(&file, &file.replace("<b/>", "<c/>")), [r#"os="Windows""#], "{hidden}");
        }
    }

    #[test]
    fn filter_patterns_match_substrings() {
        for (pattern, expected) in [
            ("web", true),
            ("^WEB", true),
            ("01$", true),
            ("^web-01$", true),
            ("^web$", false),
            ("db|web", true),
            ("!db|web", false),
            ("!db", true),
            ("", true),
            ("db|", true),
            ("web*", false),
            ("w.b", false),
        ] {
            assert_eq!(matches_pattern(pattern, "web-01"), expected, "{pattern}");
        }
    }

    /// Compares the files filter by filter, as version 0.5.0 does. Its entries must keep their results.
    fn changed_by_definition(old: &[u8], new: &[u8]) -> BTreeSet<BlockFilter> {
        let files = [old, new].map(blocks);
        let bodies = |side: usize, filter| files[side].iter().filter(move |(other, _)| other == filter);
        let differs = |filter| !bodies(0, filter).eq(bodies(1, filter));
        let others = |side: usize| files[side].iter().map(|(filter, _)| filter).filter(|filter| !differs(*filter));
        let is_reordered = !others(0).eq(others(1));
        let filters = files.iter().flatten().map(|(filter, _)| filter);
        filters.filter(|filter| is_reordered || differs(*filter)).cloned().collect()
    }

    proptest! {
        #[test]
        fn changed_filters_follow_their_definition(
            old in "(<agent_config( os='[ab]')?>[xy]</agent_config>){0,4}",
            new in "(<agent_config( os='[ab]')?>[xy]</agent_config>){0,4}",
        ) {
            for (old, new) in [(old.clone(), new.clone()), ([&*old, &new].concat(), [&*new, &old].concat())] {
                let (old, new) = (old.as_bytes(), new.as_bytes());
                let mut changed = BlockFilter::changed(old, new);
                changed.sort();
                prop_assert_eq!(changed, Vec::from_iter(changed_by_definition(old, new)));
            }
        }

        #[test]
        fn broken_file_does_not_differ_from_itself(file in r#"(<agent_config|</agent_config>| os=|[<>!/"'\\ä]|-->){0,16}"#) {
            prop_assert!(changed(&file, &file).is_empty());
        }
    }
}
