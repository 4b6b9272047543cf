//! Versions of agents. Agents report them in several formats.

use std::fmt;
use std::str::FromStr;

/// A Wazuh version. Versions are compared by their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AgentVersion {
    /// First number.
    pub major: u32,
    /// Second number.
    pub minor: u32,
    /// Third number. It is zero if the text has none.
    pub patch: u32,
}

/// Error for a text that does not start with two numbers and a dot between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid version, expected a format such as v4.14.9")]
pub struct NotAVersion;

impl AgentVersion {
    /// Returns a version with these numbers.
    pub const fn new(major: u32, minor: u32, patch: u32) -> Self {
        Self { major, minor, patch }
    }

    /// Returns whether a manager with version `manager` refuses this version as too new. Only the first two numbers
    /// count.
    pub fn is_newer_line_than(self, manager: Self) -> bool {
        (self.major, self.minor) > (manager.major, manager.minor)
    }
}

impl FromStr for AgentVersion {
    type Err = NotAVersion;

    /// Parses `4.14.9`, `v4.14.9` and `Wazuh v4.14.9`. Ignores everything after the third number.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.strip_prefix("Wazuh ").unwrap_or(text);
        let text = text.strip_prefix('v').unwrap_or(text);
        let mut numbers = text.splitn(3, '.');
        let mut number = || {
            let part = numbers.next()?;
            let digits = part.bytes().take_while(u8::is_ascii_digit).count();
            part[..digits].parse().ok()
        };
        let major = number().ok_or(NotAVersion)?;
        let minor = number().ok_or(NotAVersion)?;
        Ok(Self { major, minor, patch: number().unwrap_or(0) })
    }
}

impl fmt::Display for AgentVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { major, minor, patch } = self;
        write!(f, "v{major}.{minor}.{patch}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_version_spellings_parse_to_the_same_value() {
        for text in ["4.14.9", "v4.14.9", "Wazuh v4.14.9", "v4.14.9-rc1"] {
            assert_eq!(text.parse(), Ok(AgentVersion::new(4, 14, 9)), "{text}");
        }
        assert_eq!("v4.3".parse(), Ok(AgentVersion::new(4, 3, 0)));
        for text in ["", "v", "4", "4.", "x.1", "99999999999.1"] {
            assert_eq!(text.parse::<AgentVersion>(), Err(NotAVersion), "{text}");
        }
    }

    #[test]
    fn higher_patch_level_is_not_a_newer_minor_version() {
        let manager = AgentVersion::new(4, 14, 9);
        assert!(!AgentVersion::new(4, 14, 99).is_newer_line_than(manager));
        assert!(AgentVersion::new(4, 15, 0).is_newer_line_than(manager));
        assert!(AgentVersion::new(5, 0, 0).is_newer_line_than(manager));
        assert!(!AgentVersion::new(4, 9, 2).is_newer_line_than(manager));
    }
}
