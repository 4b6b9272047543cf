//! Limits the connections of each user, and the unauthenticated connections of each address.
//!
//! A new connection counts for its address. At the limit it replaces an older one, so a client that only opens
//! connections keeps out nobody, not even at its own address. With its first valid token, a connection counts for the
//! user instead. At the limit of the user the request is refused.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use muster_control::UserName;
use muster_net::client_network;
use tokio_util::sync::CancellationToken;

/// Bytes before a request from which a connection is *heavy*. This is more than a TLS handshake and one TLS record.
pub(super) const HEAVY_BYTES: usize = 24 << 10;

/// Largest number of heavy connections of one holder. Each can have buffers of some 100 KiB.
const MAX_HEAVY: usize = 16;

/// Largest number of connections of a user without any permission.
const MAX_WITHOUT_PERMISSIONS: usize = 32;

/// Client for which a connection counts.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ShareOwner {
    Address(IpAddr),
    User(UserName),
}

/// The connections of all holders, each list with the oldest first.
#[derive(Debug)]
pub(super) struct ConnectionShares {
    limit: usize,
    holders: Mutex<HashMap<ShareOwner, Vec<Arc<Activity>>>>,
}

/// What a connection does.
#[derive(Debug, Default)]
struct Activity {
    /// Whether a request is in progress.
    is_busy: AtomicBool,
    /// Whether the last request had a valid token.
    has_token: AtomicBool,
    /// Bytes that the connection may hold in buffers, and that no request accounts for.
    buffered: AtomicUsize,
    replaced: CancellationToken,
}

/// The place of one connection. Dropping it frees the place.
#[derive(Debug)]
pub(super) struct Place {
    shares: Arc<ConnectionShares>,
    activity: Arc<Activity>,
    owner: Mutex<ShareOwner>,
}

impl ConnectionShares {
    /// Creates shares of `limit` connections.
    pub(super) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { limit, holders: Mutex::default() })
    }

    /// Adds a connection from this address. At the limit, it replaces the oldest one without a request in progress, or
    /// else the oldest one.
    pub(super) fn admit(self: &Arc<Self>, address: IpAddr) -> Place {
        let (owner, activity) = (ShareOwner::Address(client_network(address)), Arc::default());
        let mut holders = lock(&self.holders);
        let own = holders.entry(owner.clone()).or_default();
        if own.len() >= self.limit.max(1) {
            let idle = own.iter().position(|other| !other.is_busy.load(Relaxed));
            own.remove(idle.unwrap_or(0)).replaced.cancel();
        }
        own.push(Arc::clone(&activity));
        Place { shares: Arc::clone(self), activity, owner: Mutex::new(owner) }
    }
}

impl Place {
    /// Resolves when the connection has lost its place, and has to be closed.
    pub(super) fn replaced(&self) -> impl Future<Output = ()> + Send + use<> {
        self.activity.replaced.clone().cancelled_owned()
    }

    /// Counts the connection for the user of its request.
    ///
    /// # Errors
    /// With the limit, if the user has reached it.
    pub(super) fn assign(&self, user: &UserName, has_permissions: bool) -> Result<(), usize> {
        self.activity.has_token.store(true, Relaxed);
        let mut owner = lock(&self.owner);
        if matches!(&*owner, ShareOwner::User(known) if known == user) {
            return Ok(());
        }
        let limit = if has_permissions { self.shares.limit } else { self.shares.limit.min(MAX_WITHOUT_PERMISSIONS) };
        let user = ShareOwner::User(user.clone());
        let mut holders = lock(&self.shares.holders);
        if holders.get(&user).is_some_and(|own| own.len() >= limit) {
            return Err(limit);
        }
        self.leave(&mut holders, &owner);
        holders.entry(user.clone()).or_default().push(Arc::clone(&self.activity));
        *owner = user;
        Ok(())
    }

    /// Notes that a request starts or ends.
    pub(super) fn set_busy(&self, is_busy: bool) {
        self.activity.is_busy.store(is_busy, Relaxed);
        if is_busy {
            self.activity.has_token.store(false, Relaxed);
            self.activity.buffered.store(0, Relaxed);
        }
    }

    /// Notes bytes from the client. Outside of a request, they are part of a handshake or of a head.
    pub(super) fn received(&self, bytes: usize) {
        if !self.activity.is_busy.load(Relaxed) {
            self.buffer(bytes);
        }
    }

    /// Notes that the client does not read. Without a token, no other limit applies to the waiting response.
    pub(super) fn stalled(&self) {
        if !self.activity.has_token.load(Relaxed) {
            self.buffer(HEAVY_BYTES);
        }
    }

    /// Counts bytes in buffers. If the holder now has too many heavy connections, closes the oldest of them.
    fn buffer(&self, bytes: usize) {
        let before = self.activity.buffered.fetch_add(bytes, Relaxed);
        if before >= HEAVY_BYTES || before + bytes < HEAVY_BYTES {
            return;
        }
        let owner = lock(&self.owner);
        let mut holders = lock(&self.shares.holders);
        let Some(own) = holders.get_mut(&*owner) else { return };
        let heavy: Vec<usize> = (0..own.len()).filter(|at| own[*at].buffered.load(Relaxed) >= HEAVY_BYTES).collect();
        if heavy.len() > MAX_HEAVY {
            own.remove(heavy[0]).replaced.cancel();
        }
    }

    fn leave(&self, holders: &mut HashMap<ShareOwner, Vec<Arc<Activity>>>, owner: &ShareOwner) {
        let Some(own) = holders.get_mut(owner) else { return };
        own.retain(|other| !Arc::ptr_eq(other, &self.activity));
        if own.is_empty() {
            holders.remove(owner);
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let owner = lock(&self.owner);
        self.leave(&mut lock(&self.shares.holders), &owner);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admit(shares: &Arc<ConnectionShares>) -> Place {
        shares.admit([192, 0, 2, 1].into())
    }

    fn is_replaced(place: &Place) -> bool {
        place.activity.replaced.is_cancelled()
    }

    #[test]
    fn a_new_connection_replaces_the_oldest_idle_one() {
        let shares = ConnectionShares::new(3);
        let of_user = admit(&shares);
        of_user.assign(&"anna".parse().unwrap(), true).unwrap();
        let places = [(); 3].map(|()| admit(&shares));
        places[0].set_busy(true);
        let newest = admit(&shares);
        assert_eq!(places.each_ref().map(is_replaced), [false, true, false]);
        assert!(!is_replaced(&of_user));
        drop((of_user, places, newest));
        assert!(lock(&shares.holders).is_empty());
    }

    #[test]
    fn a_user_without_permissions_has_a_small_share() {
        let shares = ConnectionShares::new(40);
        for (user, has_permissions, limit) in [("anna", true, 40), ("nobody", false, MAX_WITHOUT_PERMISSIONS)] {
            let assigned = |place: &Place| place.assign(&user.parse().unwrap(), has_permissions).is_ok();
            let places: Vec<_> = (0..50).map(|_| admit(&shares)).filter(assigned).collect();
            assert_eq!(places.len(), limit);
            assert!(places.iter().all(assigned), "further requests on these connections are served");
        }
    }

    #[test]
    fn few_connections_may_fill_their_buffers() {
        let shares = ConnectionShares::new(100);
        let [light, uploading, stalled] = [(); 3].map(|()| admit(&shares));
        light.received(HEAVY_BYTES - 1);
        uploading.set_busy(true);
        uploading.received(1 << 20);
        stalled.stalled();
        let heavy = [(); MAX_HEAVY].map(|()| admit(&shares));
        heavy.iter().for_each(|place| place.received(HEAVY_BYTES));
        assert_eq!([&light, &uploading, &stalled, &heavy[0]].map(is_replaced), [false, false, true, false]);
    }
}
