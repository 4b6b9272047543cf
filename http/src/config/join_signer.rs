//! Access to the certificate authority, for hosts that join the cluster.

use std::collections::BTreeMap;
use std::fmt::Debug;

use muster_api::cluster::join::AuthorityProof;
use muster_control::NodeId;

/// What a node with the key of the authority does for a new host. Errors are messages for the operator.
pub trait JoinSigner: Debug + Send + Sync {
    /// Returns the text of a join token with this secret.
    ///
    /// # Errors
    /// If the files of the authority are unusable.
    fn token(&self, secret: &str) -> Result<String, String>;

    /// Returns the proof that this API belongs to the authority.
    ///
    /// # Errors
    /// If the files of the authority or of the API are unusable.
    fn proof(&self) -> Result<AuthorityProof, String>;

    /// Returns the shared settings as TOML, and the names of the sections that are not shared.
    fn settings(&self) -> (String, Vec<String>);

    /// Signs a node's certificate again with the floating addresses. Returns its node and the new certificate.
    ///
    /// # Errors
    /// If this authority has not signed it, or it has expired.
    fn extend(&self, certificate: &str) -> Result<(NodeId, String), String>;

    /// Signs the certificate of a node, and returns it with the other files that the node needs.
    ///
    /// # Errors
    /// If a file is unusable.
    fn files(&self, node: NodeId, host: &str, public_key: &[u8]) -> Result<BTreeMap<String, String>, String>;
}
