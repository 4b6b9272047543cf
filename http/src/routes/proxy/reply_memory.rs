//! Limits the memory for long replies to other nodes, and for the long bodies of their requests.

use axum::body::Body;
use axum::http::response::Parts;
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use futures_util::TryStreamExt as _;

use crate::limits::shares::{Reservation, Shares};
use crate::response::problem::Problem;
use crate::routes::relay::node_request::PART;

/// Largest reply, in bytes.
const MAX_REPLY: usize = 16 << 20;

/// Memory for all replies that are longer than one part, in bytes. One user may have half of it.
const MEMORY: usize = 64 << 20;

/// Reads a whole response that this node has to look into.
///
/// # Errors
/// If it is larger than [`MAX_REPLY`], or incomplete.
pub(super) async fn buffered(response: Response) -> Result<(Parts, Bytes), Problem> {
    let (parts, body) = response.into_parts();
    let unreadable = |_| {
        let detail = format!("the response of the manager ended too early, or is larger than {MAX_REPLY} bytes");
        Problem::unavailable(detail)
    };
    Ok((parts, axum::body::to_bytes(body, MAX_REPLY).await.map_err(unreadable)?))
}

/// Memory that all long replies share. Clones share it too.
#[derive(Clone)]
pub(super) struct ReplyMemory(Shares);

impl Default for ReplyMemory {
    fn default() -> Self {
        Self(Shares::new(MEMORY, MEMORY / 2))
    }
}

impl ReplyMemory {
    /// Returns an empty reservation, which grows with a body.
    pub(super) fn reserve(&self, user: &str) -> Option<Reservation> {
        self.0.reserve(user, 0).ok()
    }

    /// Reads a response to a user. Its memory is free again when the reservation is dropped.
    ///
    /// # Errors
    /// If the response is too large or incomplete, or if other replies use the memory.
    pub(super) async fn read(&self, user: &str, body: Body) -> Result<(Bytes, Reservation), Problem> {
        let busy = |_| Problem::unavailable("too many long responses to other nodes in progress");
        let (mut read, mut memory) = (BytesMut::new(), self.0.reserve(user, 0).map_err(busy)?);
        let mut chunks = body.into_data_stream();
        let interrupted = |_| Problem::unavailable("the response ended too early");
        while let Some(chunk) = chunks.try_next().await.map_err(interrupted)? {
            let length = read.len() + chunk.len();
            if length > MAX_REPLY {
                let detail = format!("the response is larger than {MAX_REPLY} bytes: ask the node");
                return Err(Problem::unavailable(detail));
            }
            if length > PART {
                memory.grow(length - memory.amount()).map_err(busy)?;
            }
            read.extend_from_slice(&chunk);
        }
        Ok((read.freeze(), memory))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(bytes: usize) -> Body {
        let chunk = |chunk: &[u8]| Ok::<_, axum::Error>(Bytes::copy_from_slice(chunk));
        let chunks: Vec<_> = vec![7; bytes].chunks(60_000).map(chunk).collect();
        Body::from_stream(futures_util::stream::iter(chunks))
    }

    #[tokio::test]
    async fn only_long_replies_count_against_the_memory_limit() {
        let memory = ReplyMemory::default();
        let mut held = Vec::new();
        for user in ["anna", "boris"] {
            for _ in 0..2 {
                held.push(memory.read(user, body(MAX_REPLY)).await.unwrap());
            }
            assert!(memory.read(user, body(PART + 1)).await.is_err(), "the share is used up");
        }
        assert!(held.iter().all(|(reply, _)| reply.len() == MAX_REPLY));
        assert!(
            format!("{:?}", memory.read("clara", body(PART + 1)).await.unwrap_err())
                .contains("too many long responses")
        );
        assert_eq!(memory.read("clara", body(PART)).await.unwrap().0.len(), PART);
        held.pop();
        assert_eq!(memory.read("clara", body(PART + 1)).await.unwrap().0.len(), PART + 1);
        assert!(
            format!("{:?}", memory.read("clara", body(MAX_REPLY + 1)).await.unwrap_err()).contains("is larger than")
        );
    }
}
