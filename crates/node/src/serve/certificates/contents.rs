//! The content of the certificate files of a node.

use std::collections::BTreeMap;

use muster_gateway::v5::TlsIdentity;
use muster_raft::PeerTls;

use super::expiry::{Expiry, ends, of_authorities};
use super::role::Role;
use crate::certs::Pair;

/// The content of the files of one role, in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) pair: Option<Pair>,
    pub(super) authorities: Option<String>,
}

/// The content of all roles that a node has.
#[derive(Clone)]
pub(super) struct Contents(pub(super) BTreeMap<Role, Content>);

impl Contents {
    pub(super) fn get(&self, role: Role) -> Option<&Content> {
        self.0.get(&role)
    }

    pub(super) fn pair(&self, role: Role) -> Option<&Pair> {
        self.get(role)?.pair.as_ref()
    }

    pub(super) fn authorities(&self, role: Role) -> Option<&str> {
        self.get(role)?.authorities.as_deref()
    }

    /// Returns the certificates for connections between nodes.
    pub(super) fn peers(&self) -> PeerTls {
        let (pair, ca) = self.pair(Role::Peers).zip(self.authorities(Role::Peers)).expect("each node has these files");
        PeerTls { ca_pem: ca.to_owned(), certificate_pem: pair.certificate.clone(), key_pem: pair.key.clone() }
    }

    /// Returns the certificates of the listener for agents of Wazuh 5.x, if the node has one.
    pub(super) fn listener(&self) -> Option<TlsIdentity> {
        let Pair { certificate, key } = self.pair(Role::HttpsAgents)?.clone();
        let authority_pem = self.authorities(Role::HttpsAgents).map(str::to_owned);
        Some(TlsIdentity { certificate_pem: certificate, key_pem: key, authority_pem })
    }

    /// Returns the name of each certificate of a role, and when it expires.
    pub(super) fn ends(&self, role: Role) -> Vec<(&'static str, Expiry)> {
        let [name, authorities] = role.names();
        let chain = self.pair(role).map_or("", |pair| pair.certificate.as_str());
        // The authorities of a stream verify its receiver, not this node's certificate.
        let issued = if role == Role::Stream { "" } else { chain };
        let last = self.authorities(role).and_then(|pem| of_authorities(pem, issued));
        [(name, ends(chain).min()), (authorities, last)]
            .into_iter()
            .filter_map(|(name, end)| Some((name, end?)))
            .collect()
    }

    /// Like [`Contents::ends`], but empty for a listener that uses the certificates of `[peers]`.
    pub(super) fn expiry(&self, role: Role) -> Vec<(&'static str, Expiry)> {
        let is_shared = role == Role::HttpsAgents && self.get(role) == self.get(Role::Peers);
        if is_shared { Vec::new() } else { self.ends(role) }
    }
}
