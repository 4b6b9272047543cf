//! Retries of a request, and the failover to the next node.

use std::time::{Duration, Instant};

use reqwest::{Response, StatusCode};
use tokio::time::sleep;

use super::request_error::{MayBeApplied, RequestError, has_status, may_have_had_effect};
use super::{Client, ConnectionError, Frontend, Hint, REQUEST_TIMEOUT, RETRY_TIMEOUT};
use crate::Request;

/// Timeout for a request that is not repeated. The node may wait this long for its Wazuh manager, and then has the reason.
const SINGLE_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(600);

/// Timeout for a request that waits for a Wazuh manager. A node waits at most 120 s for another node.
const SLOW_MANAGER_TIMEOUT: Duration = Duration::from_secs(130);

impl<F: Frontend> Client<F> {
    /// Repeats a request like [`Client::send_until`], for [`RETRY_TIMEOUT`].
    pub(super) async fn send_with_retries<T, R>(
        &mut self,
        request: &Request<T>,
        timeout: Option<Duration>,
        read: impl AsyncFn(Result<Response, reqwest::Error>) -> Result<R, RequestError>,
    ) -> anyhow::Result<R> {
        self.send_until(Instant::now() + RETRY_TIMEOUT, request, timeout, read).await
    }

    /// Repeats a request until `read` accepts the response, the error is permanent, or the time is over. Tries each node
    /// at least once. `timeout` replaces [`REQUEST_TIMEOUT`].
    pub(super) async fn send_until<T, R>(
        &mut self,
        deadline: Instant,
        request: &Request<T>,
        timeout: Option<Duration>,
        read: impl AsyncFn(Result<Response, reqwest::Error>) -> Result<R, RequestError>,
    ) -> anyhow::Result<R> {
        let (mut has_authenticated, mut is_open) = (false, false);
        let timeout = timeout.or(request.target().contains("wait_for_complete=true").then_some(SLOW_MANAGER_TIMEOUT));
        let timeout = timeout.unwrap_or(if request.is_repeatable() { REQUEST_TIMEOUT } else { SINGLE_ATTEMPT_TIMEOUT });
        let error = loop {
            let attempt = self.build(&self.nodes[self.node], request).bearer_auth(&self.token);
            let attempt =
                self.selection.iter().fold(attempt, |attempt, query| attempt.header("muster-selection", query));
            let prepared = match read(attempt.timeout(timeout).send().await).await {
                Ok(response) => {
                    self.clear_errors();
                    self.frontend.available();
                    return Ok(response);
                }
                Err(RequestError::Unauthorized(_)) if !has_authenticated => {
                    has_authenticated = true; // the token may have expired
                    self.authenticate(deadline).await
                }
                Err(RequestError::Temporary(error, _)) if !request.is_repeatable() && may_have_had_effect(&error) => {
                    return Err(error.context("the request may have taken effect, so it was not sent again"));
                }
                Err(RequestError::Temporary(error, delay)) => {
                    is_open |= may_have_had_effect(&error);
                    self.prepare_retry(deadline, error, delay).await
                }
                Err(RequestError::Unauthorized(error) | RequestError::Permanent(error)) => {
                    is_open |= may_have_had_effect(&error);
                    Err(error)
                }
            };
            if let Err(error) = prepared {
                break error;
            }
        };
        Err(if is_open && request.is_change() { error.context(MayBeApplied) } else { error })
    }

    /// Selects the next node after a temporary error. If all nodes have failed, waits for `delay`.
    ///
    /// # Errors
    /// Fails if the deadline would pass meanwhile.
    pub(super) async fn prepare_retry(
        &mut self,
        deadline: Instant,
        error: anyhow::Error,
        delay: Duration,
    ) -> anyhow::Result<()> {
        let error = self.describe(error);
        if self.use_next_node(&error) {
            return Ok(());
        }
        let error = self.errors.explain(&self.nodes, error, self.frontend.hint(Hint::NoMajority));
        self.frontend.unavailable(&error);
        if Instant::now() + delay >= deadline {
            return Err(error);
        }
        sleep(delay).await;
        Ok(())
    }

    /// Replaces an error of the connection to the current node by its description.
    fn describe(&self, error: anyhow::Error) -> anyhow::Error {
        let url = &self.nodes[self.node];
        let hint = self.frontend.hint(Hint::UnknownIssuer);
        let sent = error.downcast_ref::<reqwest::Error>();
        match sent.and_then(|error| ConnectionError::of(error, url, &self.ca_source, hint)) {
            Some(described) => described.into(),
            None if sent.is_some() => error.context(format!("no response from {url}")),
            None => error,
        }
    }

    /// Continues with the next node after a temporary error. Returns `false` if the client has to wait first, because all
    /// nodes have failed, or because a node limits the rate of its requests.
    fn use_next_node(&mut self, error: &anyhow::Error) -> bool {
        self.errors.add(self.node, error);
        if has_status(error, StatusCode::TOO_MANY_REQUESTS) {
            return false;
        }
        self.node = (self.node + 1) % self.nodes.len();
        self.failed = (self.failed + 1) % self.nodes.len();
        self.failed != 0
    }

    pub(super) fn clear_errors(&mut self) {
        self.failed = 0;
        self.errors.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::client::Refusal;
    use crate::wazuh::agents::ListAgents;
    use crate::wazuh::commands::RestartAgents;

    struct User;

    impl Frontend for User {
        fn user(&self) -> &str {
            "ops"
        }

        fn password(&mut self) -> anyhow::Result<String> {
            Ok("password".to_owned())
        }
    }

    fn client() -> Client<User> {
        muster_net::install_crypto_provider();
        let pem = rcgen::generate_simple_self_signed(["node".to_owned()]).unwrap().cert.pem();
        let nodes = ["node 1", "node 2", "node 3"].map(str::to_owned).to_vec(); // no URLs, so nothing is sent
        Client::new(nodes, &pem, "the test".to_owned(), User).unwrap()
    }

    #[tokio::test]
    async fn later_error_does_not_hide_an_unknown_outcome() {
        let restart = RestartAgents::request;
        for (request, statuses, is_open) in [
            (restart(), [504, 503, 503], true),
            (restart(), [503, 504, 409], true),
            (restart(), [504, 401, 401], true),
            (restart(), [503, 503, 503], false),
            (restart().with_parameter("dry_run", true), [504, 503, 503], false),
        ] {
            let requests = Cell::new(0);
            let respond = async |_: Result<Response, reqwest::Error>| -> Result<(), RequestError> {
                let status = statuses[requests.replace(requests.get() + 1)];
                let error = Refusal::new(status.try_into().unwrap(), "a reason").into();
                Err(match status {
                    401 => RequestError::Unauthorized(error),
                    409 => RequestError::Permanent(error),
                    _ => RequestError::Temporary(error, Duration::ZERO),
                })
            };
            let error = client().send_until(Instant::now(), &request, None, respond).await.unwrap_err();
            assert_eq!(error.to_string().contains("may have been applied"), is_open, "{statuses:?}: {error:#}");
        }
    }

    #[tokio::test]
    async fn request_fails_with_the_lost_majority_as_its_cause() {
        let mut client = client();
        let requests = Cell::new(0);
        let respond = async |_: Result<Response, reqwest::Error>| -> Result<(), RequestError> {
            requests.set(requests.get() + 1);
            let refusal = Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "no quorum");
            let error = if requests.get() == 1 { refusal.into() } else { anyhow::Error::msg("nothing listens") };
            Err(RequestError::Temporary(error, Duration::from_secs(1)))
        };
        let sent = client.send_until(Instant::now(), &ListAgents::request(), None, respond).await;
        let error = sent.unwrap_err().to_string();
        assert_eq!(error, "the cluster has no quorum: node 1 is running, but there is no response from node 2, node 3");
    }

    #[tokio::test]
    async fn single_attempt_is_repeated_only_if_it_had_no_effect() {
        let mut client = client();
        let requests = Cell::new(0);
        let respond = async |_: Result<Response, reqwest::Error>| -> Result<(), RequestError> {
            requests.set(requests.get() + 1);
            let status =
                if requests.get() == 1 { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::GATEWAY_TIMEOUT };
            Err(RequestError::Temporary(Refusal::new(status, "slow manager").into(), Duration::ZERO))
        };
        let sent = client.send_with_retries(&ListAgents::request().at_most_once(), None, respond).await;
        let error = format!("{:#}", sent.unwrap_err());
        assert!(error.contains("not sent again") && error.ends_with(": slow manager"), "{error}");
        assert_eq!(requests.get(), 2);
    }
}
