//! Enrolls the agents of a fleet, over all nodes.

use anyhow::Context;
use futures_util::TryStreamExt;
use muster_simulator::Enroller;
use muster_wazuh::v4::ClientKeyLine;

use crate::site::Site;

/// Concurrent enrollments.
const CONNECTIONS: usize = 64;

/// Enrolls this number of agents. Returns them in the order of their ids.
///
/// # Errors
/// If an enrollment fails.
pub(crate) async fn enroll(site: &Site, agents: usize) -> anyhow::Result<Vec<ClientKeyLine>> {
    eprintln!("  enrolling {agents} agents");
    let names = (0..agents).map(|number| format!("workstation-{number:06}"));
    let enroller = Enroller::new(site.enrollments());
    let enrolled = enroller.enroll_all(names, CONNECTIONS).try_collect().await;
    let mut identities: Vec<ClientKeyLine> = enrolled.context("an enrollment failed")?;
    identities.sort_by(|a, b| (a.id.len(), &a.id).cmp(&(b.id.len(), &b.id)));
    Ok(identities)
}
