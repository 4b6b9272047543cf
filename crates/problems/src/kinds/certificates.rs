//! Certificates of nodes that have expired, expire soon, or were not reloaded.

use muster_control::{CertificateFact, ConditionKey, Control, NodeId, NotificationKind, Timestamp};

use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::kind::{Kind, Occurrences, Pace, Subject};
use crate::problem::{Object, Problem, Severity};
use crate::time_format::iso;

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "expiring_certificate",
        meaning: "A node's certificate has expired, or is in the last quarter of its lifetime and expires within 30 days. To use a fixed warning period instead, set notify.certificate_expiry.",
        severity: "critical once expired, otherwise warning",
        subject: Subject::Nodes,
        find: expiring,
        advice: Advice {
            action: "Renew the certificate",
            steps: &[step(
                "Replace the certificate and key files on the node's host. The node reloads them automatically. To renew a peer certificate, which the nodes use with each other, run this command.",
                "muster certs renew --dir AUTHORITY_DIRECTORY /etc/muster/node-ID.pem",
            )],
            page: None,
        },
        manual: "docs/operations/certificates.md#renew-a-certificate",
        titles: ["A certificate on {} expires soon", "{} nodes have certificates that expire soon"],
        pace: Pace::Collected,
        released: Some(Occurrences {
            detail: "Replace the certificate and key files.",
            current: last_expiry,
            amend: None,
        }),
        alert: Some("MusterCertificateExpires"),
    },
    Kind {
        name: "refused_certificate",
        meaning: "A node could not load its new certificate files, and is still using the previous certificate. The node may fail to start after a restart.",
        severity: "warning",
        subject: Subject::Nodes,
        find: refused,
        advice: Advice {
            action: "Fix the certificate",
            steps: &[step(
                "On the node's host, fix the certificate files or restore the previous files. The node retries automatically. Do not restart the node until it has loaded the certificate.",
                "{log} | grep 'certificate not reloaded'",
            )],
            page: None,
        },
        manual: "docs/operations/certificates.md#if-a-node-refuses-the-new-files",
        titles: ["Certificate reload failed on {}", "{} certificates failed to reload"],
        pace: Pace::Collected,
        released: None,
        alert: Some("MusterCertificateRefused"),
    },
];

fn certificates(control: &Control, node: NodeId) -> impl Iterator<Item = &CertificateFact> {
    control.notifications().node(node).into_iter().flat_map(|reported| &reported.certificates)
}

/// Returns the time from which a certificate is a problem.
fn due_at(facts: &Facts<'_>, certificate: &CertificateFact) -> Timestamp {
    let before = facts.limits.certificate_warning(certificate.lifetime);
    Timestamp::from_millis(certificate.expires_at.as_millis().saturating_sub(before.get()))
}

fn expiring(facts: &Facts<'_>) -> Vec<Problem> {
    let mut problems = Vec::new();
    for node in facts.nodes() {
        let due: Vec<_> = certificates(facts.control, node.id).filter(|one| due_at(facts, one) <= facts.now).collect();
        let dates: Vec<_> = due.iter().map(|one| format!("{} on {}", one.name, iso(one.expires_at))).collect();
        for certificate in due {
            let (verb, severity, since) = if certificate.expires_at < facts.now {
                ("expired", Severity::Critical, certificate.expires_at)
            } else {
                // The node may have got the certificate with its last start.
                ("expires", Severity::Warning, due_at(facts, certificate).max(node.started_at))
            };
            let (name, at) = (&certificate.name, iso(certificate.expires_at));
            let detail = format!("{}: {name} {verb} at {at}. Replace the certificate and key files.", node.name);
            let object = Object::node(node, Some(dates.join(", ")));
            problems.push(Problem::of(vec![object], severity, Some(since), detail).at(node));
        }
    }
    problems
}

/// Returns the expiry of the node's certificate that became a problem last. A reported one counts until it is
/// replaced, because earlier versions report some certificates sooner.
fn last_expiry(facts: &Facts<'_>, node: u64) -> Option<u64> {
    if facts.limits.certificate_expiry.is_some_and(|before| before.is_zero()) {
        return None;
    }
    let key = ConditionKey { kind: NotificationKind::ExpiringCertificate, object: node };
    let reported = facts.control.notifications().occurrence(key).map(Timestamp::from_millis);
    let counts = |one: &&CertificateFact| due_at(facts, one) <= facts.now || Some(one.expires_at) == reported;
    let last = certificates(facts.control, NodeId::new(node)).filter(counts).max_by_key(|one| due_at(facts, one));
    last.map(|one| one.expires_at.as_millis())
}

fn refused(facts: &Facts<'_>) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (node, reported) in facts.running_nodes() {
        for CertificateFact { name, refused, .. } in &reported.certificates {
            let Some(refused) = refused else { continue };
            let detail = format!(
                "{} is still using its previous {name}: {}. Fix the files before the node restarts.",
                node.name, refused.reason
            );
            problems.push(Problem::of_part(node, name.as_str(), Severity::Warning, Some(refused.since), detail));
        }
    }
    problems
}
