//! Protocol differences between agent versions (`docs/internals/agent-protocol.md`, section 0.1). From version 5.0 on, agents use
//! another protocol (`docs/internals/agent-protocol-5.md`).

use std::str::FromStr;
use std::time::Duration;

use muster_wazuh::v4::{AgentVersion, NotAVersion, Startup};

/// Version of an agent, which determines its protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(AgentVersion);

impl Release {
    /// One version for each variant of the protocol.
    pub const REFERENCE_VERSIONS: [Self; 5] =
        [Self::new(3, 13, 6), Self::new(4, 1, 5), Self::new(4, 3, 11), Self::new(4, 12, 0), Self::LATEST];

    /// Version that was used to verify the protocol (`docs/internals/agent-protocol.md`, section 11).
    pub const LATEST: Self = Self::new(4, 14, 7);

    /// First version that sends HTTPS requests to port 1517, and uses neither port 1514 nor 1515.
    pub const FIRST_HTTPS: Self = Self::new(5, 0, 0);

    const fn new(major: u32, minor: u32, patch: u32) -> Self {
        Self(AgentVersion::new(major, minor, patch))
    }

    fn is_at_least(self, major: u32, minor: u32, patch: u32) -> bool {
        self.0 >= AgentVersion::new(major, minor, patch)
    }

    /// Returns the version number.
    pub fn version(self) -> AgentVersion {
        self.0
    }

    /// Returns whether the agent sends HTTPS requests.
    pub fn uses_https(self) -> bool {
        self >= Self::FIRST_HTTPS
    }

    /// Returns the content of the startup message. Agents before 4.6 do not report their version in it.
    pub(crate) fn startup(self) -> Startup<'static> {
        if self.is_at_least(4, 6, 0) { Startup::Version(self.0.to_string().into()) } else { Startup::Silent }
    }

    /// Returns the version in the enrollment request, if it contains one.
    pub(crate) fn enrollment_version(self) -> Option<String> {
        self.is_at_least(4, 6, 0).then(|| self.0.to_string())
    }

    /// Returns whether the agent proves its existing key when it requests a new one.
    pub(crate) fn sends_key_hash(self) -> bool {
        self.is_at_least(4, 2, 2)
    }

    /// Returns whether the agent sends a shutdown message.
    pub(crate) fn announces_shutdown(self) -> bool {
        self.is_at_least(4, 2, 0)
    }

    /// Returns whether active response commands are JSON. Earlier versions expect text.
    pub(crate) fn reads_json_commands(self) -> bool {
        self.is_at_least(4, 2, 0)
    }

    /// Returns whether the agent reports the result of an upgrade by itself.
    pub(crate) fn reports_upgrade(self) -> bool {
        self.is_at_least(4, 1, 0)
    }

    /// Returns whether the agent supports `force_reconnect`. Other versions log an unknown message.
    pub(crate) fn obeys_reconnect(self) -> bool {
        self.is_at_least(4, 3, 0)
    }

    /// Returns the event of a new process. Its location changed in 4.4.
    pub(crate) fn started(self, name: &str, address: &str) -> Vec<u8> {
        let location = if self.is_at_least(4, 4, 0) { "wazuh-agent" } else { "ossec" };
        format!("1:{location}:ossec: Agent started: '{name}->{address}'.").into_bytes()
    }

    /// Returns the default of `notify_time`.
    pub fn notify_time(self) -> Duration {
        Duration::from_secs(if self.is_at_least(4, 13, 0) && !self.uses_https() { 20 } else { 10 })
    }

    /// Returns whether the first keepalive follows `notify_time` after the first ack. Earlier versions send it
    /// immediately.
    pub(crate) fn delays_first_keepalive(self) -> bool {
        self.is_at_least(4, 14, 7)
    }

    /// Returns whether the agent reloads after it receives group files, and keeps its connection. Earlier versions
    /// restart.
    pub(crate) fn reloads_for_files(self) -> bool {
        self.is_at_least(4, 14, 0)
    }

    /// Returns whether a random line follows each keepalive.
    pub(crate) fn ends_keepalive_with_noise(self) -> bool {
        !self.is_at_least(4, 0, 0)
    }
}

impl FromStr for Release {
    type Err = NotAVersion;

    /// Parses `4.14.7`. For `4.14`, returns the version in [`Self::REFERENCE_VERSIONS`] with this major and minor version, if
    /// there is one.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let version: AgentVersion = text.parse()?;
        let is_line = text.matches('.').count() == 1;
        let reference_version = Self::REFERENCE_VERSIONS.into_iter().find(|reference_version| {
            is_line && (reference_version.0.major, reference_version.0.minor) == (version.major, version.minor)
        });
        Ok(reference_version.unwrap_or(Self(version)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_is_parsed_from_a_series_or_a_full_version() {
        assert_eq!("4.14".parse(), Ok(Release::LATEST));
        assert_eq!("v3.13".parse(), Ok(Release::new(3, 13, 6)));
        assert_eq!("4.14.0".parse(), Ok(Release::new(4, 14, 0)));
        assert_eq!("4.9".parse(), Ok(Release::new(4, 9, 0)));
        assert!("four".parse::<Release>().is_err());
    }

    #[test]
    fn protocol_differences_start_at_their_versions() {
        let release = |text: &str| text.parse::<Release>().unwrap();
        assert_eq!(release("4.5.4").startup(), Startup::Silent);
        assert_eq!(release("4.6.0").startup(), Startup::Version("v4.6.0".into()));
        assert!(!release("4.1.5").announces_shutdown() && release("4.2.0").announces_shutdown());
        assert!(!release("4.2.7").obeys_reconnect() && release("4.3.0").obeys_reconnect());
        assert!(!release("4.14.6").delays_first_keepalive() && release("4.14.7").delays_first_keepalive());
        assert!(!release("4.13.1").reloads_for_files() && release("4.14.0").reloads_for_files());
        assert_eq!(release("4.12.0").notify_time() * 2, release("4.13.0").notify_time());
        assert_eq!(release("5.0.0").notify_time() * 2, release("4.14.9").notify_time());
        assert!(!release("4.14.9").uses_https() && release("5.0").uses_https());
        assert!(release("4.3.11").started("a", "any").starts_with(b"1:ossec:ossec: "));
        assert!(release("4.4.0").started("a", "any").starts_with(b"1:wazuh-agent:ossec: "));
    }
}
