//! Differences between agents of different versions (`docs/internals/agent-protocol.md`, section 0.1).

use muster_wazuh::v4::{AgentVersion, Startup};

/// Version of an agent, which determines its protocol variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Release(AgentVersion);

impl Release {
    /// One version for each variant of the protocol.
    pub(crate) const ALL: [Self; 5] =
        [Self::new(3, 13, 6), Self::new(4, 1, 5), Self::new(4, 3, 11), Self::new(4, 12, 0), Self::LATEST];

    pub(crate) const LATEST: Self = Self::new(4, 14, 7);

    const fn new(major: u32, minor: u32, patch: u32) -> Self {
        Self(AgentVersion::new(major, minor, patch))
    }

    fn is_at_least(self, major: u32, minor: u32) -> bool {
        self.0 >= AgentVersion::new(major, minor, 0)
    }

    /// Returns the startup. Agents before 4.6 do not report their version in it.
    pub(crate) fn startup(self) -> Startup<'static> {
        if self.is_at_least(4, 6) { Startup::Version(self.0.to_string().into()) } else { Startup::Silent }
    }

    /// Returns whether the agent sends a shutdown message. Agents before 4.2 do not.
    pub(crate) fn announces_shutdown(self) -> bool {
        self.is_at_least(4, 2)
    }

    /// Returns whether execd accepts JSON. Agents before 4.2 accept only the text format.
    pub(crate) fn reads_json(self) -> bool {
        self.is_at_least(4, 2)
    }

    /// Returns whether the agent knows `force_reconnect`. Agents before 4.3 do not.
    pub(crate) fn obeys_reconnect(self) -> bool {
        self.is_at_least(4, 3)
    }

    /// Returns the event of a new process. Its location differs since 4.4.
    pub(crate) fn started(self, name: &str, address: &str) -> Vec<u8> {
        let location = if self.is_at_least(4, 4) { "wazuh-agent" } else { "ossec" };
        format!("1:{location}:ossec: Agent started: '{name}->{address}'.").into_bytes()
    }

    /// Returns the body of a keepalive from an agent without files.
    pub(crate) fn keepalive(self) -> Vec<u8> {
        self.keepalive_with("x")
    }

    /// Returns the body of a keepalive with the checksum of the files. The oldest agents add a random line.
    pub(crate) fn keepalive_with(self, checksum: &str) -> Vec<u8> {
        let system = "Linux |vm |6.1 |#1 SMP |x86_64 [Debian GNU/Linux|debian: 12 (bookworm)]";
        let tail = if self.is_at_least(4, 0) { "" } else { "1834562" };
        format!("{system} - {}\n{checksum} merged.mg\n{tail}", self.product()).into_bytes()
    }

    /// Returns the version in the format of the agent info.
    pub(crate) fn product(self) -> String {
        format!("Wazuh {}", self.0)
    }
}
