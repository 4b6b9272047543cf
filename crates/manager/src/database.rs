//! A connection to wazuh-db. A request is a text, and its reply is `ok`, `ok JSON` or `err TEXT`.

use std::io;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::timeout;

use crate::sized;

/// Largest request and largest reply, in bytes. A larger request ends a thread of wazuh-db. A larger reply is cut.
const MAX_MESSAGE: usize = 65_535;

/// Timeout for one reply. wazuh-db does not reply while it makes a backup of the database.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// The text after `ok`, or the reason of a refusal.
pub(crate) type Reply = Result<String, String>;

/// A connection to wazuh-db. It must not be used after an error.
pub(crate) struct Database {
    reader: BufReader<OwnedReadHalf>,
    writer: OwnedWriteHalf,
}

impl Database {
    pub(crate) async fn connect(socket: &Path) -> io::Result<Self> {
        let (reader, writer) = UnixStream::connect(socket).await?.into_split();
        Ok(Self { reader: BufReader::new(reader), writer })
    }

    /// Returns whether wazuh-db has closed the connection.
    pub(crate) fn is_closed(&self) -> bool {
        !self.reader.get_ref().try_read(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }

    /// Sends requests without waiting between them, and returns their replies in the same order.
    pub(crate) async fn send(&mut self, requests: &[String]) -> io::Result<Vec<Reply>> {
        let fits = |request: &&String| request.len() <= MAX_MESSAGE;
        let frames: Vec<_> = requests.iter().filter(fits).map(|request| sized::frame(request.as_bytes())).collect();
        let frames = frames.concat();
        let read = async {
            let mut replies = Vec::with_capacity(requests.len());
            for request in requests {
                replies.push(if fits(&request) {
                    reply(&timeout(REPLY_TIMEOUT, sized::read(&mut self.reader)).await??)
                } else {
                    Err("the request is too long".to_owned())
                });
            }
            Ok(replies)
        };
        tokio::try_join!(self.writer.write_all(&frames), read).map(|((), replies)| replies)
    }

    /// Returns the rows of a query of `global.db`. Returns `None` if they do not fit into a reply.
    pub(crate) async fn select<T: DeserializeOwned>(&mut self, query: &str) -> io::Result<Option<Vec<T>>> {
        let reply = self.send(&[format!("global sql {query}")]).await?.remove(0).map_err(io::Error::other)?;
        match serde_json::from_str(&reply) {
            Ok(rows) => Ok(Some(rows)),
            Err(_) if reply.len() + "ok ".len() >= MAX_MESSAGE => Ok(None),
            Err(error) => Err(io::Error::other(format!("unexpected reply: {:?}", error.classify()))),
        }
    }
}

fn reply(bytes: &[u8]) -> Reply {
    // Rows that remoted wrote may have any bytes.
    let text = String::from_utf8_lossy(bytes);
    match text.strip_prefix("ok") {
        Some(rest) => Ok(rest.strip_prefix(' ').unwrap_or(rest).to_owned()),
        None => Err(text.trim_start_matches("err ").to_owned()),
    }
}
