//! Nodes at which a machine on the internet may be able to enroll without a password.

use std::net::{IpAddr, SocketAddr};

use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::installation::Installation;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::{Object, Problem, Severity};

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "open_enrollment",
    meaning: "Agents can enroll without a password or certificate, and the enrollment port listens on a public address. 0.0.0.0 and :: count too, because a public address may be forwarded to the host.",
    severity: "critical; warning for 0.0.0.0 and ::, unless node.address is a public IP address",
    subject: Subject::Nodes,
    find: |facts| Vec::from_iter(open_enrollment(facts)),
    advice: Advice {
        action: "Set a password",
        steps: &[
            step(
                "Put the same password in a file on each node, with the same owner and mode as muster.toml. Then add this line under [enrollment] in muster.toml, and remove allow_no_password.",
                "password_file = \"/etc/muster/enrollment.password\"",
            ),
            step(
                "Restart the nodes one at a time. Enrolled agents keep their keys. New agents need the password in etc/authd.pass.",
                "{muster} serve --config /etc/muster/muster.toml --check &&\n{restart}",
            )
            .only(Installation::HOSTS),
            step(
                "Restart the nodes one at a time. Enrolled agents keep their keys. New agents need the password in etc/authd.pass.",
                "{restart}",
            )
            .only(Installation::CONTAINERS),
        ],
        page: None,
    },
    manual: "docs/reference/security.md#enrollment",
    titles: ["Enrollment needs no password on {}", "Enrollment needs no password on {} nodes"],
    pace: Pace::Collected,
    released: None,
    alert: None,
}];

/// Returns the running nodes with open enrollment on a public address. They are one problem, because they usually have
/// one configuration.
fn open_enrollment(facts: &Facts<'_>) -> Option<Problem> {
    let open = facts.running_nodes().filter_map(|(node, reported)| {
        let open = reported.open_enrollment.as_ref()?;
        let listen: SocketAddr = open.listen.as_str().parse().ok()?;
        Some((severity(listen.ip(), node.address.as_str())?, node, listen, open.since))
    });
    let open: Vec<_> = open.collect();
    let (severity, node, listen, _) = open.iter().min_by_key(|(severity, ..)| severity)?;
    let names = open.iter().map(|(_, node, ..)| node.name.as_str()).collect::<Vec<_>>().join(", ");
    let meaning = if listen.ip().is_unspecified() { "every address of the host" } else { "a public address" };
    let detail = format!(
        "Enrollment needs no password on {names}. Any machine that can reach {listen} ({meaning}) can enroll. Set enrollment.password_file, or listen on a private address."
    );
    let since = open.iter().map(|(.., since)| *since).min();
    let objects = open.iter().map(|(_, node, listen, _)| Object::node(node, Some(listen.to_string()))).collect();
    Some(Problem { count: Some(open.len()), ..Problem::of(objects, *severity, since, detail).at(node) })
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
            assert_eq!([of(all, "10.0.0.1"), of(all, "node-1")], [Some(Severity::Warning); 2]);
            assert_eq!(of(all, "203.0.113.7"), Some(Severity::Critical));
        }
    }
}
