//! Labels that agents report (`docs/internals/wazuh-api.md`, section 3.1).

pub(crate) mod counts;

use std::cmp::Ordering;
use std::collections::BTreeMap;

use muster_control::Agent;

/// The visible labels of an agent, at least one.
///
/// The state has a line `"key":value` for each label. Hidden labels start with `!`, and system labels with `#`. These
/// lines have no effect here, also not on comparisons, so no request can infer them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Labels<'a>(&'a str);

impl<'a> Labels<'a> {
    /// Returns the labels of an agent, if it has a visible one.
    pub(crate) fn of(agent: &'a Agent) -> Option<Self> {
        Self::parse(agent.info.labels.as_ref()?.as_str())
    }

    fn parse(lines: &'a str) -> Option<Self> {
        Some(Self(lines)).filter(|labels| labels.pairs().next().is_some())
    }

    /// Returns the keys with their values, in the order of the report.
    fn pairs(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let pairs = self.0.split('\n').filter_map(|line| line.strip_prefix('"')?.split_once("\":"));
        pairs.filter(|(key, _)| !key.is_empty())
    }

    /// Returns the values by key.
    pub(crate) fn to_map(self) -> BTreeMap<&'a str, &'a str> {
        self.pairs().collect()
    }

    /// Returns whether `holds` accepts the text `key` or `key=value` of a label.
    pub(crate) fn any(self, mut holds: impl FnMut(&str) -> bool) -> bool {
        let mut text = String::new();
        self.pairs().any(|(key, value)| {
            text.clear();
            text.extend([key, "=", value]);
            holds(key) || holds(&text)
        })
    }
}

impl Ord for Labels<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.pairs().cmp(other.pairs())
    }
}

impl PartialOrd for Labels<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Labels<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Labels<'_> {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_visible_lines_are_labels() {
        let lines = "\"url\":http://a\":b\n!\"secret\":x\n#\"_node_name\":n\n\"\":x\n\"cut\n\"aws.id\":";
        let labels = Labels::parse(lines).unwrap();
        assert_eq!(labels.to_map(), BTreeMap::from([("aws.id", ""), ("url", "http://a\":b")]));
        assert_eq!([Labels::parse(""), Labels::parse("!\"secret\":x")], [None, None]);
    }

    #[test]
    fn hidden_labels_do_not_change_the_order() {
        assert_eq!(Labels::parse("!\"s\":1\n\"a\":1"), Labels::parse("\"a\":1\n!\"s\":2"));
        assert!(Labels::parse("!\"s\":2\n\"a\":1") < Labels::parse("!\"s\":1\n\"a\":2"));
    }
}
