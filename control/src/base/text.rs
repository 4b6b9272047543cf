//! Validated strings. They are created only by parsing, also when they are decoded, so every value is valid.
//!
//! Clones share their text. The types in the record of every agent store up to 23 bytes without an allocation.

mod client_key;
mod foreign_user;

use std::borrow::Borrow;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};
use smol_str::SmolStr;

pub use self::client_key::ClientKey;

/// Reason why a text is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a valid {kind}: {rule}")]
pub struct InvalidText {
    kind: &'static str,
    rule: &'static str,
}

macro_rules! text {
    ($(#[$doc:meta])* $name:ident($repr:ty), $kind:literal, $rule:literal, $valid:expr) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name($repr);

        impl $name {
            /// Returns the text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = InvalidText;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                let valid: fn(&str) -> bool = $valid;
                if valid(text) {
                    Ok(Self(text.into()))
                } else {
                    Err(InvalidText { kind: $kind, rule: $rule })
                }
            }
        }

        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:?}", &self.0)
            }
        }

        impl<C> Encode<C> for $name {
            fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
                e.str(&self.0)?.ok()
            }
        }

        impl<'b, C> Decode<'b, C> for $name {
            fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
                let position = d.position();
                d.str()?.parse().map_err(|error| decode::Error::custom(error).at(position))
            }
        }
    };
}

text! {
    /// Name of an agent: 1 to 128 of `A-Z a-z 0-9 - _ . %`. Names are unique and case-sensitive. A manager uses them in
    /// paths, so `.` and `..` are invalid.
    AgentName(SmolStr), "agent name", "1 to 128 of A-Z a-z 0-9 - _ . % and not '.' or '..'",
    |text| (1..=128).contains(&text.len()) && ![".", ".."].contains(&text)
        && text.bytes().all(|byte| is_word(byte) || byte == b'%')
}
text! {
    /// Name of a group: 1 to 255 of `A-Z a-z 0-9 - _ .`, but not `.`, `..` or `all`. Names are case-sensitive.
    GroupName(Arc<str>), "group name", "1 to 255 of A-Z a-z 0-9 - _ . and not '.', '..' or 'all'",
    |text| (1..=255).contains(&text.len()) && ![".", "..", "all"].contains(&text) && text.bytes().all(is_word)
}
text! {
    /// Name of a node for operators and clients: 1 to 64 of `A-Z a-z 0-9 - _ .`.
    NodeName(Arc<str>), "node name", "1 to 64 of A-Z a-z 0-9 - _ .",
    |text| (1..=64).contains(&text.len()) && text.bytes().all(is_word)
}
text! {
    /// Name of an API user: 1 to 64 printable characters without spaces or `:`.
    UserName(Arc<str>), "user name", "1 to 64 printable characters without spaces or ':'",
    |text| (1..=64).contains(&text.len()) && text.chars().all(|c| !c.is_control() && !c.is_whitespace() && c != ':')
}
text! {
    /// Name of a role, a policy or a rule: 1 to 64 of `A-Z a-z 0-9 _ . % -`. Names are case-sensitive.
    ObjectName(Arc<str>), "name", "1 to 64 of A-Z a-z 0-9 _ . % -",
    |text| (1..=64).contains(&text.len()) && text.bytes().all(|byte| is_word(byte) || byte == b'%')
}
text! {
    /// Condition of a rule on the authorization context: a JSON object as text, at most 16 KiB.
    ///
    /// The proposer parses it and writes it in a normalized form, so that equal conditions are equal texts.
    RuleText(Arc<str>), "rule", "a JSON object of at most 16 KiB",
    |text| text.len() <= 16 * 1024 && text.starts_with('{') && text.ends_with('}')
}
text! {
    /// Registered address of an agent: `any`, an IP address, or a network `address/prefix`.
    ///
    /// IPv4 has the dotted form. IPv6 is fully expanded, in upper case (`docs/internals/agent-protocol.md`, section 1.5). The
    /// proposer normalizes the address. This type checks only its characters and length.
    RegisteredAddress(Arc<str>), "registered address", "'any', an address, or address/prefix",
    |text| text == "any" || (2..=64).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_hexdigit() || b".:/".contains(&byte))
}
text! {
    /// Name of an active response: 1 to 255 letters, digits and `_ . \\ / : -`, with an optional `!` before them and
    /// without `..`.
    ///
    /// The set of letters beyond ASCII depends on the Unicode version, so the proposer checks them. This type checks
    /// only ASCII characters.
    ResponseName(Arc<str>), "active response", "1 to 255 letters, digits and _ . \\ / : - behind at most one '!', without '..'",
    |text| {
        let name = text.strip_prefix('!').unwrap_or(text);
        (1..=255).contains(&name.len()) && !name.contains("..")
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || !byte.is_ascii() || br"_.\/:-".contains(&byte))
    }
}
text! {
    /// Alert for an active response: a JSON object of at most 64 KiB. The proposer writes valid JSON. This type
    /// checks only the length and the braces.
    AlertText(Arc<str>), "alert", "a JSON object of at most 64 KiB",
    |text| text.len() <= 65_536 && text.starts_with('{') && text.ends_with('}') && !text.contains(char::is_control)
}
text! {
    /// Argument of an active response, at most 64 KiB.
    ArgumentText(SmolStr), "argument", "at most 64 KiB",
    |text| text.len() <= 65_536
}
text! {
    /// Text from agents or operators, at most 1024 bytes.
    ShortText(SmolStr), "label", "at most 1024 bytes",
    |text| text.len() <= ShortText::LIMIT
}

/// Prefix of the names of analysis daemons. Users of the API have names without `@`.
const ANALYSIS_DAEMON: &str = "analysis@";

/// Prefix of the names of retention policies.
const RETENTION: &str = "retention@";

/// Prefix of the names of machines that enroll.
const ENROLLMENT: &str = "enrollment@";

/// Prefix of the names in audit records that have no other author.
const AUDIT: &str = "audit@";

/// Prefix of the names of people who log in with single sign-on.
const SSO: &str = "sso/";

/// Prefixes of all names that the cluster gives to others than users.
const RESERVED: [&str; 4] = [ANALYSIS_DAEMON, RETENTION, ENROLLMENT, AUDIT];

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)
}

impl AgentName {
    /// Returns whether agents can enroll with this name. As with Wazuh, only operators can give other names, which need a
    /// later feature level.
    pub fn is_plain(&self) -> bool {
        !self.0.contains('%') && !self.is_short_or_dotted()
    }

    /// Returns whether the name has only one character, or begins with a dot.
    pub(crate) fn is_short_or_dotted(&self) -> bool {
        self.0.len() == 1 || self.0.starts_with('.')
    }
}

impl GroupName {
    /// Returns the default group, which always exists. It contains the agents without another group.
    pub fn default_group() -> Self {
        Self("default".into())
    }

    /// Returns the empty group in which a Wazuh manager keeps the agents that wait for the default group. Wazuh would give
    /// the default group, with its secrets, to an agent without a group. The cluster itself needs no such group.
    pub fn waiting_group() -> Self {
        Self("muster-waiting".into())
    }

    /// Returns whether this is the default group.
    pub fn is_default(&self) -> bool {
        self.as_str() == "default"
    }
}

impl UserName {
    /// Returns the name under which the analysis daemon of a node issues commands. The API accepts no user with this
    /// name.
    pub fn of_analysis_daemon(node: &NodeName) -> Self {
        let mut name = format!("{ANALYSIS_DAEMON}{node}");
        name.truncate(64); // node names are ASCII
        Self(name.into())
    }

    /// Returns the name under which the retention policy of a group removes agents. `None` is the policy for all agents.
    /// The API accepts no user with this name.
    pub fn of_retention(group: Option<&GroupName>) -> Self {
        let mut name = format!("{RETENTION}{}", group.map_or("all", GroupName::as_str));
        name.truncate(64); // group names are ASCII
        Self(name.into())
    }

    /// Returns the name for a machine that enrolled with this agent name. The API accepts no user with this name.
    pub fn of_enrollment(agent: &AgentName) -> Self {
        let mut name = format!("{ENROLLMENT}{agent}");
        name.truncate(64); // agent names are ASCII
        Self(name.into())
    }

    /// Returns the name for a person with this name at the identity provider, or `None` if it is not a valid user name.
    /// The API accepts no other user with such a name.
    pub fn of_sso(person: &str) -> Option<Self> {
        format!("{SSO}{person}").parse().ok()
    }

    /// Returns whether the name is reserved for people who log in with single sign-on.
    pub fn is_of_sso(&self) -> bool {
        self.0.starts_with(SSO)
    }

    /// Returns the name in an audit record that has no other author, such as `audit@cluster`. The API accepts no user
    /// with this name.
    pub(crate) fn of_audit(word: &'static str) -> Self {
        Self(format!("{AUDIT}{word}").into())
    }

    /// Returns the name in the audit record of a failed login of an unknown user.
    pub fn of_unknown_user() -> Self {
        Self::of_audit("unknown")
    }

    /// Returns the owner of this author's shares of the audit log. All policies have one, and so have all machines and
    /// all daemons.
    pub(crate) fn audit_owner(&self) -> Self {
        let prefix = RESERVED.into_iter().find(|prefix| self.0.starts_with(prefix));
        prefix.map_or_else(|| self.clone(), |prefix| Self(prefix.into()))
    }

    /// Returns whether the cluster gives this name to a policy, a machine or a daemon. Otherwise it is that of a user.
    pub fn is_reserved(&self) -> bool {
        RESERVED.iter().any(|prefix| self.0.starts_with(prefix))
    }

    /// Returns whether this is the name of an analysis daemon.
    pub fn is_analysis_daemon(&self) -> bool {
        self.0.starts_with(ANALYSIS_DAEMON)
    }
}

impl RegisteredAddress {
    /// Returns the address without a restriction.
    pub fn any() -> Self {
        Self("any".into())
    }

    /// Returns whether there is no restriction. Several agents may share this value.
    pub fn is_any(&self) -> bool {
        &*self.0 == "any"
    }

    /// Returns whether this is a single address. Several agents may share `any` and a network, but no single address.
    pub fn is_single(&self) -> bool {
        !self.is_any() && !self.0.contains('/')
    }
}

impl ShortText {
    /// Largest length, in bytes.
    pub const LIMIT: usize = 1024;

    /// Truncates `text` to the limit, at a character boundary.
    pub fn truncated(text: &str) -> Self {
        Self(text[..text.floor_char_boundary(Self::LIMIT)].into())
    }
}

impl From<&AgentName> for ShortText {
    fn from(name: &AgentName) -> Self {
        Self(name.0.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{FeatureLevel, Leveled as _};

    #[test]
    fn names_are_validated_as_agents_do() {
        for good in ["ab", "web-01", "a.b_c", "kiosk%07", "a", ".ab", &"x".repeat(128)] {
            assert!(good.parse::<AgentName>().is_ok(), "{good:?}");
        }
        for bad in ["", ".", "..", "a b", "ä1", "a'b", &"x".repeat(129)] {
            assert!(bad.parse::<AgentName>().is_err(), "{bad:?}");
        }
        for (name, level) in [
            ("ab", FeatureLevel::FIRST),
            ("a%", FeatureLevel::LIMITS_AND_AUDIT),
            ("a", FeatureLevel::V0_7),
            (".a%", FeatureLevel::V0_7),
        ] {
            let name: AgentName = name.parse().unwrap();
            assert_eq!((name.level(FeatureLevel::FIRST), name.is_plain()), (level, level == FeatureLevel::FIRST));
        }
    }

    #[test]
    fn active_response_names_cannot_contain_a_path() {
        for good in ["!firewall-drop", "restart-wazuh0", r"!a\b.exe", "!c:/x_y", "\u{e4}\u{2028}", &"x".repeat(255)] {
            assert!(good.parse::<ResponseName>().is_ok(), "{good:?}");
        }
        for bad in ["", "!", "!!x", "!../x", "a b", "a;b", "a\n", &"x".repeat(256)] {
            assert!(bad.parse::<ResponseName>().is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_network_is_no_single_address() {
        for (text, is_single) in [("any", false), ("10.1.1.0/24", false), ("FD00::/8", false), ("10.0.0.5", true)] {
            assert_eq!(text.parse::<RegisteredAddress>().expect("valid").is_single(), is_single, "{text}");
        }
    }

    #[test]
    fn decoding_refuses_what_parsing_refuses() {
        let bytes = minicbor::to_vec("a b").expect("encoding into memory cannot fail");
        assert!(minicbor::decode::<AgentName>(&bytes).is_err());
    }

    #[test]
    fn labels_are_cut_at_a_character() {
        let long = "ä".repeat(600);
        assert_eq!(ShortText::truncated(&long).as_str().len(), 1024);
    }
}
