//! Replaces the certificates for connections between nodes.

use std::io;

use futures_util::future::try_join_all;

use super::Replica;
use crate::config::PeerTls;
use crate::error::StartError;
use crate::peer::{ClientTls, ServerTls, probe};
use crate::status::Member;

impl Replica {
    /// Checks that this node would keep its peers with other certificates. It makes a handshake with each member.
    ///
    /// A member counts only if a handshake with the certificates in use succeeds. So one that is stopped, or that
    /// refuses this node already, does not prevent a replacement. But one member must respond. Otherwise a short outage
    /// would let in certificates that all of them refuse.
    ///
    /// # Errors
    /// If the certificates are not usable, their own authorities refuse them, a member would be lost, or none responds.
    pub async fn check_certificates(&self, tls: &PeerTls) -> Result<(), StartError> {
        tls.check(self.cluster_id(), self.node_id())?;
        tls.check_authority()?;
        let (new, in_use) = (&ClientTls::new(tls, self.cluster_id())?, &self.0.parts.client_tls);
        let mut peers = self.status().members;
        peers.retain(|member| member.node_id != self.node_id());
        let responses = try_join_all(peers.iter().map(|member| check_member(member, new, in_use))).await?;
        if peers.iter().any(|member| member.is_voter) && !responses.contains(&true) {
            return Err(StartError::Tls("no other node responds, so they cannot be checked".to_owned()));
        }
        Ok(())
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

/// Returns whether a member responds to a handshake.
///
/// # Errors
/// If the handshake succeeds only with the certificates in use.
async fn check_member(member: &Member, new: &ClientTls, in_use: &ClientTls) -> Result<bool, StartError> {
    let Member { node_id, address, .. } = member;
    let Err(error) = probe(new, *node_id, address).await else { return Ok(true) };
    match probe(in_use, *node_id, address).await {
        Ok(()) => Err(StartError::Tls(format!(
            "node {node_id} and this node would refuse each other, compare their peers.ca: {error}"
        ))),
        Err(error) => Ok(error.kind() == io::ErrorKind::InvalidData), // the kind of all TLS errors
    }
}
