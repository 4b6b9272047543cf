//! Reads `merged.mg` in pieces, so that a fleet can receive large files without storing them (`docs/internals/agent-protocol.md`,
//! section 4.8).

use md5::{Digest, Md5};
use muster_wazuh::agent_conf::{self, Element, Severity};

/// Size limit for the stored part of a file. Only relevant files are stored.
const MAX_KEPT: usize = 64 * 1024;

/// Size limit for the line before a file.
const MAX_LINE: usize = 4_096;

/// Text that makes simulated agents reject an `agent.conf` that is otherwise valid, if it is in the first 64 KiB. Real
/// agents have such reasons too, for example an option that their system does not support.
pub const REJECT_MARK: &str = "<!-- simulated agents reject this -->";

/// Text that makes simulated 4.x agents accept an `agent.conf`, and lose their log collector and their modules until they
/// get another one. A `<target>` without a socket does this to real agents. In a block, the text counts only for the agents
/// that match its filters. Windows agents have one process, so they stop for good.
pub const STOP_COLLECTOR_MARK: &str = "<!-- simulated agents lose their collector -->";

/// Parts of a configuration that an agent checks. If it cannot read the file at all, it names the first one.
const PARTS: [&str; 7] = ["syscheck", "rootcheck", "localfile", "client", "client_buffer", "wodle", "labels"];

/// Result of a complete bundle.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Bundle {
    /// Number of files.
    pub(crate) files: usize,
    /// Content of `ar.conf`, if the bundle contains it.
    pub(crate) ar_conf: Option<String>,
    /// MD5 checksum of `agent.conf`, if the bundle contains one.
    pub(crate) config_sum: Option<String>,
    /// Part of the configuration that the agent rejects. A missing `agent.conf` is rejected too.
    pub(crate) rejected: Option<&'static str>,
    /// `agent.conf`, if it contains [`STOP_COLLECTOR_MARK`].
    marked: Option<Vec<u8>>,
}

impl Bundle {
    /// Returns whether the configuration ends the log collector of an agent that uses the selected blocks.
    pub(crate) fn stops_collector(&self, uses: impl Fn(&Element) -> bool) -> bool {
        let Some(text) = &self.marked else { return false };
        let mut blocks = agent_conf::read_elements(text).unwrap_or_default();
        blocks.retain(|block| has_stop_mark(&text[block.span.clone()]));
        blocks.is_empty() || blocks.iter().any(uses)
    }
}

fn has_stop_mark(text: &[u8]) -> bool {
    String::from_utf8_lossy(text).contains(STOP_COLLECTOR_MARK)
}

/// Parser for a bundle that arrives in pieces.
#[derive(Debug, Default)]
pub(crate) struct BundleReader {
    section: Section,
    /// Received part of the current line.
    line: Vec<u8>,
    files: usize,
    ar_conf: Option<Vec<u8>>,
    agent_conf: Option<AgentConf>,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Section {
    /// In the first line, which contains the group name.
    #[default]
    Header,
    /// In a line with the size and path of a file.
    Announcement,
    /// In a file, with the number of missing bytes.
    File(u64, Kind),
    /// After an error. The rest is ignored.
    Broken,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    ArConf,
    AgentConf,
    Other,
}

#[derive(Debug, Default)]
struct AgentConf {
    checksum: Md5,
    text: Vec<u8>,
}

impl BundleReader {
    /// Parses the next bytes.
    pub(crate) fn feed(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            match &mut self.section {
                Section::Broken => return,
                Section::File(left, kind) => {
                    let taken = usize::try_from(*left).unwrap_or(usize::MAX).min(bytes.len());
                    let (piece, rest) = bytes.split_at(taken);
                    *left -= taken as u64;
                    let (is_complete, kind) = (*left == 0, *kind);
                    bytes = rest;
                    self.keep(kind, piece);
                    if is_complete {
                        self.section = Section::Announcement;
                    }
                }
                Section::Header | Section::Announcement => {
                    let end = bytes.iter().position(|byte| *byte == b'\n');
                    let (piece, rest) = bytes.split_at(end.map_or(bytes.len(), |end| end + 1));
                    self.line.extend_from_slice(piece);
                    bytes = rest;
                    if end.is_some() {
                        self.section = self.read_line();
                        self.line.clear();
                    } else if self.line.len() > MAX_LINE {
                        self.section = Section::Broken;
                    }
                }
            }
        }
    }

    /// Returns the content, or `None` if the bundle is invalid or incomplete.
    pub(crate) fn finish(self) -> Option<Bundle> {
        if self.section != Section::Announcement || !self.line.is_empty() {
            return None;
        }
        Some(Bundle {
            files: self.files,
            ar_conf: self.ar_conf.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()),
            rejected: self.agent_conf.as_ref().map_or(Some(PARTS[0]), |conf| rejected_part(&conf.text)),
            marked: self.agent_conf.as_ref().filter(|conf| has_stop_mark(&conf.text)).map(|conf| conf.text.clone()),
            config_sum: self.agent_conf.map(|conf| hex::encode(conf.checksum.finalize())),
        })
    }

    /// Parses a line: `#group` at the start, or `!SIZE PATH` before a file.
    fn read_line(&mut self) -> Section {
        let line = String::from_utf8_lossy(&self.line);
        if self.section == Section::Header {
            return if line.starts_with('#') { Section::Announcement } else { Section::Broken };
        }
        let announced = line.trim_end_matches('\n').strip_prefix('!').and_then(|line| line.split_once(' '));
        let Some((Ok(size), path)) = announced.map(|(size, path)| (size.parse(), path)) else {
            return Section::Broken;
        };
        self.files += 1;
        let kind = match path {
            "ar.conf" => Kind::ArConf,
            "agent.conf" => Kind::AgentConf,
            _ => Kind::Other,
        };
        self.keep(kind, b"");
        if size == 0 { Section::Announcement } else { Section::File(size, kind) }
    }

    fn keep(&mut self, kind: Kind, piece: &[u8]) {
        let kept = match kind {
            Kind::ArConf => self.ar_conf.get_or_insert_default(),
            Kind::AgentConf => {
                let conf = self.agent_conf.get_or_insert_default();
                conf.checksum.update(piece);
                &mut conf.text
            }
            Kind::Other => return,
        };
        let capacity = MAX_KEPT.saturating_sub(kept.len());
        kept.extend_from_slice(&piece[..piece.len().min(capacity)]);
    }
}

/// Returns the part of an `agent.conf` that an agent rejects. Of a text that exceeds the size limit, only the mark counts.
fn rejected_part(text: &[u8]) -> Option<&'static str> {
    if String::from_utf8_lossy(text).contains(REJECT_MARK) {
        return Some("localfile");
    }
    if text.len() >= MAX_KEPT {
        return None;
    }
    let Ok(conf) = agent_conf::AgentConf::parse(text) else { return Some(PARTS[0]) };
    let findings = conf.check();
    let finding = findings.list().iter().find(|finding| finding.severity >= Severity::Rejected)?;
    let section = finding.option.split(|letter: char| !letter.is_ascii_alphabetic() && letter != '_').next();
    Some(PARTS.into_iter().find(|part| Some(*part) == section).unwrap_or(PARTS[0]))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONF: &str = "<agent_config>\n</agent_config>\n";

    fn read(text: &str, piece: usize) -> Option<Bundle> {
        let mut reader = BundleReader::default();
        text.as_bytes().chunks(piece).for_each(|piece| reader.feed(piece));
        reader.finish()
    }

    #[test]
    fn bundle_parses_identically_in_chunks_of_any_size() {
        let text =
            format!("#web\n!14 ar.conf\nrestart - a 0\n!{} agent.conf\n{CONF}!4 sub/x\n!!\n\n!0 empty\n", CONF.len());
        let whole = read(&text, text.len()).unwrap();
        assert_eq!((whole.files, whole.ar_conf.as_deref()), (4, Some("restart - a 0\n")));
        assert_eq!(whole.config_sum.as_deref(), Some(&*hex::encode(Md5::digest(CONF))));
        for piece in 1..text.len() {
            assert_eq!(read(&text, piece), Some(whole.clone()), "{piece}");
        }
    }

    #[test]
    fn truncated_or_malformed_bundle_is_refused() {
        for text in ["", "#web", "#web\n!5 a\n1234", "#web\n!x a\n", "web\n!1 a\nb", "#web\n!1 a\nbc"] {
            assert_eq!(read(text, 3), None, "{text:?}");
        }
    }

    #[test]
    fn invalid_or_marked_configuration_is_rejected() {
        let marked = format!("<agent_config>{REJECT_MARK}</agent_config>");
        let typo =
            "<agent_config><localfile><log_format>x</log_format><location>/a</location></localfile></agent_config>";
        for (conf, part) in [
            (CONF, None),
            ("<agent_config/>", None),
            ("<agent_config>\n", Some("syscheck")),
            (typo, Some("localfile")),
            (marked.as_str(), Some("localfile")),
        ] {
            let bundle = read(&format!("#web\n!{} agent.conf\n{conf}", conf.len()), 100).unwrap();
            assert_eq!((bundle.rejected, bundle.config_sum.is_some()), (part, true), "{conf}");
        }
        assert_eq!(read("#web\n!1 a\nb", 100).unwrap().rejected, Some("syscheck"));
    }
}
