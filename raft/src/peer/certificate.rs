//! Node identities in certificates.

use muster_control::{NodeId, Timestamp};
use rustls::pki_types::UnixTime;
use x509_parser::certificate::Validity;
use x509_parser::extensions::GeneralName;

use crate::config::ClusterId;

/// Returns the node that the SAN URI `raft://<cluster_id>/<node_id>` of a certificate names. Returns `None` if no URI,
/// or more than one, names a node of this cluster.
pub(crate) fn node_in(certificate: &[u8], cluster: &ClusterId) -> Option<NodeId> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let names = certificate.subject_alternative_name().ok()??;
    let mut nodes = names.value.general_names.iter().filter_map(|name| match name {
        GeneralName::URI(uri) => node_in_uri(uri, cluster),
        _ => None,
    });
    let node = nodes.next()?;
    nodes.next().is_none().then_some(node)
}

/// Checks whether a certificate is valid at this time.
///
/// # Errors
/// The reason, and what to do.
pub(crate) fn check_time(certificate: &[u8], now: UnixTime) -> Result<(), String> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).map_err(|error| error.to_string())?;
    let Validity { not_before, not_after } = certificate.validity();
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now < not_before.timestamp() {
        return Err(format!("it is not valid before {not_before}: check the clock of this machine"));
    }
    if now > not_after.timestamp() {
        return Err(format!("it expired on {not_after}: create a new one, for example with `muster certs node`"));
    }
    Ok(())
}

/// Returns the date on which a certificate expired, or `None` if it is still valid at this time.
pub(crate) fn expired_on(certificate: &[u8], now: Timestamp) -> Option<String> {
    let not_after = x509_parser::parse_x509_certificate(certificate).ok()?.1.validity().not_after;
    (i128::from(now.as_millis() / 1000) > i128::from(not_after.timestamp())).then(|| not_after.to_string())
}

/// Returns the URI that identifies a node.
pub(crate) fn uri_of(cluster: &ClusterId, node: NodeId) -> String {
    format!("raft://{cluster}/{node}")
}

fn node_in_uri(uri: &str, cluster: &ClusterId) -> Option<NodeId> {
    let node = NodeId::new(uri.rsplit_once('/')?.1.parse().ok()?);
    // Compare the whole URI, because `007` and `+7` also parse as 7.
    (uri == uri_of(cluster, node)).then_some(node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_uri_of_this_cluster_names_a_node() {
        let cluster: ClusterId = "prod".parse().expect("valid");
        assert_eq!(node_in_uri("raft://prod/7", &cluster), Some(NodeId::new(7)));
        for uri in ["raft://other/7", "raft://prod/07", "raft://prod/+7", "http://prod/7", "raft://prod/7/", "7", ""] {
            assert_eq!(node_in_uri(uri, &cluster), None, "{uri}");
        }
    }
}
