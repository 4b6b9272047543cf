//! Nodes at which a machine on the internet may be able to enroll without a password.

use std::net::{IpAddr, SocketAddr};

use muster_api::problems::{ClusterProblem, ProblemKind, Severity};
use muster_control::{Control, Node, Resource};

use crate::routes::read_scopes::ReadScopes;

/// Returns the running nodes with open enrollment on a public address. They are one problem, because they usually have
/// one configuration.
pub(super) fn open_enrollment(control: &Control, scopes: &ReadScopes) -> Option<ClusterProblem> {
    let is_listed = |node: &&Node| node.lease_until.is_some() && scopes.nodes.allows(Resource::Node(&node.name));
    let open = control.nodes().filter(is_listed).filter_map(|node| {
        let open = control.notifications().node(node.id)?.open_enrollment.as_ref()?;
        let listen: SocketAddr = open.listen.as_str().parse().ok()?;
        Some((severity(listen.ip(), node.address.as_str())?, node, listen, open.since))
    });
    let open: Vec<_> = open.collect();
    let (severity, node, listen, _) = open.iter().min_by_key(|(severity, ..)| severity)?;
    let names = open.iter().map(|(_, node, ..)| node.name.as_str()).collect::<Vec<_>>().join(", ");
    let meaning = if listen.ip().is_unspecified() { "every address of the host" } else { "a public address" };
    let detail = format!(
        "Enrollment needs no password on {names}. Every machine that reaches {listen} ({meaning}) can become an agent. Set enrollment.password_file, or listen on a private address."
    );
    let since = open.iter().map(|(.., since)| *since).min();
    Some(ClusterProblem {
        node: Some(node.name.to_string()),
        count: Some(open.len()),
        ..ClusterProblem::new(ProblemKind::OpenEnrollment, severity.clone(), since, detail)
    })
}

/// Returns the severity of open enrollment at this address. It is `None` for a private one.
///
/// `0.0.0.0` stands for all addresses of the host. Even if they are private, a cloud or a load balancer often forwards a
/// public one to them. That is a warning, unless the node's own address is known to be public.
fn severity(listen: IpAddr, node_address: &str) -> Option<Severity> {
    if !listen.to_canonical().is_unspecified() {
        return is_public(listen).then_some(Severity::Critical);
    }
    Some(if node_address.parse().is_ok_and(is_public) { Severity::Critical } else { Severity::Warning })
}

fn is_public(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(ip) => {
            let is_shared = matches!(ip.octets(), [100, 64..=127, ..]); // RFC 6598
            !(ip.is_unspecified() || ip.is_loopback() || ip.is_private() || ip.is_link_local() || is_shared)
        }
        IpAddr::V6(ip) => {
            !(ip.is_unspecified() || ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn severity_follows_the_address() {
        let of = |listen: &str, node_address| severity(listen.parse().unwrap(), node_address);
        for private in ["127.0.0.1", "10.1.2.3", "192.168.0.1", "100.64.0.1", "::1", "fd00::5", "::ffff:10.0.0.1"] {
            assert_eq!(of(private, "203.0.113.7"), None, "{private}");
        }
        for public in ["203.0.113.7", "100.128.0.1", "2001:db8::1"] {
            assert_eq!(of(public, "node-1"), Some(Severity::Critical), "{public}");
        }
        for all in ["0.0.0.0", "::"] {
            assert_eq!([of(all, "10.0.0.1"), of(all, "node-1")], [const { Some(Severity::Warning) }; 2]);
            assert_eq!(of(all, "203.0.113.7"), Some(Severity::Critical));
        }
    }
}
