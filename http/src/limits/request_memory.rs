//! Memory for the heads and bodies of requests in progress.

use muster_control::UserName;

use crate::limits::shares::{Exceeded, Reservation, Shares};
use crate::response::problem::Problem;

/// Memory of a request that is not counted, in bytes. The limits of connections bound it, and a small request is
/// served even if others have used up all shares.
const FREE_BYTES: usize = 16 << 10;

/// Share of a user for requests whose permission is not checked yet, in bytes.
const UNCHECKED_OF_USER: usize = 8 << 20;

/// Smallest share of a user for permitted requests, in bytes.
const PERMITTED_OF_USER: usize = 64 << 20;

/// Number of the largest bodies that fit into this share.
const BODIES_OF_USER: usize = 4;

/// Number of shares that a node has of each kind.
const SHARES: usize = 4;

/// The memory of a node for requests. It has two parts, so callers without a permission take nothing from uploads.
#[derive(Debug)]
pub(crate) struct RequestMemory {
    unchecked: Shares,
    permitted: Shares,
}

/// Memory that one request has taken. Dropping it returns the memory.
#[derive(Debug)]
pub(crate) struct MemoryAccount {
    user: UserName,
    is_permitted: bool,
    bytes: usize,
    reservation: Option<Reservation>,
}

impl RequestMemory {
    /// Creates the memory for a node that accepts bodies of this size.
    pub(crate) fn new(max_body_bytes: usize) -> Self {
        let shares = |of_user: usize| Shares::new(of_user.saturating_mul(SHARES), of_user);
        let permitted = PERMITTED_OF_USER.max(max_body_bytes.saturating_mul(BODIES_OF_USER));
        Self { unchecked: shares(UNCHECKED_OF_USER), permitted: shares(permitted) }
    }
}

impl MemoryAccount {
    /// Opens the account of a request.
    pub(crate) fn new(user: UserName) -> Self {
        Self { user, is_permitted: false, bytes: 0, reservation: None }
    }

    /// Selects the larger share, because the caller has the permission for the request. The next call of
    /// [`MemoryAccount::take`] moves the memory there.
    pub(crate) fn permit(&mut self) {
        if !std::mem::replace(&mut self.is_permitted, true) {
            self.reservation = None;
        }
    }

    /// Counts further memory of the request.
    ///
    /// # Errors
    /// If the request is larger than the share, or if other requests use the memory.
    pub(crate) fn take(&mut self, memory: &RequestMemory, bytes: usize) -> Result<(), Problem> {
        self.bytes = self.bytes.saturating_add(bytes);
        if self.bytes <= FREE_BYTES {
            return Ok(());
        }
        let shares = if self.is_permitted { &memory.permitted } else { &memory.unchecked };
        let reserved = match &mut self.reservation {
            Some(reservation) => reservation.grow(self.bytes - reservation.amount()),
            None => shares.reserve(self.user.as_str(), self.bytes).map(|new| self.reservation = Some(new)),
        };
        let mib = shares.of_user() >> 20;
        reserved.map_err(|exceeded| match exceeded {
            _ if self.bytes > shares.of_user() => Problem::too_much_memory(mib),
            Exceeded::User => {
                Problem::share_used(format!("one user's requests are limited to {mib} MiB of memory at a time"))
            }
            Exceeded::Node => Problem::share_used("this node is busy with large requests from other users"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(memory: &RequestMemory, user: &str, is_permitted: bool, bytes: usize) -> Result<MemoryAccount, u16> {
        let mut account = MemoryAccount::new(user.parse().unwrap());
        if is_permitted {
            account.permit();
        }
        account.take(memory, bytes).map(|()| account).map_err(|problem| problem.status().as_u16())
    }

    #[test]
    fn unchecked_requests_block_no_small_or_permitted_one() {
        let memory = RequestMemory::new(10 << 20);
        let _held = ["a", "b", "c", "d"].map(|user| take(&memory, user, false, UNCHECKED_OF_USER).unwrap());
        for user in ["a", "e"] {
            assert_eq!(take(&memory, user, false, FREE_BYTES + 1).unwrap_err(), 429);
            assert!(take(&memory, user, false, FREE_BYTES).is_ok());
            assert!(take(&memory, user, true, PERMITTED_OF_USER).is_ok());
        }
        assert_eq!(take(&memory, "e", false, UNCHECKED_OF_USER + 1).unwrap_err(), 413, "it never fits");
    }
}
