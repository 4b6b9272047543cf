//! Limits the number and the memory of unauthenticated connections.

use std::future::pending;
use std::net::IpAddr;
use std::sync::Arc;

use muster_net::{ConnectionLimit, ConnectionPermit};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::close_reason::CloseReason;
use super::frame_stream::READ_BYTES;
use crate::v4::config::ChannelConfig;

/// Limits that all unauthenticated connections share.
pub(super) struct UnauthenticatedConnections {
    limit: ConnectionLimit,
    capacity: Arc<Semaphore>,
}

/// One unauthenticated connection, until its first valid startup.
pub(super) struct UnauthenticatedConnection {
    permit: ConnectionPermit,
    /// Its part of the shared memory. The first 4 KiB of a connection do not count.
    reserved: OwnedSemaphorePermit,
}

impl UnauthenticatedConnections {
    /// Creates the limits from the configuration.
    pub(super) fn new(config: &ChannelConfig) -> Self {
        let capacity = Arc::new(Semaphore::new(config.unauthenticated_backlog.min(Semaphore::MAX_PERMITS)));
        Self { limit: ConnectionLimit::for_agents(config.max_unauthenticated), capacity }
    }

    /// Admits a connection. At the limit, it replaces a connection of the address that has most of them: see
    /// [`ConnectionLimit::for_agents`].
    pub(super) fn admit(&self, peer: IpAddr) -> Result<UnauthenticatedConnection, CloseReason> {
        let reserved = self.capacity.clone().try_acquire_many_owned(0).map_err(|_| CloseReason::TooMany)?;
        let permit = self.limit.admit(peer).ok_or(CloseReason::TooMany)?;
        Ok(UnauthenticatedConnection { permit, reserved })
    }
}

impl UnauthenticatedConnection {
    /// Counts the connection for the client that a load balancer has reported.
    pub(super) fn reassign(&mut self, client: IpAddr) {
        self.permit.reassign(client);
    }

    /// Sets the memory that the connection uses. The first 4 KiB are always allowed. Therefore clients that send long
    /// frames cannot exclude agents with a short startup.
    pub(super) fn keep(&mut self, bytes: usize) -> Result<(), CloseReason> {
        let (needed, held) = (bytes.saturating_sub(READ_BYTES), self.reserved.num_permits());
        if needed < held {
            drop(self.reserved.split(held - needed));
        } else if needed > held {
            let more = u32::try_from(needed - held).map_err(|_| CloseReason::NoCapacity)?;
            let more =
                self.reserved.semaphore().clone().try_acquire_many_owned(more).map_err(|_| CloseReason::NoCapacity)?;
            self.reserved.merge(more);
        }
        Ok(())
    }
}

/// Waits until another connection has replaced this one. For an authenticated connection it waits forever.
pub(super) async fn displaced(connection: Option<&UnauthenticatedConnection>) {
    match connection {
        Some(connection) => connection.permit.displaced().await,
        None => pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unauthenticated_connections_share_one_buffer_budget() {
        let unauthenticated =
            UnauthenticatedConnections { limit: ConnectionLimit::new(3), capacity: Arc::new(Semaphore::new(100)) };
        let mut admitted = [(); 3].map(|()| unauthenticated.admit([10, 0, 0, 1].into()).ok().unwrap());
        for (number, beyond, kept) in [
            (0, 60, Ok(())),
            (1, 41, Err(CloseReason::NoCapacity)),
            (1, 40, Ok(())),
            (2, 1, Err(CloseReason::NoCapacity)),
            (2, 0, Ok(())),
            (0, 10, Ok(())),
            (2, 50, Ok(())),
        ] {
            assert_eq!(admitted[number].keep(READ_BYTES + beyond), kept, "{beyond} more bytes for connection {number}");
        }
        drop(admitted);
        assert_eq!(unauthenticated.capacity.available_permits(), 100);
        assert!(unauthenticated.admit([10, 0, 0, 1].into()).is_ok());
    }
}
