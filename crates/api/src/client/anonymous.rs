//! Requests that need no login.

use std::time::Instant;

use serde::de::DeserializeOwned;

use super::request_error::{RequestError, read};
use super::{Client, Frontend, parse};
use crate::Request;

impl<F: Frontend> Client<F> {
    /// Sends a request without credentials, and returns its response. Tries each node once.
    ///
    /// # Errors
    /// Fails if a node refuses the request, with a [`Refusal`](super::Refusal), or if no node responds.
    pub async fn send_anonymously<T: DeserializeOwned>(&mut self, request: Request<T>) -> anyhow::Result<T> {
        loop {
            let node = self.nodes[self.node].clone();
            match read(self.build(&node, &request).send().await).await {
                Ok(response) => {
                    self.clear_errors();
                    return parse(&response);
                }
                Err(RequestError::Unauthorized(error) | RequestError::Permanent(error)) => {
                    return Err(error);
                }
                Err(RequestError::Temporary(error, delay)) => self.prepare_retry(Instant::now(), error, delay).await?,
            }
        }
    }
}
