//! The other side of a connection.

use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

use muster_control::AgentId;
use muster_net::ConnectionPermit;
use muster_spool::{AgentShare, AgentShares};
use muster_wazuh::v5::RequestError;
use tokio_rustls::rustls::pki_types::CertificateDer;

use crate::v5::request_body::exceeded;

/// Other side of a connection.
pub(crate) struct Client {
    /// Address of the connection.
    pub(crate) address: IpAddr,
    /// Certificates that the client sent in the TLS handshake. They are not verified yet.
    pub(crate) certificates: Vec<CertificateDer<'static>>,
    /// Slot of the connection.
    permit: ConnectionPermit,
    /// Slot among the connections of the agent that sent the newest request.
    share: Mutex<Option<AgentShare>>,
}

impl Client {
    /// Creates an unauthenticated client.
    pub(crate) fn new(address: IpAddr, certificates: Vec<CertificateDer<'static>>, permit: ConnectionPermit) -> Self {
        Self { address, certificates, permit, share: Mutex::default() }
    }

    /// Counts the connection for an agent that has proved its key. From now on, no new connection replaces it.
    ///
    /// # Errors
    /// [`RequestError::TooMany`] if the agent has its whole share of `connections`.
    pub(crate) fn authenticate(&self, agent: AgentId, connections: &AgentShares) -> Result<(), RequestError> {
        let mut share = self.share.lock().unwrap_or_else(PoisonError::into_inner);
        if share.as_ref().is_none_or(|share| share.agent() != agent) {
            *share = Some(connections.take(agent, 1).map_err(exceeded)?);
            self.permit.authenticate();
        }
        Ok(())
    }
}
