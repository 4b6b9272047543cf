//! Client for the event stream of `GET /v1/watch`.

use std::time::Duration;

use reqwest::Response;
use serde_json::Value;

use crate::clients::api::{Api, no_response};
use crate::clients::response::RequestError;

/// Timeout of the stream, longer than any test.
const LIFETIME: Duration = Duration::from_secs(3600);

/// One event.
#[derive(Clone, Debug, PartialEq)]
pub struct WatchEvent {
    /// Event id, for the header `Last-Event-ID`.
    pub id: String,
    /// Event name.
    pub name: String,
    /// Changed object.
    pub data: Value,
}

/// A stream of events.
#[derive(Debug)]
pub struct Watch {
    response: Response,
    text: String,
}

impl Api {
    /// Opens a stream of the changes after the event with the id `last`.
    ///
    /// # Errors
    /// If the response is not an event stream.
    pub async fn watch(&self, query: &str, last: Option<&str>) -> Result<Watch, RequestError> {
        let request = self.request(&format!("/v1/watch?{query}")).await?.timeout(LIFETIME);
        let request = last.iter().fold(request, |request, id| request.header("last-event-id", *id));
        let response = request.send().await.map_err(no_response)?;
        match response.status().as_u16() {
            200 => Ok(Watch { response, text: String::new() }),
            status => Err(RequestError::Unknown(format!("status {status}"))),
        }
    }
}

impl Watch {
    /// Returns the next event, or `None` when the stream has ended or failed.
    pub async fn next(&mut self) -> Option<WatchEvent> {
        loop {
            while let Some((block, rest)) = self.text.split_once("\n\n") {
                let field = |name: &str| block.lines().find_map(|line| line.strip_prefix(name)).map(str::to_owned);
                let fields = (field("id: "), field("event: "), field("data: "));
                self.text = rest.to_owned();
                if let (Some(id), Some(name), Some(data)) = fields {
                    return Some(WatchEvent { id, name, data: serde_json::from_str(&data).ok()? });
                }
            }
            let chunk = self.response.chunk().await.ok()??;
            self.text.push_str(std::str::from_utf8(&chunk).ok()?);
        }
    }
}
