//! Login of a client, and the renewal of its token.

use std::fs::{File, TryLockError};
use std::time::{Duration, Instant};

use anyhow::bail;
use reqwest::StatusCode;

use super::request_error::{RequestError, read};
use super::{Client, ConnectionError, Frontend, Hint, RETRY_TIMEOUT, Refusal, parse};
use crate::Request;
use crate::security::{EndLogin, RenewToken, RenewedToken};
use crate::wazuh::login::LogIn;

/// Interval at which [`Client::keep_login`] renews a stored token. Tokens are valid for 15 minutes by default.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(300);

/// Time for which a client waits for the renewal of another process, which may be suspended.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Error for a login that the cluster has refused.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct WrongPassword(String);

impl<F: Frontend> Client<F> {
    /// Continues an earlier login with its stored token. The client needs the password only after the token has expired.
    #[must_use]
    pub fn with_token(self, token: String) -> Self {
        Self { token, renewed_at: Some(Instant::now()), ..self }
    }

    /// Returns the newest token.
    pub fn token(&self) -> &str {
        &self.token
    }

    /// Renews the stored token, or logs in with the password. Tries each node at least once, and again until the deadline.
    ///
    /// # Errors
    /// Fails if no node is reachable, its certificate is not trusted, or the password is wrong.
    pub async fn log_in(&mut self, deadline: Instant) -> anyhow::Result<()> {
        if self.renewed_at.is_some() { self.renew_token(deadline).await } else { self.authenticate(deadline).await }
    }

    /// Renews a stored token if this was not done recently. Long commands call this method regularly.
    ///
    /// # Errors
    /// Fails if no node is reachable within 90 s.
    pub async fn keep_login(&mut self) -> anyhow::Result<()> {
        if self.renewed_at.is_some_and(|renewed_at| renewed_at.elapsed() >= RENEWAL_INTERVAL) {
            self.renew_token(Instant::now() + RETRY_TIMEOUT).await?;
        }
        Ok(())
    }

    /// Ends the login in the cluster. It tries each node once, and never logs in again.
    ///
    /// # Errors
    /// Fails if no node has ended the login.
    pub async fn end_login(self) -> anyhow::Result<()> {
        let mut result = Ok(());
        for node in &self.nodes {
            let request = self.build(node, &EndLogin::request()).bearer_auth(&self.token);
            match read(request.send().await).await {
                // The token has expired or was revoked.
                Ok(_) | Err(RequestError::Unauthorized(_)) => return Ok(()),
                Err(RequestError::Temporary(error, _) | RequestError::Permanent(error)) => {
                    result = Err(error.context(node.clone()));
                }
            }
        }
        result
    }

    /// Gets a new token for the login. If the cluster refuses this, the current token stays in use until it expires.
    async fn renew_token(&mut self, deadline: Instant) -> anyhow::Result<()> {
        self.renewed_at = Some(Instant::now());
        // A token of single sign-on contains a refresh token, and a provider may end the login if it gets one twice.
        let lock = self.frontend.renewal_lock();
        if let Some(file) = &lock {
            let is_free = wait_for_lock(file, LOCK_TIMEOUT).await;
            if let Some(token) = self.frontend.stored_token() {
                self.token = token;
            }
            if !is_free {
                return Ok(());
            }
        }
        match self.send_until(deadline, &renewal(), None, read).await {
            Ok(response) => {
                self.set_token(parse::<RenewedToken>(&response)?.token);
                Ok(())
            }
            Err(error) if is_refused(&error) => Ok(()),
            Err(error) if error.is::<ConnectionError>() && self.nodes.len() > 1 => {
                Err(error.context(format!("none of the {} nodes is reachable", self.nodes.len())))
            }
            Err(error) => Err(error),
        }
    }

    /// Logs in with the password.
    pub(super) async fn authenticate(&mut self, deadline: Instant) -> anyhow::Result<()> {
        let password = self.frontend.password()?;
        let login = LogIn::request().with_parameter("raw", true);
        loop {
            let node = self.nodes[self.node].clone();
            let request = self.build(&node, &login).basic_auth(self.frontend.user(), Some(&password));
            match read(request.send().await).await {
                Ok(token) => {
                    self.clear_errors();
                    self.set_token(token);
                    return Ok(());
                }
                Err(RequestError::Unauthorized(_)) => {
                    let hint = self.frontend.hint(Hint::WrongPassword);
                    bail!(WrongPassword(format!("wrong password for {}, or no such user{hint}", self.frontend.user())))
                }
                Err(RequestError::Permanent(error)) => return Err(error),
                Err(RequestError::Temporary(error, delay)) => self.prepare_retry(deadline, error, delay).await?,
            }
        }
    }

    fn set_token(&mut self, token: String) {
        self.frontend.token_changed(&token);
        self.token = token;
    }
}

/// Returns the request for a new token. It precedes commands that only read, so its failure must not suggest a change.
fn renewal() -> Request<RenewedToken> {
    RenewToken::request().without_effect()
}

/// Locks a file until it is closed. Returns `false` if another process still holds the lock after `timeout`.
async fn wait_for_lock(file: &File, timeout: Duration) -> bool {
    let deadline = Instant::now() + timeout;
    while matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
        if Instant::now() >= deadline {
            return false;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    true
}

/// Returns whether the cluster refused a request. Without a majority, it can process none.
fn is_refused(error: &anyhow::Error) -> bool {
    error.downcast_ref::<Refusal>().is_some_and(|refusal| refusal.status != StatusCode::SERVICE_UNAVAILABLE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_one_client_holds_the_renewal_lock() {
        let open = || File::open(std::env::current_exe().unwrap()).unwrap();
        let (first, second) = (open(), open());
        assert!(wait_for_lock(&first, Duration::ZERO).await);
        assert!(!wait_for_lock(&second, Duration::from_millis(50)).await);
        drop(first);
        assert!(wait_for_lock(&second, LOCK_TIMEOUT).await);
    }

    #[test]
    fn a_login_without_a_majority_fails_at_once() {
        let continues = |status| {
            let refusal = Refusal::new(status, "");
            is_refused(&refusal.into())
        };
        assert!(continues(StatusCode::NOT_FOUND) && continues(StatusCode::TOO_MANY_REQUESTS));
        assert!(!continues(StatusCode::SERVICE_UNAVAILABLE));
    }

    #[test]
    fn renewal_of_a_token_is_no_change() {
        assert!(!renewal().is_change());
    }
}
