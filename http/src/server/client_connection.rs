//! The connection of a request.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use muster_control::{ShortText, UserName};
use muster_net::ConnectionPermit;

use crate::limits::request_memory::RequestMemory;
use crate::response::problem::Problem;
use crate::server::connection_shares::Place;

/// Connection of a client. Clones share its state.
#[derive(Clone, Debug)]
pub(crate) struct ClientConnection(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    address: IpAddr,
    address_text: ShortText,
    memory: Arc<RequestMemory>,
    permit: ConnectionPermit,
    place: Place,
    is_authenticated: AtomicBool,
}

impl ClientConnection {
    /// Creates the state of a connection without authenticated requests.
    pub(super) fn new(address: IpAddr, permit: ConnectionPermit, place: Place, memory: Arc<RequestMemory>) -> Self {
        let address_text = ShortText::truncated(&address.to_canonical().to_string());
        Self(Arc::new(Inner { address, address_text, memory, permit, place, is_authenticated: AtomicBool::new(false) }))
    }

    /// Returns the address of the client. Behind a trusted balancer, this is the address that the balancer reported.
    pub(crate) fn address(&self) -> IpAddr {
        self.0.address
    }

    /// Returns the address in the format of audit records.
    pub(crate) fn address_text(&self) -> &ShortText {
        &self.0.address_text
    }

    /// Returns the memory of the node for requests.
    pub(super) fn memory(&self) -> &RequestMemory {
        &self.0.memory
    }

    /// Returns the place of the connection in the share of its user or address.
    pub(super) fn place(&self) -> &Place {
        &self.0.place
    }

    /// Counts the connection for the user of a valid token. No new connection replaces it then.
    ///
    /// # Errors
    /// If the user has too many connections.
    pub(super) fn authenticate(&self, user: &UserName, has_permissions: bool) -> Result<(), Problem> {
        let Inner { permit, place, is_authenticated, .. } = &*self.0;
        let too_many = |limit| Problem::share_used(format!("this user is limited to {limit} connections per node"));
        place.assign(user, has_permissions).map_err(too_many)?;
        if !is_authenticated.load(Ordering::Relaxed) {
            is_authenticated.store(permit.authenticate(), Ordering::Relaxed);
        }
        Ok(())
    }
}
