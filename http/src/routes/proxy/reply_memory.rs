//! Limits the memory for long replies that are masked or go to other nodes, and for the long bodies of their requests.

use axum::body::Body;
use axum::http::response::Parts;
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use futures_util::TryStreamExt as _;

use crate::app::App;
use crate::limits::shares::{Reservation, Shares};
use crate::response::problem::Problem;
use crate::routes::relay::node_request::PART;

/// Largest reply, in bytes.
const MAX_REPLY: usize = 16 << 20;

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

impl ReplyMemory {
    pub(super) fn of(app: &App) -> Self {
        Self(app.replies.clone())
    }

    /// Returns an empty reservation, which grows with a body.
    pub(super) fn reserve(&self, user: &str) -> Option<Reservation> {
        self.0.reserve(user, 0).ok()
    }

    /// Reads a response to a user. Its memory is free again when the reservation is dropped.
    ///
    /// # Errors
    /// If the response is too large or incomplete, or if other replies use the memory.
    pub(super) async fn read(&self, user: &str, body: Body) -> Result<(Bytes, Reservation), Problem> {
        let busy = |_| Problem::unavailable("too many long responses in progress");
        let (mut read, mut memory) = (BytesMut::new(), self.0.reserve(user, 0).map_err(busy)?);
        let mut chunks = body.into_data_stream();
        let interrupted = |_| Problem::unavailable("the response ended too early");
        while let Some(chunk) = chunks.try_next().await.map_err(interrupted)? {
            let length = read.len() + chunk.len();
            if length > MAX_REPLY {
                let detail =
                    format!("the response is larger than {MAX_REPLY} bytes: ask the node, or select fewer items");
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

/// Returns a body that keeps its reservation until the client has received it.
pub(super) fn reserved(body: Bytes, memory: Reservation) -> Body {
    struct Reserved {
        body: Bytes,
        _memory: Reservation,
    }
    impl AsRef<[u8]> for Reserved {
        fn as_ref(&self) -> &[u8] {
            &self.body
        }
    }
    Bytes::from_owner(Reserved { body, _memory: memory }).into()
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
    async fn body_keeps_its_reservation() {
        let memory = ReplyMemory(Shares::new(MAX_REPLY, MAX_REPLY));
        let (bytes, reservation) = memory.read("anna", body(MAX_REPLY)).await.unwrap();
        let held = reserved(bytes, reservation);
        assert!(memory.read("anna", body(PART + 1)).await.is_err());
        drop(held);
        assert_eq!(memory.read("anna", body(PART + 1)).await.unwrap().0.len(), PART + 1);
    }

    #[tokio::test]
    async fn only_long_replies_count_against_the_memory_limit() {
        let memory = ReplyMemory(Shares::new(4 * MAX_REPLY, 2 * MAX_REPLY));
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
