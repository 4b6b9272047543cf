//! Keepalives (`docs/internals/agent-protocol.md`, section 4.4): the periodic report of an agent.
//!
//! Wazuh parses each line by the first rule that fits (`keepalive_parsing` in the test vectors):
//! 1. A line that starts with `#`, `!` or `"` is a label, except `#"_agent_ip":`, which older agents may omit. Labels
//!    from the agent's own configuration and from a pushed `agent.conf` look the same.
//! 2. A line with ` - ` has the uname before the first one. The version follows, up to ` / ` and the checksum of
//!    `agent.conf`. Without the slash, the version starts at the word `Wazuh`.
//! 3. If the second word starts with `merged.m`, the first word is the checksum of the group files.
//!
//! Agents before 4.0 append a line of random text without a line feed. Wazuh adds the system labels
//! `_manager_hostname`, `_agent_ip`, `_node_name` and `_wazuh_version`.

mod operating_system;

use std::borrow::Cow;
use std::fmt::Write;

pub use self::operating_system::OperatingSystem;
use self::operating_system::filled;

const AGENT_IP: &str = "#\"_agent_ip\":";

/// Content of a keepalive. `None` means that the agent did not send the value, so a known value stays valid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keepalive {
    /// Operating system of the host.
    pub os: OperatingSystem,
    /// Product and version, such as `Wazuh v4.14.9`. [`AgentVersion`](super::AgentVersion) parses it.
    pub version: Option<String>,
    /// MD5 of the agent's `agent.conf`.
    pub config_sum: Option<String>,
    /// MD5 of the agent's `merged.mg`, or `x` if the file does not exist. During a push it may be that of an incomplete
    /// file.
    pub merged_sum: Option<String>,
    /// Local address of the agent's socket. Behind NAT it differs from the peer address.
    pub agent_ip: Option<String>,
    /// Label lines as written, joined by line feeds. Their format is `"key":value`. Hidden labels start with `!`,
    /// system labels with `#`.
    pub labels: Option<String>,
}

/// Error for a keepalive without a line feed. It is invalid and gets no ack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("keepalive has no line feed")]
pub struct NoLineEnd;

impl Keepalive {
    /// Parses the text after `#!-`. It replaces invalid UTF-8 and ignores the text after the last line feed.
    ///
    /// # Errors
    /// [`NoLineEnd`]. Lines of unknown format are no error.
    pub fn parse(body: &[u8]) -> Result<Self, NoLineEnd> {
        let end = body.iter().rposition(|byte| *byte == b'\n').ok_or(NoLineEnd)?;
        let text = String::from_utf8_lossy(&body[..end]);
        let mut keepalive = Self::default();
        let mut labels = Vec::new();
        let lines = text.split('\n').map(|line| line.trim_end_matches('\r')).filter(|line| !line.is_empty());
        for (number, line) in lines.enumerate() {
            if let Some(ip) = line.strip_prefix(AGENT_IP) {
                keepalive.agent_ip = filled(ip);
            } else if line.starts_with(['#', '!', '"']) {
                labels.push(line);
            } else if let Some((sum, file)) = line.split_once(' ')
                && file.starts_with("merged.m")
            {
                keepalive.merged_sum = Some(sum.to_owned());
            } else if number == 0 || (keepalive.os.uname.is_none() && line.contains(" - ")) {
                keepalive.read_system(line);
            }
        }
        keepalive.labels = (!labels.is_empty()).then(|| labels.join("\n"));
        Ok(keepalive)
    }

    /// Reads `UNAME - PRODUCT VERSION / CHECKSUM`. Each part may be missing.
    fn read_system(&mut self, line: &str) {
        // The name of a system can contain both separators.
        let end = line.find(" - Wazuh").or_else(|| line.rfind(']')).unwrap_or(0);
        let (line, sum) = split_after(line, end, " / ");
        let (uname, product) = split_after(line, end, " - ");
        self.os = OperatingSystem::parse(uname.trim());
        self.config_sum = filled(sum.trim());
        let start = product.find("Wazuh").or((!sum.is_empty()).then_some(0));
        // A product without a number must not replace the version of the startup.
        let version = start.map(|start| product[start..].trim()).filter(|text| text.contains(char::is_numeric));
        self.version = version.map(str::to_owned);
    }
}

/// Splits the text at the first separator from `start` on. Without one, the second part is empty.
fn split_after<'a>(text: &'a str, start: usize, separator: &str) -> (&'a str, &'a str) {
    match text[start..].find(separator) {
        Some(offset) => (&text[..start + offset], &text[start + offset + separator.len()..]),
        None => (text, ""),
    }
}

/// Content of a keepalive that a simulated agent sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeepaliveText<'a> {
    /// Operating system with the part in brackets:
    /// `Linux |web-01 |6.1 |#1 SMP |x86_64 [Debian GNU/Linux|debian: 12 (bookworm)]`.
    pub uname: Cow<'a, str>,
    /// Version such as `v4.14.9`. With `None`, the keepalive names no product.
    pub version: Option<&'a str>,
    /// MD5 of `agent.conf`, if the file exists. It is only sent together with the version.
    pub config_sum: Option<&'a str>,
    /// Label lines, such as `"env":prod`.
    pub labels: &'a [&'a str],
    /// MD5 of `merged.mg`, if the file exists.
    pub merged_sum: Option<&'a str>,
    /// Local address of the socket, in the normal form of the protocol.
    pub agent_ip: Option<&'a str>,
}

impl KeepaliveText<'_> {
    /// Returns the text after `#!-`.
    pub fn to_body(&self) -> Vec<u8> {
        let mut body = self.uname.clone().into_owned();
        let mut add = |text: &[&str]| text.iter().for_each(|text| body.push_str(text));
        if let Some(version) = self.version {
            add(&[" - Wazuh ", version]);
            if let Some(sum) = self.config_sum {
                add(&[" / ", sum]);
            }
        }
        add(&["\n"]);
        for label in self.labels {
            add(&[label, "\n"]);
        }
        add(&[self.merged_sum.unwrap_or("x"), " merged.mg\n"]);
        if let Some(ip) = self.agent_ip {
            writeln!(body, "{AGENT_IP}{ip}").expect("writing to memory cannot fail");
        }
        body.into_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_keepalive_without_a_line_end_is_invalid() {
        assert_eq!(Keepalive::parse(b"Linux - Wazuh v4.14.9"), Err(NoLineEnd));
        assert_eq!(Keepalive::parse(b""), Err(NoLineEnd));
    }

    #[test]
    fn the_random_line_of_old_agents_is_ignored() {
        let keepalive = Keepalive::parse(b"Linux - Wazuh v4.0.1\nx merged.mg\n0123 merged.mg").unwrap();
        assert_eq!(keepalive.merged_sum.as_deref(), Some("x"));
        assert_eq!(keepalive.version.as_deref(), Some("Wazuh v4.0.1"));
    }

    #[test]
    fn invalid_utf8_is_replaced() {
        let keepalive = Keepalive::parse(b"Li\xffnux - Wazuh v4.0.1\n").unwrap();
        assert_eq!(keepalive.os.uname.as_deref(), Some("Li\u{fffd}nux"));
    }

    #[test]
    fn keepalive_may_have_no_agent_info() {
        assert_eq!(Keepalive::parse(b"\n"), Ok(Keepalive::default()));
        let keepalive = Keepalive::parse(b"Linux - something else\n").unwrap();
        assert_eq!(keepalive.version, None);
    }

    #[test]
    fn the_text_of_a_real_agent_is_built() {
        let text = KeepaliveText {
            uname:
                "Linux |vm |6.18.44-fc-v595 |#1 SMP PREEMPT_DYNAMIC @0 |x86_64 [Debian GNU/Linux|debian: 12 (bookworm)]"
                    .into(),
            version: Some("v4.14.7"),
            config_sum: Some("e9ecf2c895ac8341c7cbe4ad3d64474f"),
            labels: &["\"env\":prod", "!\"sec\":x y"],
            merged_sum: Some("2cd16bfcb7ef031801abf33bcf25a5d4"),
            agent_ip: Some("127.0.0.1"),
        };
        assert_eq!(
            String::from_utf8(text.to_body()).unwrap(),
            "Linux |vm |6.18.44-fc-v595 |#1 SMP PREEMPT_DYNAMIC @0 |x86_64 [Debian GNU/Linux|debian: 12 (bookworm)] - Wazuh \
             v4.14.7 / e9ecf2c895ac8341c7cbe4ad3d64474f\n\"env\":prod\n!\"sec\":x y\n2cd16bfcb7ef031801abf33bcf25a5d4 \
             merged.mg\n#\"_agent_ip\":127.0.0.1\n"
        );
    }

    #[test]
    fn a_keepalive_without_a_version_keeps_the_rest() {
        let mut text = KeepaliveText {
            uname: "Linux |vm |6.1 |#1 SMP |x86_64 [Debian|debian: 12]".into(),
            version: Some("v4.14.7"),
            config_sum: None,
            labels: &["\"env\":prod"],
            merged_sum: Some("2cd1"),
            agent_ip: Some("10.0.0.5"),
        };
        let complete = Keepalive::parse(&text.to_body()).unwrap();
        assert_eq!(complete.os.platform.as_deref(), Some("debian"));
        text.version = None;
        assert_eq!(Keepalive::parse(&text.to_body()), Ok(Keepalive { version: None, ..complete }));
    }

    #[test]
    fn each_part_of_the_first_line_is_optional() {
        for (line, expected) in [
            ("Linux [D|debian: 12] / ab", ["D", "", "ab"]),
            ("Linux [D|debian: 12] - ", ["D", "", ""]),
            ("Linux [D|debian: 12] -  / ab", ["D", "", "ab"]),
            ("Linux [D|debian: 12] - Wazuh  / ab", ["D", "", "ab"]),
            ("Linux [D|debian: 12] - Wazuh v4.9.0 / ", ["D", "Wazuh v4.9.0", ""]),
            ("Linux [D|debian: 12] - Wazuh v4.9.0 / ab\r", ["D", "Wazuh v4.9.0", "ab"]),
            ("Linux [D|debian: 12] - OSSEC HIDS v2.9.0 / ab", ["D", "OSSEC HIDS v2.9.0", "ab"]),
            ("Linux [A - B / C|abc: 1] - Wazuh v4.9.0 / ab", ["A - B / C", "Wazuh v4.9.0", "ab"]),
            ("Linux [A - B / C|abc: 1]", ["A - B / C", "", ""]),
            ("Windows 11 [Ver: 10.0.22631] |pc |x86_64", ["Windows 11", "", ""]),
            (" - Wazuh v4.9.0 / ab", ["", "Wazuh v4.9.0", "ab"]),
        ] {
            let keepalive = Keepalive::parse(format!("{line}\nx merged.mg\n").as_bytes()).unwrap();
            let found = [&keepalive.os.name, &keepalive.version, &keepalive.config_sum].map(Clone::clone);
            assert_eq!(found, expected.map(filled), "{line}");
            assert_eq!(keepalive.merged_sum.as_deref(), Some("x"), "{line}");
        }
    }

    #[test]
    fn operating_system_is_read_only_from_the_first_line() {
        let keepalive = Keepalive::parse(b"Linux - Wazuh v4.9.0\n\"note\":one\ntwo - three\n").unwrap();
        assert_eq!([keepalive.os.uname, keepalive.version], ["Linux", "Wazuh v4.9.0"].map(filled));
        let keepalive = Keepalive::parse(b"x merged.mg\nab12 ar.conf\n#\"_agent_ip\":\n").unwrap();
        assert_eq!(keepalive, Keepalive { merged_sum: filled("x"), ..Keepalive::default() });
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(
            lines in proptest::collection::vec(
                proptest::sample::select(vec![
                    "Linux |a |b", " - ", " / ", " [", " [Ver: ", "]", "|", ": ", " (", "10.", "-SP", "\n", "\"a\":b",
                    "#\"_agent_ip\":", "é", " merged.mg", "Wazuh v4", "x",
                ]),
                0..24,
            ),
            bytes in proptest::collection::vec(any::<u8>(), 0..40),
        ) {
            let mut body = lines.concat().into_bytes();
            body.extend_from_slice(&bytes);
            let _ = Keepalive::parse(&body);
        }
    }
}
