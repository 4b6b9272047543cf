//! Notifies the remaining nodes of a cluster that a restore has replaced it. They then act as without a quorum, because their
//! changes would be lost.
//!
//! The nodes keep connecting to the host that has restored the backup, also those that were down during the restore. Each
//! connection offers the protocol `replaced/CLUSTER`. The new node selects that protocol, and proves with the certificate of
//! its predecessor that it speaks for a member. So a new certificate authority makes no difference, and a rehearsal on
//! another machine has no effect.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use muster_control::NodeId;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::ClientHello;

use crate::config::{ClusterId, Predecessor};
use crate::engine::monitor::RaftMonitor;

/// Returns the name of the protocol with which a node asks whether its cluster was replaced.
pub(super) fn protocol(cluster: &ClusterId) -> Vec<u8> {
    format!("replaced/{cluster}").into_bytes()
}

/// The TLS configurations of this node's predecessors, by their protocols.
#[derive(Default)]
pub(crate) struct Predecessors(BTreeMap<Vec<u8>, Arc<ServerConfig>>);

impl Predecessors {
    /// Leaves out unusable certificates, because the new cluster has to start without them too.
    pub(crate) fn new(predecessors: &[Predecessor], own: &ClusterId) -> Self {
        let others = predecessors.iter().filter(|predecessor| predecessor.cluster != *own);
        let usable = others.filter_map(|predecessor| match server_config(predecessor) {
            Ok(config) => Some((protocol(&predecessor.cluster), Arc::new(config))),
            Err(error) => {
                tracing::warn!(cluster = %predecessor.cluster, %error, "cannot notify the nodes of a replaced cluster");
                None
            }
        });
        Self(usable.collect())
    }

    /// Returns the configuration for a caller from a replaced cluster.
    pub(super) fn asked_for(&self, hello: &ClientHello<'_>) -> Option<Arc<ServerConfig>> {
        hello.alpn()?.find_map(|protocol| self.0.get(protocol)).cloned()
    }
}

/// The caller needs no certificate, because the connection ends after the handshake.
fn server_config(Predecessor { cluster, pem }: &Predecessor) -> Result<ServerConfig, Box<dyn std::error::Error>> {
    let chain = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>()?;
    let mut config = ServerConfig::builder_with_provider(muster_net::crypto_provider())
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_slice(pem.as_bytes())?)?;
    config.alpn_protocols = vec![protocol(cluster)];
    Ok(config)
}

/// The peers whose hosts have restored a backup. They stay until the process ends. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct ReplacedPeers(Arc<Mutex<BTreeSet<NodeId>>>);

impl ReplacedPeers {
    pub(super) fn add(&self, node: NodeId) {
        self.nodes().insert(node);
    }

    /// Checks whether a restore has replaced the cluster. The host of a removed node may do what it likes.
    pub(crate) fn include_a_member(&self, monitor: &RaftMonitor) -> bool {
        self.nodes().iter().any(|node| monitor.member(*node).is_some())
    }

    fn nodes(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.0.lock().expect("no code panics while it holds this lock")
    }
}
