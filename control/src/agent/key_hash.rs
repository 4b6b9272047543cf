//! Proof that an agent has its current key, without sending the key.

use sha1::{Digest, Sha1};

/// Returns the hash that an enrolling agent sends for its current key (`docs/internals/agent-protocol.md`, section 1.7): SHA-1 of
/// id, name and key without separators, as 40 lower-case hex digits.
pub fn key_hash(id: &str, name: &str, client_key: &str) -> String {
    let hash = Sha1::new().chain_update(id).chain_update(name).chain_update(client_key).finalize();
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_hash_matches_the_agent_protocol() {
        let key = "6f1c2b7a9d3e4f508172635445362718a9b8c7d6e5f4031221304f5e6d7c8b9a";
        // `keys[0].enrollment_key_hash_sha1` of the protocol's test vectors.
        assert_eq!(key_hash("001", "web-01", key), "555884dca659ba9efc7e832888d58bc90507b730");
    }
}
