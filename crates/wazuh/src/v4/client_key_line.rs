//! A line of `client.keys` (`docs/internals/agent-protocol.md`, section 2.1). It contains the identity that an agent gets at its
//! enrollment.

use std::fmt;
use std::str::FromStr;

use muster_control::{AddressPattern, AgentName, ClientKey, key_hash};

/// Identity of one agent: `ID NAME ADDRESS KEY`, with single spaces and without a line feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientKeyLine {
    /// Agent id of one to eight digits, as text. In the protocol, `001` and `1` are different agents.
    pub id: String,
    /// Name of the agent.
    pub name: AgentName,
    /// Address from which the agent may connect.
    pub address: AddressPattern,
    /// Shared secret.
    pub key: ClientKey,
}

/// Error for a line that agents do not accept as their identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("agent identity must have four words: id, name, address and key")]
pub struct InvalidKeyLine;

impl ClientKeyLine {
    /// Returns the [`key_hash`] of this identity.
    pub fn hash(&self) -> String {
        key_hash(&self.id, self.name.as_str(), &self.key.to_string())
    }
}

impl fmt::Display for ClientKeyLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, name, address, key } = self;
        write!(f, "{id} {name} {address} {key}")
    }
}

impl FromStr for ClientKeyLine {
    type Err = InvalidKeyLine;

    fn from_str(line: &str) -> Result<Self, Self::Err> {
        let words: Vec<&str> = line.splitn(5, ' ').collect();
        let &[id, name, address, key] = words.as_slice() else {
            return Err(InvalidKeyLine);
        };
        if !(1..=8).contains(&id.len()) || !id.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(InvalidKeyLine);
        }
        Ok(Self {
            id: id.to_owned(),
            name: name.parse().map_err(|_| InvalidKeyLine)?,
            address: address.parse().map_err(|_| InvalidKeyLine)?,
            key: key.parse().map_err(|_| InvalidKeyLine)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_line_round_trips() {
        for line in ["001 web-01 any 6f1c", "1024 lab 192.168.10.0/24 aaaa", "7 x1 10.0.0.5 k.k"] {
            assert_eq!(line.parse::<ClientKeyLine>().map(|line| line.to_string()).as_deref(), Ok(line));
        }
    }

    #[test]
    fn lines_an_agent_refuses_are_refused() {
        for line in [
            "001 web-01 any",
            "001 web-01 any key more",
            "001 !web-01 any key1",
            "001 web-01 10.0.0.300 key1",
            "123456789 web-01 any key1",
            "0x1 web-01 any key1",
            "001 web-01 any a+b=",
            "",
        ] {
            assert_eq!(line.parse::<ClientKeyLine>(), Err(InvalidKeyLine), "{line:?}");
        }
    }
}
