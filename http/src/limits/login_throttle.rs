//! Limits for failed logins (`docs/internals/wazuh-api.md`, section 1.1).

use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use muster_control::UserName;
use muster_net::{LimitTable, LogThrottle, client_network};

use crate::limits::MAX_CLIENTS;
use crate::response::problem::Problem;

/// Time for which a user is known at an address after a successful login.
const KNOWN_FOR: Duration = Duration::from_secs(24 * 60 * 60);

/// Shortest time between two warnings about rejected logins.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Address of the client and user name of a login. All invalid user names count as one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Login {
    address: IpAddr,
    user: Option<UserName>,
}

impl Login {
    /// Creates a login. `user` is `None` if the text is not a valid user name.
    pub(crate) fn new(address: IpAddr, user: Option<UserName>) -> Self {
        Self { address: client_network(address), user }
    }

    /// Returns the address, or the network, that counts as one client.
    pub(crate) fn address(&self) -> IpAddr {
        self.address
    }
}

/// Limits for failed logins. A node checks few passwords at the same time, so each client gets a bounded share of them.
#[derive(Debug)]
pub(crate) struct LoginLimits {
    /// Failed logins after which a user name is blocked at an address. 0 disables all limits.
    pub(crate) per_user: u32,
    /// Failed logins after which an address is blocked, for all user names. 0 disables this limit. The effective value
    /// is at least `per_user`.
    pub(crate) per_address: u32,
    /// Duration of a block.
    pub(crate) block: Duration,
}

/// Counts failed logins and rejects further ones above the limits.
///
/// Clients behind NAT share an address. Therefore wrong passwords of one user do not block the others there. An address
/// that tried too many user names is not blocked for users that logged in from it before.
#[derive(Debug)]
pub(crate) struct LoginThrottle {
    limits: LoginLimits,
    state: Mutex<State>,
    warnings: LogThrottle,
}

#[derive(Debug)]
struct State {
    /// Failed logins of each user name at each address. The period starts with the last failure.
    by_login: LimitTable<Login>,
    /// Failed logins of each address. The period starts with the first failure, because in a large network some user
    /// always enters a wrong password.
    by_address: LimitTable<IpAddr>,
    /// Successful logins.
    known: LimitTable<Login, ()>,
}

impl State {
    /// Counts an attempt, unless a limit is reached. Returns whether the login may continue.
    fn count(&mut self, login: &Login, limits: &LoginLimits, now: Instant) -> bool {
        let of_address = self.by_address.window(login.address, now, limits.block);
        let is_blocked = limits.per_address != 0 && of_address.used >= limits.per_address.max(limits.per_user);
        // This check comes first. Otherwise a blocked address could remove the counts of others by sending many user
        // names.
        if is_blocked && self.known.get(login, now).is_none() {
            return false;
        }
        let of_login = self.by_login.window(login.clone(), now, limits.block);
        if of_login.used >= limits.per_user {
            return false;
        }
        of_address.used += 1;
        of_login.used += 1;
        true
    }
}

impl LoginThrottle {
    /// Creates a throttle with these limits.
    pub(crate) fn new(limits: LoginLimits) -> Self {
        let (by_login, by_address) = (LimitTable::new(MAX_CLIENTS), LimitTable::new(MAX_CLIENTS));
        let state = Mutex::new(State { by_login, by_address, known: LimitTable::new(MAX_CLIENTS) });
        Self { limits, state, warnings: LogThrottle::new(WARNING_INTERVAL) }
    }

    /// Counts an attempt before its result is known. Therefore concurrent attempts count too.
    ///
    /// # Errors
    /// If the user name is blocked at this address, or if the address is blocked.
    pub(crate) fn attempt(&self, login: &Login, now: Instant) -> Result<(), Problem> {
        if self.limits.per_user == 0 || self.state().count(login, &self.limits, now) {
            return Ok(());
        }
        if let Some(suppressed) = self.warnings.pass(tokio::time::Instant::now()) {
            tracing::warn!(client = %login.address, suppressed, "too many failed logins, login rejected");
        }
        Err(Problem::blocked())
    }

    /// Restarts the period of a user name after a failed attempt. Successful logins must not do this: they would keep
    /// rare failures alive until these add up to a block.
    pub(crate) fn failed(&self, login: &Login, now: Instant) {
        let block = self.limits.block;
        if self.limits.per_user != 0 {
            self.state().by_login.window(login.clone(), now, block).expires = now + block;
        }
    }

    /// Subtracts an attempt that did not fail because of a wrong password.
    pub(crate) fn take_back(&self, login: &Login) {
        let mut state = self.state();
        state.by_login.take_back(login);
        state.by_address.take_back(&login.address);
    }

    /// Subtracts the attempt of a successful login, and marks the user as known at this address.
    pub(crate) fn succeeded(&self, login: &Login, now: Instant) {
        self.take_back(login);
        self.state().known.entry(login.clone(), now).expires = now + KNOWN_FOR;
    }

    /// Returns whether the user has logged in from this address within the last 24 hours.
    pub(crate) fn knows(&self, login: &Login, now: Instant) -> bool {
        self.state().known.get(login, now).is_some()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no code panics while it holds this lock")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: Duration = Duration::from_secs(300);

    fn throttle(per_user: u32, per_address: u32) -> (LoginThrottle, Instant) {
        (LoginThrottle::new(LoginLimits { per_user, per_address, block: BLOCK }), Instant::now())
    }

    fn login(address: &str, user: &str) -> Login {
        Login::new(address.parse().unwrap(), user.parse().ok())
    }

    #[test]
    fn exceeding_the_limit_blocks_for_the_block_time() {
        let (throttle, start) = throttle(50, 0);
        let login = login("192.0.2.1", "anna");
        assert!((0..50).all(|_| throttle.attempt(&login, start).is_ok()));
        assert!(throttle.attempt(&login, start).is_err());
        assert!(throttle.attempt(&login, start + BLOCK - Duration::from_secs(1)).is_err());
        assert!(throttle.attempt(&login, start + BLOCK).is_ok());
    }

    #[test]
    fn only_failures_keep_earlier_failures_alive() {
        for (succeeds_between, is_blocked) in [(true, false), (false, true)] {
            let ((throttle, start), login) = (throttle(3, 0), login("192.0.2.1", "anna"));
            let steps = [false, succeeds_between, false, succeeds_between, false, succeeds_between];
            let is_admitted = steps.into_iter().zip(0..).all(|(succeeds, step)| {
                let now = start + BLOCK * 2 / 3 * step;
                let is_admitted = throttle.attempt(&login, now).is_ok();
                if succeeds {
                    throttle.succeeded(&login, now)
                } else {
                    throttle.failed(&login, now)
                }
                is_admitted
            });
            assert_eq!(is_admitted, !is_blocked);
        }
    }

    #[test]
    fn block_applies_to_one_user_at_one_address() {
        let (throttle, now) = throttle(1, 200);
        assert!(throttle.attempt(&login("192.0.2.1", "anna"), now).is_ok());
        assert!((0..1000).all(|_| throttle.attempt(&login("192.0.2.1", "anna"), now).is_err()));
        assert!(throttle.attempt(&login("192.0.2.1", "ben"), now).is_ok());
        assert!(throttle.attempt(&login("192.0.2.2", "anna"), now).is_ok());
    }

    #[test]
    fn password_spraying_blocks_an_address_for_new_users() {
        let (throttle, start) = throttle(2, 10);
        let (anna, ben) = (login("192.0.2.1", "anna"), login("192.0.2.1", "ben"));
        throttle.attempt(&anna, start).unwrap();
        throttle.succeeded(&anna, start);
        let tried = |name: u32| throttle.attempt(&login("192.0.2.1", &format!("user-{name}")), start).is_ok();
        assert_eq!((0..100).filter(|name| tried(*name)).count(), 10);
        assert!(throttle.attempt(&ben, start).is_err());
        assert!(throttle.attempt(&login("192.0.2.2", "ben"), start).is_ok());
        assert!((0..2).all(|_| throttle.attempt(&anna, start).is_ok()));
        assert!(throttle.attempt(&anna, start).is_err(), "the limit of the user holds");
        assert!(throttle.attempt(&ben, start + BLOCK).is_ok());
    }

    #[test]
    fn invalid_user_names_share_one_limit() {
        let (throttle, now) = throttle(1, 0);
        let long = "x".repeat(10_000);
        assert!(throttle.attempt(&login("192.0.2.1", &long), now).is_ok());
        assert!(throttle.attempt(&login("192.0.2.1", ""), now).is_err());
    }

    #[test]
    fn address_limit_is_at_least_the_user_limit() {
        for (per_user, per_address, accepted) in [(20, 10, 20), (20, 0, 100), (0, 10, 100)] {
            let (throttle, now) = throttle(per_user, per_address);
            let tried = |name: u32| throttle.attempt(&login("192.0.2.1", &format!("user-{name}")), now).is_ok();
            assert_eq!((0..100).filter(|name| tried(*name)).count(), accepted, "{per_user} {per_address}");
        }
    }

    #[test]
    fn a_client_with_many_addresses_of_one_network_is_one_client() {
        let (throttle, now) = throttle(1, 0);
        for (first, same, other) in [
            ("2001:db8:0:1::1", "2001:db8:0:1:ffff::2", "2001:db8:0:2::1"),
            ("192.0.2.1", "::ffff:192.0.2.1", "::ffff:192.0.2.2"),
        ] {
            let login = |address| login(address, "anna");
            assert!(throttle.attempt(&login(first), now).is_ok());
            assert!(throttle.attempt(&login(same), now).is_err(), "{same}");
            assert!(throttle.attempt(&login(other), now).is_ok(), "{other}");
            throttle.take_back(&login(same));
            assert!(throttle.attempt(&login(first), now).is_ok(), "{first}");
        }
    }

    #[test]
    fn successful_login_does_not_count_as_an_attempt() {
        let (throttle, now) = throttle(2, 2);
        let login = login("192.0.2.1", "anna");
        assert!(throttle.attempt(&login, now).is_ok());
        for _ in 0..10 {
            assert!(throttle.attempt(&login, now).is_ok());
            throttle.succeeded(&login, now);
        }
    }
}
