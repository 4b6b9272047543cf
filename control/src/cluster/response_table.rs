//! `ar.conf`: the active responses that agents know by name (`docs/internals/agent-protocol.md`, section 4.7).
//!
//! An analysis daemon names its active responses in requests to agents. It defines them in the `ar.conf` of its
//! manager. An agent may get requests from the analysis daemons of all nodes, so its `ar.conf` has all their entries.

use minicbor::{Decode, Encode};

use crate::base::{ShortText, levels};
use crate::group::FileContent;

/// Entries with which agents of all versions and systems restart by active response. They are in every `ar.conf`.
pub const AR_CONF: &str = "restart-ossec0 - restart-ossec.sh - 0\n\
                           restart-ossec0 - restart-ossec.cmd - 0\n\
                           restart-wazuh0 - restart-ossec.sh - 0\n\
                           restart-wazuh0 - restart-ossec.cmd - 0\n\
                           restart-wazuh0 - restart-wazuh - 0\n\
                           restart-wazuh0 - restart-wazuh.exe - 0\n";

/// Largest number of entries that agents read.
const ENTRIES_LIMIT: usize = 64;

/// Longest entry, in bytes.
const ENTRY_LIMIT: usize = 255;

/// Active responses that the analysis daemon of one node defines, in their order. Entries of [`AR_CONF`] are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct ResponseTable(#[n(0)] Vec<ShortText>);
levels! { value ResponseTable }

impl ResponseTable {
    /// Reads an `ar.conf`. Lines that are no entries are skipped, and so are entries above the number that agents read.
    pub fn parse(text: &str) -> Self {
        let mut entries = Vec::new();
        for line in text.trim_start_matches('\u{feff}').lines().map(str::trim).filter(|line| is_entry(line)) {
            let entry = ShortText::truncated(line);
            if !is_default(line) && !entries.contains(&entry) && entries.len() < ENTRIES_LIMIT {
                entries.push(entry);
            }
        }
        Self(entries)
    }

    /// Returns whether the node defines no active responses of its own.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the names of the entries that agents do not get, if only this node defines active responses.
    pub fn left_out(&self) -> Vec<&str> {
        self.missing_in(&ar_conf([self].into_iter()))
    }

    /// Returns the names of the entries that `ar_conf` lacks, because it is full.
    pub fn missing_in(&self, ar_conf: &[u8]) -> Vec<&str> {
        let is_missing = |entry: &&str| ar_conf.split(|byte| *byte == b'\n').all(|line| line != entry.as_bytes());
        self.0.iter().map(ShortText::as_str).filter(is_missing).filter_map(|entry| entry.split(" - ").next()).collect()
    }
}

/// Returns whether a line has the form `NAME - FILE - TIMEOUT`.
fn is_entry(line: &str) -> bool {
    let parts: Vec<&str> = line.split(" - ").collect();
    let [name, file, timeout] = parts[..] else { return false };
    let is_word = |word: &str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_graphic());
    line.len() <= ENTRY_LIMIT && is_word(name) && is_word(file) && timeout.parse::<u32>().is_ok()
}

fn is_default(entry: &str) -> bool {
    AR_CONF.lines().any(|line| line == entry)
}

/// Returns the `ar.conf` with the entries of all tables. If all nodes have the same entries, their number does not
/// matter.
pub(crate) fn ar_conf<'a>(tables: impl Iterator<Item = &'a ResponseTable>) -> FileContent {
    let mut lines: Vec<&str> = AR_CONF.lines().collect();
    for entry in tables.flat_map(|table| &table.0) {
        if !lines.contains(&entry.as_str()) && lines.len() < ENTRIES_LIMIT {
            lines.push(entry.as_str());
        }
    }
    let text: String = lines.into_iter().flat_map(|line| [line, "\n"]).collect();
    FileContent::new(text.into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{FeatureLevel, Shared};
    use crate::cluster::{RemovedNode, RenewLease};
    use crate::control::Control;
    use crate::log::{Change, Outcome};
    use crate::testing::{Script, node};

    const DROP: &str = "firewall-drop180 - firewall-drop - 180";
    const DENY: &str = "host-deny600 - host-deny - 600";

    fn report(script: &mut Script, number: u64, ar_conf: &str) {
        let Change::RenewLease(renewal) = script.renewal(number) else { panic!("expected a renewal") };
        let responses = Some(Shared::new(ResponseTable::parse(ar_conf)));
        let renewal = Change::RenewLease(RenewLease { responses, ..renewal });
        assert_eq!(renewal.needs(), FeatureLevel::WAZUH_COMPATIBILITY);
        assert_eq!(script.apply(renewal), Outcome::Done);
    }

    /// Returns the entries after the default ones.
    fn entries(control: &Control) -> String {
        let text = String::from_utf8(control.ar_conf().to_vec()).expect("text");
        text.strip_prefix(AR_CONF).expect("the default entries come first").to_owned()
    }

    #[test]
    fn agents_get_the_active_responses_of_all_analysis_daemons() {
        let mut script = Script::new();
        script.node(1);
        let (agent, _) = script.connected(1);
        let checksum =
            |script: &Script| script.control.bundle(&script.agent(agent).groups).expect("there are files").checksum();
        let first = checksum(&script);
        report(&mut script, 1, &format!("{AR_CONF}{DROP}\n"));
        let second = checksum(&script);
        assert_ne!(first, second, "the agent must get the new file");
        report(&mut script, 2, &format!("{DROP}\n"));
        script.node(1);
        assert_eq!(checksum(&script), second, "the same active responses on another node change nothing");
        report(&mut script, 2, &format!("{DENY}\n{DROP}\n"));
        assert_eq!(entries(&script.control), format!("{DROP}\n{DENY}\n"));

        assert_eq!(script.control.restored().ar_conf(), script.control.ar_conf());
        let index = script.control.index().next();
        script.control.retire_nodes(index, [RemovedNode { id: node(2), disk: None }]);
        assert_eq!(entries(&script.control), format!("{DROP}\n"));
        assert_eq!(checksum(&script), second);
    }

    #[test]
    fn hand_written_ar_conf_is_parsed() {
        let text = format!("\u{feff}{DROP}\r\n\r\n# host-deny\r\n  {DENY}  \r\n{DROP}\r\n{AR_CONF}");
        assert_eq!(ResponseTable::parse(&text), ResponseTable::parse(&format!("{DROP}\n{DENY}")));
        let long = format!("{} - a - 0", "x".repeat(ENTRY_LIMIT));
        let lines = ["", "a", "a - b", "a - b - c", "a - b - 1 - 2", "a b - c - 1", " - b - 1", "ä - b - 1", &long];
        for skipped in lines {
            assert!(ResponseTable::parse(skipped).is_empty(), "{skipped}");
        }
    }

    #[test]
    fn agents_get_no_more_entries_than_they_read() {
        let text: String = (0..100).map(|number| format!("drop{number} - firewall-drop - {number}\n")).collect();
        let tables = [ResponseTable::parse(&text), ResponseTable::parse(DENY)];
        let ar_conf = String::from_utf8(ar_conf(tables.iter()).to_vec()).expect("text");
        assert_eq!((ar_conf.lines().count(), ar_conf.starts_with(AR_CONF)), (ENTRIES_LIMIT, true));
    }
}
