//! A parsed `agent.conf`.

use serde_json::Value;

use crate::agent_conf::cursor::SkippedMarkup;
use crate::agent_conf::daemon_stops;
use crate::agent_conf::element::Element;
use crate::agent_conf::filter;
use crate::agent_conf::finding::Severity;
use crate::agent_conf::findings::Findings;
use crate::agent_conf::json;
use crate::agent_conf::json_error::JsonError;
use crate::agent_conf::read_error::ReadError;
use crate::agent_conf::reader;
use crate::agent_conf::sections;

/// An `agent.conf` that the agents' parser accepts. The values in it can still be wrong: see [`AgentConf::check`].
#[derive(Debug, Clone)]
pub struct AgentConf {
    roots: Vec<Element>,
    skipped: Vec<SkippedMarkup>,
}

impl AgentConf {
    /// Parses a file as agents do. The encoding may be UTF-8 or Latin-1, with or without a byte order mark.
    ///
    /// # Errors
    /// If agents cannot parse the file. None of its settings would apply.
    pub fn parse(bytes: &[u8]) -> Result<Self, ReadError> {
        let document = reader::read(bytes)?;
        Ok(Self { roots: document.roots, skipped: document.skipped })
    }

    /// Returns whether the file has an element. A file of text and comments configures nothing.
    #[must_use]
    pub fn has_elements(&self) -> bool {
        !self.roots.is_empty()
    }

    /// Checks the sections, options and values of all blocks, as a Wazuh manager does for an upload.
    #[must_use]
    pub fn check(&self) -> Findings {
        self.check_in_group(|_| None)
    }

    /// Works like [`AgentConf::check`], and also checks the policies for `sca` that are files of the group.
    /// `group_file` returns the content of the file with a name, if it is known. The name has no directory.
    #[must_use]
    pub fn check_in_group(&self, group_file: impl FnMut(&str) -> Option<Vec<u8>>) -> Findings {
        let mut findings = Findings::default();
        for SkippedMarkup { start, first_line, last_line } in &self.skipped {
            let text = format_args!("agents read this as a comment that ends in line {last_line}: remove it");
            findings.add(*first_line, format_args!("<!{start}"), Severity::Ignored, text);
        }
        for root in &self.roots {
            if filter::check_root(root, &mut findings) {
                let windows = filter::includes_windows(root);
                root.children.iter().for_each(|section| sections::check(section, windows, &mut findings));
            }
        }
        daemon_stops::check(&self.roots, group_file, &mut findings);
        findings.sort();
        findings
    }

    /// Returns the blocks in the form of `GET /groups/{id}/configuration`: one object for each set of filters.
    ///
    /// # Errors
    /// If the JSON form is much larger than the file.
    pub fn to_json(&self) -> Result<Vec<Value>, JsonError> {
        json::blocks(&self.roots)
    }
}
