//! Conditions for the upgrade of an agent from 4.x to Wazuh 5.x (`docs/internals/agent-protocol-5.md`, section 7).
//!
//! After this upgrade, the agent has no connection. It sends requests with its old key, from its old address.

use std::net::SocketAddr;

use crate::agent::{AddressPattern, Agent};
use crate::base::{AgentVersion, MigrationRefusal};
use crate::command::Upgrade;

/// First version whose agents have no connection.
const FIRST: AgentVersion = AgentVersion::new(5, 0, 0);

/// Oldest version that can be upgraded to it.
const OLDEST: AgentVersion = AgentVersion::new(4, 14, 0);

impl Upgrade {
    /// Returns whether the upgrade installs Wazuh 5.x. The file name of a release package contains its version. Other
    /// package files count as 4.x.
    pub fn installs_wazuh_5(&self) -> bool {
        let version = match self {
            Self::Release(release) => Some(release.version.as_str()),
            Self::File(file) => file.name.as_str().strip_prefix("wazuh_agent_"),
        };
        version.and_then(|version| version.parse::<AgentVersion>().ok()).is_some_and(|version| version >= FIRST)
    }
}

impl Agent {
    /// Returns whether the agent has reported a version from 5.0 on.
    pub fn has_wazuh_5(&self) -> bool {
        self.reported_version().is_some_and(|version| version >= FIRST)
    }

    /// Returns all reasons why the agent cannot be upgraded to Wazuh 5.x. There is none if it has this version already,
    /// or if its version is unknown.
    pub fn migration_refusals(&self) -> impl Iterator<Item = MigrationRefusal> + use<> {
        let is_wazuh_4 = self.reported_version().is_some_and(|version| version < FIRST);
        let found = [
            (self.reported_version() < Some(OLDEST), MigrationRefusal::Version),
            (self.key.as_binary().is_none(), MigrationRefusal::Key),
            (!self.uses_registered_address(), MigrationRefusal::Address),
        ];
        found.into_iter().filter(move |(is_found, _)| is_wazuh_4 && *is_found).map(|(_, refusal)| refusal)
    }

    fn reported_version(&self) -> Option<AgentVersion> {
        self.info.version.as_ref().and_then(|version| version.as_str().parse().ok())
    }

    /// Returns whether the agent is connected from an address that its registration permits. Without a connection, this
    /// is unknown, and the result is `true`.
    fn uses_registered_address(&self) -> bool {
        let peer = self.session.as_ref().and_then(|session| session.peer.as_str().parse::<SocketAddr>().ok());
        let registered = self.address.as_str().parse().unwrap_or(AddressPattern::Any);
        peer.is_none_or(|peer| registered.admits(peer.ip()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ShortText;
    use crate::command::{PackageFile, Release};
    use crate::testing::Script;

    #[test]
    fn upgrade_to_wazuh_5_is_detected_by_version_or_file_name() {
        let release = |version: &str| {
            Upgrade::Release(Release {
                version: ShortText::truncated(version),
                force: false,
                kind: None,
                fallback_kind: None,
            })
        };
        let file = |name: &str| Upgrade::File(PackageFile { name: ShortText::truncated(name), installer: None });
        for upgrade in [release("v5.0.0"), release("v5.1.2"), file("wazuh_agent_v5.0.0_linux_x86_64.deb.wpk")] {
            assert!(upgrade.installs_wazuh_5(), "{upgrade:?}");
        }
        for upgrade in
            [release("v4.14.9"), file("wazuh_agent_v4.14.9_windows.wpk"), file("v5.0.0.wpk"), file("custom.wpk")]
        {
            assert!(!upgrade.installs_wazuh_5(), "{upgrade:?}");
        }
    }

    #[test]
    fn all_reasons_are_returned_at_once() {
        let mut script = Script::new();
        script.node(1);
        let (agent, _) = script.connected_with(1, "Wazuh v4.14.0");
        let usable = (*script.agent(agent)).clone();
        let refusals = |change: &dyn Fn(&mut Agent)| {
            let mut agent = usable.clone();
            change(&mut agent);
            agent.migration_refusals().collect::<Vec<_>>()
        };
        let version = |agent: &mut Agent, version: &str| {
            agent.info.set_version(&ShortText::truncated(version));
        };
        let address = |agent: &mut Agent, address: &str| agent.address = address.parse().expect("an address");
        let spoil = |agent: &mut Agent| {
            agent.key = "0F".repeat(32).parse().expect("a key");
            address(agent, "10.0.0.0/8");
        };
        assert_eq!(refusals(&|_| {}), []);
        assert_eq!(refusals(&|agent| version(agent, "Wazuh v4.13.1")), [MigrationRefusal::Version]);
        assert_eq!(refusals(&spoil), [MigrationRefusal::Key, MigrationRefusal::Address]);
        assert_eq!(refusals(&|agent| address(agent, "127.0.0.0/8")), []);
        let is_offline = |agent: &mut Agent| {
            address(agent, "10.0.0.1");
            agent.session = None;
        };
        assert_eq!(refusals(&is_offline), [], "its address is unknown");
        let has_moved = |agent: &mut Agent| {
            spoil(agent);
            version(agent, "Wazuh v5.0.0");
        };
        assert_eq!(refusals(&has_moved), []);
    }
}
