//! The connections of a provider to the router.

use std::io;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

use super::layout::Topic;
use crate::sized;

/// Name of the socket at which providers register their topics.
pub(super) const SUBSCRIPTION: &str = "subscription.sock";

/// Header of a provider's message. Without it, the router reads the message as a subscription.
const PROVIDER: &[u8] = b"P";

/// The connections for both topics.
pub(super) struct Connection {
    deltas: UnixStream,
    sync: UnixStream,
    /// Wazuh's own providers keep these open too.
    _registrations: [UnixStream; 2],
    /// Time for which the router had been running when the connections were opened. Zero if it is unknown.
    pub(super) router_age: Duration,
}

impl Connection {
    /// Registers both topics at the router that has its sockets in this directory, and connects to them.
    pub(super) async fn open(directory: &Path) -> io::Result<Self> {
        let (first, deltas) = open_topic(directory, Topic::Deltas).await?;
        let (second, sync) = open_topic(directory, Topic::Sync).await?;
        let bound_at = tokio::fs::metadata(directory.join(SUBSCRIPTION)).await?.modified()?;
        Ok(Self { deltas, sync, _registrations: [first, second], router_age: bound_at.elapsed().unwrap_or_default() })
    }

    /// Writes a message. The router does not acknowledge it, but the write fails if the router has ended.
    pub(super) async fn publish(&mut self, topic: Topic, message: &[u8]) -> io::Result<()> {
        let stream = match topic {
            Topic::Deltas => &mut self.deltas,
            Topic::Sync => &mut self.sync,
        };
        stream.write_all(&frame(PROVIDER, message)).await
    }

    /// Waits until the router ends a connection. It sends nothing to a provider.
    pub(super) async fn closed(&mut self) -> io::Error {
        let read = tokio::select! {
            read = self.deltas.read_u8() => read,
            read = self.sync.read_u8() => read,
        };
        read.err().unwrap_or_else(|| io::Error::other("the router sent unexpected data"))
    }
}

/// Returns the connection of the registration, and that of the topic.
async fn open_topic(directory: &Path, topic: Topic) -> io::Result<(UnixStream, UnixStream)> {
    let mut registration = UnixStream::connect(directory.join(SUBSCRIPTION)).await?;
    let request = json!({ "EndpointName": topic.as_str(), "MessageType": "InitProvider" });
    registration.write_all(&frame(b"", request.to_string().as_bytes())).await?;
    let reply = sized::read(&mut registration).await?;
    let body = reply.strip_prefix(&[0; 4]).unwrap_or_default(); // its header is empty
    let reply: Value = serde_json::from_slice(body).unwrap_or_default();
    if reply["Result"] != "OK" {
        return Err(io::Error::other(format!("it refuses the topic {}: {}", topic.as_str(), reply["Result"])));
    }
    Ok((registration, UnixStream::connect(directory.join(topic.as_str())).await?))
}

fn frame(header: &[u8], body: &[u8]) -> Vec<u8> {
    sized::frame(&[&sized::frame(header), body].concat())
}
