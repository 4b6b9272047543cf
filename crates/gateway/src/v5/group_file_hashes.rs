//! Hashes of group files, which every notify response contains (`docs/internals/agent-protocol-5.md`, section 5).

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};

use muster_control::{Bundle, BundleChecksum};
use muster_wazuh::v5::config_hash;
use tokio::sync::Mutex;

/// Largest number of stored hashes. Each group set has one, and each change of its files adds one.
const LIMIT: usize = 4096;

/// Calculates each hash once. Agents of Wazuh 4.x use other checksums, which identify the files here.
#[derive(Default)]
pub(crate) struct GroupFileHashes {
    known: RwLock<HashMap<BundleChecksum, Arc<str>>>,
    /// The task that has the lock calculates for all waiting tasks.
    calculating: Mutex<()>,
}

impl GroupFileHashes {
    /// Returns the hash of a bundle.
    pub(crate) async fn of(&self, bundle: Bundle) -> Arc<str> {
        if let Some(hash) = self.known(&bundle) {
            return hash;
        }
        let _calculating = self.calculating.lock().await;
        if let Some(hash) = self.known(&bundle) {
            return hash;
        }
        // The files may have many megabytes.
        let calculated = tokio::task::spawn_blocking(move || {
            let hash: Arc<str> = config_hash(bundle.pieces().iter().map(|piece| &**piece)).into();
            (bundle.checksum(), hash)
        });
        let (checksum, hash) = calculated.await.expect("hashing does not panic");
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= LIMIT {
            known.clear();
        }
        known.insert(checksum, Arc::clone(&hash));
        hash
    }

    fn known(&self, bundle: &Bundle) -> Option<Arc<str>> {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        known.get(&bundle.cached_checksum()?).cloned()
    }
}
