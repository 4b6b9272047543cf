//! Connects the listener for agents of Wazuh 5.x with the API and the gateway, so that the crates do not depend on each
//! other.

use std::fmt;
use std::sync::Arc;

use muster_control::{Agent, AgentInfo, EnrollmentTokenId, EnrollmentTokenSecret, Upgrade};
use muster_gateway::v5::{EnrollmentLines, EventReceiver, PackageResult, PackageSource, UpgradePackage};
use muster_gateway::{EventForwarder, Packages};
use muster_http::EnrollmentLineWriter;
use muster_spool::Refusal;
use muster_wazuh::v5::Event;

/// Writes enrollment tokens for the API.
#[derive(Debug)]
pub(super) struct Lines(pub(super) EnrollmentLines);

impl EnrollmentLineWriter for Lines {
    fn write(&self, address: &str, id: EnrollmentTokenId, secret: EnrollmentTokenSecret) -> Result<String, String> {
        self.0.write(address, id, secret).map_err(|error| error.to_string())
    }
}

/// Upgrade packages of the gateway for 4.x agents.
pub(super) struct PackageFiles(pub(super) Arc<Packages>);

impl fmt::Debug for PackageFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PackageFiles").finish_non_exhaustive()
    }
}

impl PackageSource for PackageFiles {
    fn find(&self, upgrade: &Upgrade, report: &AgentInfo) -> Option<PackageResult> {
        let found = self.0.find(upgrade, report)?;
        Some(found.map(|package| {
            let (name, sha1) = (package.name.clone(), package.sum.clone());
            UpgradePackage { name, sha1, content: package.content.clone() }
        }))
    }
}

/// Analysis daemon of the Wazuh 4.x manager beside this node.
#[derive(Debug)]
pub(super) struct AnalysisDaemon(pub(super) EventForwarder);

impl EventReceiver for AnalysisDaemon {
    fn receive(&self, agent: &Agent, events: &[Event<'_>]) -> Result<(), Refusal> {
        let text = |event: &Event<'_>| (event.queue, [&event.location[..], b":", &event.message[..]].concat());
        self.0.forward(agent, events.iter().map(text))
    }
}
