//! Replaces the certificates for connections between nodes.

use futures_util::future::join_all;

use super::Replica;
use crate::config::PeerTls;
use crate::error::StartError;
use crate::peer::{ClientTls, ServerTls, probe};
use crate::status::Member;

impl Replica {
    /// Checks that this node would keep its peers with other certificates. It makes a handshake with each member.
    ///
    /// A member counts only if a handshake with the certificates in use succeeds. So one that is stopped, or that
    /// refuses this node already, does not prevent a replacement.
    ///
    /// # Errors
    /// If the certificates are not usable, their own authorities refuse them, or a member would be lost.
    pub async fn check_certificates(&self, tls: &PeerTls) -> Result<(), StartError> {
        tls.check(self.cluster_id(), self.node_id())?;
        tls.check_authority()?;
        let (new, in_use) = (&ClientTls::new(tls, self.cluster_id())?, &self.0.parts.client_tls);
        let lost = |Member { node_id, address, .. }: Member| async move {
            let error = probe(new, node_id, &address).await.err()?;
            probe(in_use, node_id, &address).await.ok()?;
            Some(format!("node {node_id} and this node would refuse each other, compare their peers.ca: {error}"))
        };
        let peers = self.status().members.into_iter().filter(|member| member.node_id != self.node_id());
        let reason = join_all(peers.map(lost)).await.into_iter().flatten().next();
        reason.map_or(Ok(()), |reason| Err(StartError::Tls(reason)))
    }

    /// Uses other certificates for new connections, as server and as client. Open connections stay.
    ///
    /// # Errors
    /// If the certificates are not usable. Nothing changes in this case.
    pub fn set_certificates(&self, tls: &PeerTls) -> Result<(), StartError> {
        let server = ServerTls::new(tls, self.cluster_id(), self.node_id())?;
        let client = ClientTls::new(tls, self.cluster_id())?;
        self.0.parts.server_tls.replace(&server);
        self.0.parts.client_tls.replace(&client);
        Ok(())
    }
}
