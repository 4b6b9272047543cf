//! Bodies of requests.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use hyper::HeaderMap;
use hyper::body::{Body, Bytes};
use hyper::header::CONTENT_ENCODING;
use muster_spool::{AgentShare, ShareExceeded};
use muster_wazuh::v5::{Encoding, RequestError};
use tokio::time::timeout;

/// Largest part of a body that is read and discarded, in bytes. An agent that still sends when the connection closes
/// does not see the response, and sends the same request again.
const MAX_DISCARDED: usize = 10 << 20;

/// Timeout for the next bytes of a body. Agents give up a request after this time.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the compression of a body.
///
/// # Errors
/// [`RequestError::UnsupportedEncoding`] for all but Zstandard.
pub(crate) fn encoding(headers: &HeaderMap) -> Result<Encoding, RequestError> {
    Encoding::parse(headers.get(CONTENT_ENCODING).map(|value| value.to_str().unwrap_or("unreadable")))
}

/// Reads a whole body.
///
/// # Errors
/// [`RequestError::TooLarge`] above `limit` bytes. [`RequestError::Unavailable`] if the connection breaks or stalls.
pub(crate) async fn read(mut body: impl Body<Data = Bytes> + Unpin, limit: usize) -> Result<Vec<u8>, RequestError> {
    match store(&mut body, limit, |_| Ok(())).await? {
        Ok(content) => Ok(content),
        Err(refusal) => discard(body).await.and(Err(refusal)),
    }
}

/// Reads a whole body, and returns it with the share that counts its bytes. Only bytes that have arrived count, so a
/// request that sends nothing takes nothing from other agents.
///
/// # Errors
/// Those of [`read`]. [`RequestError::TooMany`] or [`RequestError::Unavailable`] if the share cannot grow.
pub(crate) async fn read_counted(
    mut body: impl Body<Data = Bytes> + Unpin,
    limit: usize,
    mut share: AgentShare,
) -> Result<(Vec<u8>, AgentShare), RequestError> {
    match store(&mut body, limit, |bytes| share.grow(bytes).map_err(exceeded)).await? {
        Ok(content) => Ok((content, share)),
        Err(refusal) => {
            drop(share);
            discard(body).await.and(Err(refusal))
        }
    }
}

/// Returns the error for a request that would exceed a share. The agent repeats it.
pub(crate) fn exceeded(limit: ShareExceeded) -> RequestError {
    match limit {
        ShareExceeded::Agent => RequestError::TooMany,
        ShareExceeded::Node => RequestError::Unavailable,
    }
}

/// Stores the pieces of a body while `count` accepts their sizes. After the inner error, the rest can still be read.
async fn store(
    body: &mut (impl Body<Data = Bytes> + Unpin),
    limit: usize,
    mut count: impl FnMut(usize) -> Result<(), RequestError>,
) -> Result<Result<Vec<u8>, RequestError>, RequestError> {
    let mut content = Vec::new();
    while let Some(data) = next(body).await? {
        let counted = if content.len() + data.len() > limit { Err(RequestError::TooLarge) } else { count(data.len()) };
        if let Err(refusal) = counted {
            return Ok(Err(refusal));
        }
        content.extend_from_slice(&data);
    }
    Ok(Ok(content))
}

/// Reads a body whose content does not matter.
///
/// # Errors
/// [`RequestError::TooLarge`] above 10 MiB. The rest is then not read. [`RequestError::Unavailable`] if the connection
/// breaks or stalls.
pub(crate) async fn discard(mut body: impl Body<Data = Bytes> + Unpin) -> Result<(), RequestError> {
    let mut received = 0;
    while let Some(data) = next(&mut body).await? {
        received += data.len();
        if received > MAX_DISCARDED {
            return Err(RequestError::TooLarge);
        }
    }
    Ok(())
}

/// Returns the next piece of a body, or `None` at its end. Trailers are an empty piece.
async fn next(body: &mut (impl Body<Data = Bytes> + Unpin)) -> Result<Option<Bytes>, RequestError> {
    match timeout(STALL_TIMEOUT, poll_fn(|context| Pin::new(&mut *body).poll_frame(context))).await {
        Ok(Some(Ok(frame))) => Ok(Some(frame.into_data().unwrap_or_default())),
        Ok(None) => Ok(None),
        Ok(Some(Err(_))) | Err(_) => Err(RequestError::Unavailable),
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll};

    use hyper::body::Frame;
    use tokio::time::Instant;

    use super::*;

    /// Body that never arrives.
    struct Stalled;

    impl Body for Stalled {
        type Data = Bytes;
        type Error = !;

        fn poll_frame(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, !>>> {
            Poll::Pending
        }
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_body_times_out() {
        let began = Instant::now();
        assert_eq!(read(Stalled, 100).await, Err(RequestError::Unavailable));
        assert_eq!(discard(Stalled).await, Err(RequestError::Unavailable));
        assert_eq!(began.elapsed(), 2 * STALL_TIMEOUT);
    }
}
