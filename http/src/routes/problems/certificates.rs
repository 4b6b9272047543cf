//! Certificates of nodes that have expired or expire soon.

use std::time::Duration;

use muster_api::ApiTimestamp;
use muster_api::problems::{ClusterProblem, ProblemKind, Severity};
use muster_control::{Control, Millis, Resource, Timestamp};

use crate::routes::read_scopes::ReadScopes;

/// Returns the certificates that have expired, or expire `within` this time. Each node reports its own.
pub(super) fn expiring<'a>(
    control: &'a Control,
    scopes: &'a ReadScopes,
    within: Duration,
) -> impl Iterator<Item = ClusterProblem> + 'a {
    let (now, last) = (control.clock(), control.clock().plus(within.into()));
    control.nodes().filter(|node| scopes.nodes.allows(Resource::Node(&node.name))).flat_map(move |node| {
        let certificates = control.notifications().node(node.id).map(|facts| &facts.certificates[..]);
        let expiring =
            certificates.unwrap_or_default().iter().filter(move |certificate| certificate.expires_at <= last);
        expiring.map(move |certificate| {
            let (verb, severity, since) = if certificate.expires_at < now {
                ("expired", Severity::Critical, certificate.expires_at)
            } else {
                let due = certificate.expires_at.as_millis().saturating_sub(Millis::from(within).get());
                // The node may have got the certificate with its last start.
                ("expires", Severity::Warning, Timestamp::from_millis(due).max(node.started_at))
            };
            let (name, at) = (&certificate.name, ApiTimestamp::seconds(certificate.expires_at));
            let detail = format!("Node {}: {name} {verb} at {at}. Replace it, and restart the node.", node.name);
            ClusterProblem {
                node: Some(node.name.to_string()),
                ..ClusterProblem::new(ProblemKind::ExpiringCertificate, severity, Some(since), detail)
            }
        })
    })
}
