//! Limits the requests per minute of each client (`docs/internals/wazuh-api.md`, section 1.1).

use std::net::IpAddr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use muster_control::UserName;
use muster_net::{LimitTable, client_network};

use crate::limits::MAX_CLIENTS;
use crate::limits::login_throttle::Login;
use crate::response::problem::Problem;

/// Length of a window.
const WINDOW: Duration = Duration::from_secs(60);

/// Client with a window of its own.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Client {
    /// User with a valid token. All its addresses and tokens count together.
    User(UserName),
    /// User that logs in from an address from which it has logged in before.
    KnownLogin(Login),
    /// User name that logs in from an address. Its first request in a window counts for the address too. This limits
    /// the number of user names that an address can try.
    Login(Login),
    /// Address. All other requests without a valid token count for it.
    Address(IpAddr),
}

impl Client {
    /// Returns the client for requests from an address without a valid token.
    pub(crate) fn at(address: IpAddr) -> Self {
        Self::Address(client_network(address))
    }
}

/// Request limit per client. Clients do not share a window.
///
/// A window starts with its first request and allows one request more than the limit, as in Wazuh. But Wazuh has one
/// window for all clients.
#[derive(Debug)]
pub(crate) struct RateLimit {
    limit: u32,
    windows: Mutex<LimitTable<Client>>,
}

impl RateLimit {
    /// Creates a limit of `limit` requests per minute. 0 disables it.
    pub(crate) fn new(limit: u32) -> Self {
        Self { limit, windows: Mutex::new(LimitTable::new(MAX_CLIENTS)) }
    }

    /// Counts one request. `client` is called only if there is a limit.
    ///
    /// # Errors
    /// If the window of the client is full.
    pub(crate) fn count(&self, client: impl FnOnce() -> Client, now: Instant) -> Result<(), Problem> {
        if self.limit == 0 {
            return Ok(());
        }
        let client = client();
        let mut windows = self.windows.lock().expect("no code panics while it holds this lock");
        if let Client::Login(login) = &client
            && windows.get(&client, now).is_none()
        {
            self.take(&mut windows, Client::Address(login.address()), now)?;
        }
        self.take(&mut windows, client, now)
    }

    fn take(&self, windows: &mut LimitTable<Client>, client: Client, now: Instant) -> Result<(), Problem> {
        let window = windows.window(client, now, WINDOW);
        if window.used > self.limit {
            return Err(Problem::too_many(window.expires.duration_since(now).min(WINDOW)));
        }
        window.used += 1;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn any_client() -> Client {
        Client::at([192, 0, 2, 1].into())
    }

    #[test]
    fn a_window_starts_with_its_first_request_and_ends_after_a_minute() {
        let (limit, start) = (RateLimit::new(3), Instant::now());
        let passed = |now| (0..10).filter(|_| limit.count(any_client, now).is_ok()).count();
        assert_eq!(passed(start), 4);
        assert_eq!(passed(start + Duration::from_secs(59)), 0);
        assert_eq!(passed(start + WINDOW), 4);
    }

    #[test]
    fn login_rate_is_limited_per_user_and_address() {
        let (limit, now) = (RateLimit::new(9), Instant::now());
        let address = [192, 0, 2, 1].into();
        let login = |name: &str| Login::new(address, name.parse().ok());
        let passed = |client: Client| (0..100).filter(|_| limit.count(|| client.clone(), now).is_ok()).count();
        assert_eq!(passed(Client::Login(login("anna"))), 10);
        assert_eq!(passed(Client::Login(login("ben"))), 10);
        // These two and eight further names.
        let tried = |name: u32| limit.count(|| Client::Login(login(&format!("user-{name}"))), now).is_ok();
        assert_eq!((0..100).filter(|name| tried(*name)).count(), 8);
        assert_eq!(passed(Client::at(address)), 0);
        assert_eq!(passed(Client::KnownLogin(login("clara"))), 10);
    }

    #[test]
    fn zero_means_no_limit() {
        let limit = RateLimit::new(0);
        assert!((0..1000).all(|_| limit.count(any_client, Instant::now()).is_ok()));
    }
}
