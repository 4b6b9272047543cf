//! Certificates of nodes that have expired or expire soon.

use std::time::Duration;

use muster_api::ApiTimestamp;
use muster_control::{Control, Resource};

use super::Found;
use crate::routes::commands::representation::Sight;

/// Returns the certificates that have expired, or expire `within` this time. Each node reports its own.
pub(super) fn expiring<'a>(
    control: &'a Control,
    sight: &'a Sight,
    within: Duration,
) -> impl Iterator<Item = Found> + 'a {
    let (now, last) = (control.clock(), control.clock().plus(within.into()));
    control.nodes().filter(|node| sight.nodes.allows(Resource::Node(&node.name))).flat_map(move |node| {
        let certificates = control.notifications().node(node.id).map(|facts| &facts.certificates[..]);
        let expiring =
            certificates.unwrap_or_default().iter().filter(move |certificate| certificate.expires_at <= last);
        expiring.map(move |certificate| {
            let verb = if certificate.expires_at < now { "expired" } else { "expires" };
            let (name, at) = (&certificate.name, ApiTimestamp::seconds(certificate.expires_at));
            let detail = format!("Node {}: {name} {verb} at {at}. Replace it, and restart the node.", node.name);
            Found { node: Some(node.name.to_string()), ..Found::new("expiring_certificate", detail) }
        })
    })
}
