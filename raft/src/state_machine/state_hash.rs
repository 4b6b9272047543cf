//! The hash of the state. Replicas compare it at the same log index.

use muster_control::Control;
use ring::digest::{Context, SHA256};

/// Returns the SHA-256 over the records of a state. Equal states have equal hashes.
pub(crate) fn state_hash(control: &Control) -> [u8; 32] {
    let mut hash = Context::new(&SHA256);
    for record in control.records() {
        hash_record(&mut hash, &record.to_bytes());
    }
    hash.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// Adds one record to the hash, with its length in front.
pub(crate) fn hash_record(hash: &mut Context, record: &[u8]) {
    hash.update(&(record.len() as u64).to_le_bytes());
    hash.update(record);
}
