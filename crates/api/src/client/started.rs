//! Requests that are in flight at the same time.

use serde::de::DeserializeOwned;
use tokio::task::JoinHandle;

use super::request_error::read;
use super::{Client, Frontend, parse};
use crate::Request;

/// A request whose first attempt is in flight. If it is dropped, the attempt continues.
#[derive(Debug)]
#[must_use]
pub struct Started<T> {
    request: Request<T>,
    /// Returns the body of a successful response.
    attempt: JoinHandle<Option<String>>,
}

impl<T> Started<T> {
    /// Waits until the first attempt has ended, and ignores its result.
    pub async fn abandon(self) {
        self.attempt.await.ok();
    }
}

impl<F: Frontend> Client<F> {
    /// Starts to send an idempotent request to the current node. [`Client::finish`] returns the response.
    pub fn start<T>(&self, request: Request<T>) -> Started<T> {
        let attempt = self.build(&self.nodes[self.node], &request).bearer_auth(&self.token);
        Started { request, attempt: tokio::spawn(async move { read(attempt.send().await).await.ok() }) }
    }

    /// Returns the response of a started request. If its first attempt fails, continues like [`Client::send`].
    ///
    /// # Errors
    /// The same as for [`Client::send`].
    pub async fn finish<T: DeserializeOwned>(&mut self, started: Started<T>) -> anyhow::Result<T> {
        match started.attempt.await {
            Ok(Some(response)) => parse(&response),
            Ok(None) | Err(_) => self.send(started.request).await,
        }
    }
}
