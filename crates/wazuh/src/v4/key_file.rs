//! The `client.keys` file of a manager (`docs/internals/agent-protocol.md`, section 2.1). It contains the registered agents and
//! the ids of removed agents.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::hash::Hash;
use std::net::IpAddr;

use muster_control::{AddressPattern, AgentId, InvalidText, PaddedAgentId};

use super::client_key_line::ClientKeyLine;

/// Content of `client.keys`. `Display` writes the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyFile {
    /// Registered agents, in the order of the file. Ids, names and single addresses are unique.
    pub agents: Vec<ClientKeyLine>,
    /// Ids of removed agents. They must not be assigned again.
    pub removed: BTreeSet<AgentId>,
    /// Numbers of the lines that contain an agent after a leading space. Managers ignore such lines.
    pub indented: Vec<usize>,
}

/// Error in one line of the file. It never contains a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {fault}")]
pub struct KeyFileError {
    /// Line number, counted from 1.
    pub line: usize,
    /// Fault of this line.
    pub fault: KeyFileFault,
}

/// Fault of a line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyFileFault {
    /// The line is not text.
    #[error("not UTF-8")]
    NotUtf8,
    /// The line does not have four words.
    #[error("expected id, name, address and key, separated by spaces")]
    NotFourWords,
    /// Agents do not accept the id.
    #[error("id must be 1 to 99999999")]
    Id,
    /// The id has other leading zeros than muster writes.
    #[error(transparent)]
    Padded(PaddedAgentId),
    /// The id belongs to the manager.
    #[error("id 000 is reserved for the manager")]
    Manager,
    /// Agents do not accept the name.
    #[error(transparent)]
    Name(InvalidText),
    /// The address is invalid.
    #[error("address must be 'any', an IP address, or a network such as 10.0.0.0/8")]
    Address,
    /// Agents do not accept the key.
    #[error(transparent)]
    Key(InvalidText),
    /// An earlier line has the same id.
    #[error("line {0} has the same id")]
    SameId(usize),
    /// An earlier line has the same name.
    #[error("line {0} has the same name")]
    SameName(usize),
    /// An earlier line has the same address.
    #[error("line {0} has the same address")]
    SameAddress(usize),
}

/// Content of one line.
enum Line {
    Nothing,
    Indented,
    Agent(ClientKeyLine),
    Removed(AgentId),
}

impl KeyFile {
    /// Parses the bytes of a file. Carriage returns and spaces at the end of a line do not count.
    ///
    /// # Errors
    /// All faulty lines, in order. A file with a faulty line is rejected completely, because an agent that is missing
    /// after an import could not connect.
    pub fn parse(bytes: &[u8]) -> Result<Self, Vec<KeyFileError>> {
        let mut file = Self::default();
        let mut seen = Seen::default();
        let mut errors = Vec::new();
        for (line, text) in (1..).zip(bytes.split(|byte| *byte == b'\n')) {
            let read = read(text).and_then(|read| match &read {
                Line::Agent(agent) => seen.check(agent, line).map(|()| read),
                Line::Nothing | Line::Indented | Line::Removed(_) => Ok(read),
            });
            match read {
                Ok(Line::Nothing) => {}
                Ok(Line::Indented) => file.indented.push(line),
                Ok(Line::Agent(agent)) => file.agents.push(agent),
                Ok(Line::Removed(id)) => _ = file.removed.insert(id),
                Err(fault) => errors.push(KeyFileError { line, fault }),
            }
        }
        for agent in &file.agents {
            // The id has been assigned to a new agent, so it is no longer free.
            file.removed.remove(&agent.id.parse().expect("the id has been checked"));
        }
        if errors.is_empty() { Ok(file) } else { Err(errors) }
    }
}

impl fmt::Display for KeyFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.agents.iter().try_for_each(|agent| writeln!(f, "{agent}"))?;
        self.removed.iter().try_for_each(|id| writeln!(f, "{id} !removed-{id} any {:064}", 0))
    }
}

/// First line of each id, name and single address.
#[derive(Default)]
struct Seen {
    ids: HashMap<String, usize>,
    names: HashMap<String, usize>,
    addresses: HashMap<IpAddr, usize>,
}

impl Seen {
    fn check(&mut self, agent: &ClientKeyLine, line: usize) -> Result<(), KeyFileFault> {
        first(&mut self.ids, agent.id.clone(), line).map_err(KeyFileFault::SameId)?;
        first(&mut self.names, agent.name.to_string(), line).map_err(KeyFileFault::SameName)?;
        match agent.address {
            AddressPattern::Host(address) => {
                first(&mut self.addresses, address, line).map_err(KeyFileFault::SameAddress)
            }
            AddressPattern::Any | AddressPattern::Network(..) => Ok(()),
        }
    }
}

fn first<T: Eq + Hash>(seen: &mut HashMap<T, usize>, what: T, line: usize) -> Result<(), usize> {
    match seen.entry(what) {
        Entry::Occupied(earlier) => Err(*earlier.get()),
        Entry::Vacant(free) => {
            free.insert(line);
            Ok(())
        }
    }
}

fn read(line: &[u8]) -> Result<Line, KeyFileFault> {
    let line = line.trim_ascii_end();
    if line.is_empty() || line.starts_with(b"#") {
        return Ok(Line::Nothing);
    }
    if line[0].is_ascii_whitespace() {
        let is_agent = matches!(read(line.trim_ascii_start()), Ok(Line::Agent(_)));
        return Ok(if is_agent { Line::Indented } else { Line::Nothing });
    }
    let line = std::str::from_utf8(line).map_err(|_| KeyFileFault::NotUtf8)?;
    let words: Vec<&str> = line.split_ascii_whitespace().collect();
    // For a removed agent only the id counts. The other words may have any format.
    if let [id, name, ..] = words[..]
        && name.starts_with(['!', '#'])
    {
        return number(id).map(Line::Removed);
    }
    let [id, name, address, key] = words[..] else { return Err(KeyFileFault::NotFourWords) };
    number(id)?.check_spelling(id).map_err(KeyFileFault::Padded)?;
    Ok(Line::Agent(ClientKeyLine {
        id: id.to_owned(),
        name: name.parse().map_err(KeyFileFault::Name)?,
        address: address.parse().map_err(|_| KeyFileFault::Address)?,
        key: key.parse().map_err(KeyFileFault::Key)?,
    }))
}

fn number(id: &str) -> Result<AgentId, KeyFileFault> {
    match id.parse::<AgentId>() {
        Ok(AgentId::MANAGER) => Err(KeyFileFault::Manager),
        Ok(number) if number <= AgentId::LAST => Ok(number),
        _ => Err(KeyFileFault::Id),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn faults(bytes: &[u8]) -> Vec<String> {
        KeyFile::parse(bytes).expect_err("the file has faults").iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_file_of_a_manager_is_read() {
        let text = "# a comment\n001 web-01 any 6f1c2b\n 9 no any no\n002 db 10.0.0.5 0011\n\
                    003 lab 192.168.10.0/255.255.255.0 aaaa\n004 !old-host any bbbb\n1005 #older and more words\n\n";
        let file = KeyFile::parse(text.as_bytes()).unwrap();
        let agents: Vec<String> = file.agents.iter().map(ToString::to_string).collect();
        assert_eq!(agents, ["001 web-01 any 6f1c2b", "002 db 10.0.0.5 0011", "003 lab 192.168.10.0/24 aaaa"]);
        assert_eq!(file.removed.into_iter().map(AgentId::get).collect::<Vec<_>>(), [4, 1005]);
        assert_eq!(KeyFile::parse(b"").unwrap(), KeyFile::default());
    }

    #[test]
    fn line_ends_and_spaces_do_not_change_the_content() {
        let text = "# a comment\n001 web-01 any k1\n\n   \n005 db-01 10.0.0.5 k5\n006 !old-01 any k6\n";
        let clean = KeyFile::parse(text.as_bytes()).unwrap();
        let spaced = text.replace(" any ", "  any\t").replace('\n', " \t\r\n");
        for other in [text.replace('\n', "\r\n"), text.trim_end().to_owned(), spaced] {
            assert_eq!(KeyFile::parse(other.as_bytes()).as_ref(), Ok(&clean), "{other:?}");
        }
    }

    #[test]
    fn indented_agent_line_is_skipped_and_reported() {
        let file = KeyFile::parse(b" 001 web-01 any k1\n\t002 web-02 any k2\n  a comment of four words\n").unwrap();
        assert_eq!((file.agents.len(), file.indented), (0, vec![1, 2]));
    }

    #[test]
    fn a_name_may_have_a_percent_sign() {
        let text = "2002 kiosk%07 any k1\n";
        assert_eq!(KeyFile::parse(text.as_bytes()).unwrap().to_string(), text);
    }

    #[test]
    fn an_agent_with_a_padded_id_has_to_enroll_again() {
        let fault = faults(b"00150 web-04 any k4\n").remove(0);
        assert!(fault.contains("00150") && fault.contains("has to enroll again"), "{fault}");
        assert!(KeyFile::parse(b"00150 !web-04 any k4\n").unwrap().removed.contains(&AgentId::new(150)));
    }

    #[test]
    fn agents_may_share_a_network() {
        let text = b"001 web-01 10.1.1.0/24 k1\n002 web-02 10.1.1.0/255.255.255.0 k2\n003 web-03 10.1.1.3 k3\n";
        assert_eq!(KeyFile::parse(text).unwrap().agents.len(), 3);
    }

    #[test]
    fn reused_id_belongs_to_the_new_agent() {
        let file = KeyFile::parse(b"004 !old any k1\n004 new any k2\n").unwrap();
        assert_eq!((file.agents.len(), file.removed.len()), (1, 0));
    }

    #[test]
    fn invalid_line_is_reported_by_number_without_its_key() {
        let text = b"001 web-01 any\n\
            002 web-02 any k2 k2\n\
            003 web-03 any k3 more\n\
            3 web-33 any k3\n\
            0004 web-04 any k4\n\
            100000000 web-05 any k5\n\
            000 manager any k0\n\
            000 !manager any k0\n\
            0x7 web-07 any k7\n\
            008 .. any k8\n\
            009 web-09 10.0.0.300 k9\n\
            010 web-10 any SECRET+/=\n\
            011 web-11 any SECRET\r!\r\n\
            \xff\xfe web-12 any k12\n\
            013 web-13 any k13\n";
        let faults = faults(text);
        let lines: Vec<&str> = faults.iter().map(|fault| fault.split_once(": ").unwrap().0).collect();
        let expected: Vec<String> = (1..=14).map(|line| format!("line {line}")).collect();
        assert_eq!(lines, expected);
        assert!(!faults.concat().contains("SECRET"), "{faults:?}");
        for (line, words) in
            [(1, "separated by spaces"), (4, "enroll again"), (6, "99999999"), (7, "manager"), (14, "UTF-8")]
        {
            assert!(faults[line - 1].contains(words), "{faults:?}");
        }
    }

    #[test]
    fn duplicate_is_reported_with_both_line_numbers() {
        let text = b"001 web-01 10.0.0.1 k1\n001 web-02 any k2\n003 web-01 any k3\n004 web-04 10.0.0.1/32 k4\n";
        let expected = [
            "line 2: line 1 has the same id",
            "line 3: line 1 has the same name",
            "line 4: line 1 has the same address",
        ];
        assert_eq!(faults(text), expected);
    }

    fn key_file() -> impl Strategy<Value = KeyFile> {
        let address = prop_oneof![
            Just("any".to_owned()),
            any::<[u8; 4]>().prop_map(|ip| std::net::Ipv4Addr::from(ip).to_string()),
            (any::<[u8; 4]>(), 0..32_u8).prop_map(|(ip, mask)| format!("{}/{mask}", std::net::Ipv4Addr::from(ip))),
            any::<u128>().prop_map(|ip| std::net::Ipv6Addr::from(ip).to_string()),
        ];
        let agent = ("[A-Za-z0-9_-][A-Za-z0-9._-]{1,30}", address, "[A-Za-z0-9_-][A-Za-z0-9._-]{1,127}");
        let agents = proptest::collection::btree_map(1..=AgentId::LAST.get(), agent, 0..40);
        let removed = proptest::collection::btree_set(1..=AgentId::LAST.get(), 0..10);
        (agents, removed).prop_map(|(agents, removed)| {
            let mut seen = Seen::default();
            let line = |(id, (name, address, key)): (&u32, &(String, String, String))| ClientKeyLine {
                id: AgentId::new(*id).to_string(),
                name: name.parse().unwrap(),
                address: address.parse().unwrap(),
                key: key.parse().unwrap(),
            };
            let distinct = |line: &ClientKeyLine| seen.check(line, 1).is_ok();
            let used = |id: &u32| !agents.contains_key(id);
            KeyFile {
                removed: removed.into_iter().filter(used).map(AgentId::new).collect(),
                agents: agents.iter().map(line).filter(distinct).collect(),
                indented: Vec::new(),
            }
        })
    }

    proptest! {
        #[test]
        fn key_file_round_trips(file in key_file()) {
            prop_assert_eq!(KeyFile::parse(file.to_string().as_bytes()), Ok(file));
        }

        #[test]
        fn arbitrary_bytes_never_panic(
            words in proptest::collection::vec(
                proptest::sample::select(vec!["001", "000", " ", " ", " ", "\n", "!", "#", "web", "any", "10.0.0.1", "ab", "é"]),
                0..60,
            ),
            bytes in proptest::collection::vec(any::<u8>(), 0..60),
        ) {
            let _ = KeyFile::parse(&bytes);
            let text = words.concat();
            let lines = text.split('\n').count();
            for error in KeyFile::parse(text.as_bytes()).err().unwrap_or_default() {
                prop_assert!((1..=lines).contains(&error.line));
            }
        }
    }
}
