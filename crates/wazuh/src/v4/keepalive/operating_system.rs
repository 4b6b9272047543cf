//! The operating system in the first part of a keepalive (`docs/internals/agent-protocol.md`, section 4.4).
//!
//! Agents send one of these formats:
//!
//! ```text
//! sysname |nodename |release |version |machine [os_name|platform: os_version (codename)]
//! sysname nodename release version machine
//! Microsoft Windows ... [Ver: 10.0.17763.5329]
//! Microsoft Windows ... [Ver: 10.0.20348.2227] |nodename |x86_64
//! ```

use muster_control::ShortText;

/// Known architectures, in search order.
const ARCHITECTURES: [&str; 12] =
    ["x86_64", "i386", "i686", "sparc", "amd64", "i86pc", "ia64", "AIX", "armv6", "armv7", "aarch64", "arm64"];

/// Operating system of an agent. `None` means that the agent did not send the value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OperatingSystem {
    /// Name, such as `Ubuntu` or `Microsoft Windows Server 2019 Standard`.
    pub name: Option<String>,
    /// Version, such as `22.04.3 LTS`.
    pub version: Option<String>,
    /// First number of the version as text, such as `22`.
    pub major: Option<String>,
    /// Second number of the version, or the number of the service pack, such as `04`.
    pub minor: Option<String>,
    /// Code name, such as `Jammy Jellyfish`.
    pub codename: Option<String>,
    /// Platform, such as `ubuntu` or `windows`.
    pub platform: Option<String>,
    /// Windows only: build number, such as `17763.5329`.
    pub build: Option<String>,
    /// Complete text before the bracket.
    pub uname: Option<String>,
    /// Architecture, such as `x86_64`.
    pub arch: Option<String>,
}

impl OperatingSystem {
    /// Parses the text before ` - Wazuh v...`. It cannot fail: fields of unknown format stay empty.
    pub fn parse(text: &str) -> Self {
        if let Some((name, rest)) = text.split_once(" [Ver: ") {
            return Self::parse_windows(name, rest);
        }
        let (uname, bracket) = match text.split_once(" [") {
            Some((uname, bracket)) => (uname, Some(bracket.strip_suffix(']').unwrap_or(bracket))),
            None => (text, None),
        };
        let mut system = bracket.map(Self::parse_bracket).unwrap_or_default();
        system.arch = ARCHITECTURES.into_iter().find(|arch| uname.contains(arch)).map(str::to_owned);
        system.uname = filled(uname);
        system
    }

    /// Parses `NAME|PLATFORM: VERSION (CODENAME)`.
    fn parse_bracket(bracket: &str) -> Self {
        let (names, version) = match bracket.split_once(": ") {
            Some((names, version)) => (names, Some(version)),
            None => (bracket, None),
        };
        let (name, platform) = match names.split_once('|') {
            Some((name, platform)) => (name, filled(platform)),
            None => (names, None),
        };
        let (version, codename) = match version.and_then(|version| version.split_once(" (")) {
            Some((version, codename)) => (Some(version), filled(codename.strip_suffix(')').unwrap_or(codename))),
            None => (version, None),
        };
        let version = version.unwrap_or_default();
        let (major, rest) = leading_number(version);
        let minor = rest.strip_prefix('.').or_else(|| rest.strip_prefix("-SP")).and_then(|rest| leading_number(rest).0);
        Self { name: filled(name), platform, version: filled(version), codename, minor, major, ..Self::default() }
    }

    /// Parses `NAME [Ver: MAJOR.MINOR.BUILD] |NODENAME |ARCH`. Only agents of version 4.14.3 or later send the part
    /// after the bracket.
    fn parse_windows(name: &str, rest: &str) -> Self {
        let (version, behind) = rest.split_once(']').unwrap_or((rest, ""));
        let mut numbers = version.splitn(3, '.');
        let arch = behind.rsplit_once('|').and_then(|(_, last)| last.split_whitespace().next());
        Self {
            name: filled(name),
            version: filled(version),
            major: numbers.next().and_then(|number| leading_number(number).0),
            minor: numbers.next().and_then(|number| leading_number(number).0),
            build: numbers.next().and_then(filled),
            codename: None,
            platform: Some("windows".to_owned()),
            uname: filled(name),
            arch: arch.map(str::to_owned),
        }
    }
}

/// Converts to the type of the replicated state. It stores the uname line separately.
impl From<&OperatingSystem> for muster_control::OperatingSystem {
    fn from(system: &OperatingSystem) -> Self {
        let label = |text: &Option<String>| text.as_deref().map(ShortText::truncated);
        Self {
            name: label(&system.name),
            version: label(&system.version),
            major: label(&system.major),
            minor: label(&system.minor),
            codename: label(&system.codename),
            build: label(&system.build),
            platform: label(&system.platform),
            arch: label(&system.arch),
        }
    }
}

fn leading_number(text: &str) -> (Option<String>, &str) {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, rest) = text.split_at(digits);
    (filled(number), rest)
}

/// Returns the text, or `None` if it is empty.
pub(super) fn filled(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}
