//! The request line that an agent sends (`docs/internals/agent-protocol.md`, section 1.3).
//!
//! An agent sends `G:` if groups are configured, `IP:` with `agent_address` or `use_source_ip`, and `K:` if it has a
//! key, even one of another manager. The options of `agent-auth` are `-P` for the password, `-G` for groups, `-I` for
//! an address and `-i` for `src`. Without a configured name, only `agent-auth` uses the host name `localhost`.
//!
//! Wazuh reads at most 128 bytes of `A:`, 2,048 of `V:`, 65,536 of `G:`, 46 of `IP:` and 40 of `K:`. It compares only
//! the first three letters of an address with `src`.

use std::fmt;

/// Fields of a request line. A field with `None` is omitted. No field may contain `'` or a line feed.
///
/// `Display` writes the line with its line feed.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestLine<'a> {
    /// Enrollment password.
    pub password: Option<&'a str>,
    /// Requested name.
    pub name: &'a str,
    /// Version of the agent, such as `v4.14.9`.
    pub version: Option<&'a str>,
    /// Requested groups, separated by commas.
    pub groups: Option<&'a str>,
    /// Address to register, or `src`.
    pub address: Option<&'a str>,
    /// Hash of the agent's current key.
    pub key_hash: Option<&'a str>,
}

impl fmt::Display for RequestLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(password) = self.password {
            write!(f, "OSSEC PASS: {password} ")?;
        }
        write!(f, "OSSEC A:'{}'", self.name)?;
        let fields = [("V", self.version), ("G", self.groups), ("IP", self.address), ("K", self.key_hash)];
        for (letter, value) in fields {
            if let Some(value) = value {
                write!(f, " {letter}:'{value}'")?;
            }
        }
        writeln!(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_fields_have_a_fixed_order() {
        let line = RequestLine {
            password: Some("pw"),
            name: "web-01",
            version: Some("v4.14.9"),
            groups: Some("web,db"),
            address: Some("src"),
            key_hash: Some("00ff"),
        };
        assert_eq!(line.to_string(), "OSSEC PASS: pw OSSEC A:'web-01' V:'v4.14.9' G:'web,db' IP:'src' K:'00ff'\n");
        let line = RequestLine { name: "web-01", ..RequestLine::default() };
        assert_eq!(line.to_string(), "OSSEC A:'web-01'\n");
    }
}
