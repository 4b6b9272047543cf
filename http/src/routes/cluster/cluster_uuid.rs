//! UUID of the cluster, for clients that use several clusters.

use sha2::{Digest as _, Sha256};

/// Returns a UUID (version 8) that is derived from the cluster's name. It is the same on all nodes.
pub(crate) fn uuid(cluster_name: &str) -> String {
    let digest = Sha256::digest(format!("muster cluster {cluster_name}"));
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&digest[..16]);
    bytes[6] = bytes[6] & 0x0f | 0x80;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let digits = hex::encode(bytes);
    [&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..]].join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_uuid_depends_on_the_cluster_name() {
        assert_eq!(uuid("wazuh"), uuid("wazuh"));
        assert_ne!(uuid("wazuh"), uuid("wazuh2"));
        let parts = uuid("wazuh").split('-').map(str::len).collect::<Vec<_>>();
        assert_eq!((parts, uuid("wazuh").as_bytes()[14]), (vec![8, 4, 4, 4, 12], b'8'));
    }
}
