//! Certificates of nodes that have expired, expire soon, or were not reloaded.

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
            let detail = format!("Node {}: {name} {verb} at {at}. Replace its files.", node.name);
            ClusterProblem {
                node: Some(node.name.to_string()),
                ..ClusterProblem::new(ProblemKind::ExpiringCertificate, severity, Some(since), detail)
            }
        })
    })
}

/// Returns the changed files that running nodes refuse. It is a warning until the next start, which may then fail.
pub(super) fn refused<'a>(control: &'a Control, scopes: &'a ReadScopes) -> impl Iterator<Item = ClusterProblem> + 'a {
    let running = control.nodes().filter(|node| node.lease_until.is_some());
    running.filter(|node| scopes.nodes.allows(Resource::Node(&node.name))).flat_map(move |node| {
        let certificates = control.notifications().node(node.id).map(|facts| &facts.certificates[..]);
        certificates.unwrap_or_default().iter().filter_map(move |certificate| {
            let refused = certificate.refused.as_ref()?;
            let detail = format!(
                "Node {} keeps its previous {}: {}. Correct the files before the node restarts.",
                node.name, certificate.name, refused.reason
            );
            Some(ClusterProblem {
                node: Some(node.name.to_string()),
                ..ClusterProblem::new(ProblemKind::RefusedCertificate, Severity::Warning, Some(refused.since), detail)
            })
        })
    })
}
