//! Bodies of responses and of requests to the engine.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use hyper::body::{Body, Bytes, Frame, SizeHint};

/// Largest chunk for the connection, in bytes. The connection copies it.
const CHUNK_BYTES: usize = 64 << 10;

/// Body in pieces. The pieces of group files are shared with the state.
#[derive(Debug, Default)]
pub(crate) struct Pieces {
    /// Pieces with at least one byte.
    pieces: VecDeque<Bytes>,
}

impl FromIterator<Bytes> for Pieces {
    fn from_iter<I: IntoIterator<Item = Bytes>>(pieces: I) -> Self {
        Self { pieces: pieces.into_iter().filter(|piece| !piece.is_empty()).collect() }
    }
}

impl Body for Pieces {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let Some(first) = self.pieces.front_mut() else { return Poll::Ready(None) };
        let chunk = first.split_to(first.len().min(CHUNK_BYTES));
        if first.is_empty() {
            self.pieces.pop_front();
        }
        Poll::Ready(Some(Ok(Frame::data(chunk))))
    }

    fn is_end_stream(&self) -> bool {
        self.pieces.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.pieces.iter().map(|piece| piece.len() as u64).sum())
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    #[test]
    fn a_body_has_all_pieces_in_order_and_its_exact_size() {
        let large = vec![b'x'; CHUNK_BYTES + 1];
        let pieces = [&b"a"[..], &b""[..], &large[..], &b"b"[..]];
        let (whole, mut sent) = (pieces.concat(), Vec::new());
        let mut body: Pieces = pieces.map(Bytes::copy_from_slice).into_iter().collect();
        let mut context = Context::from_waker(Waker::noop());
        while !body.is_end_stream() {
            assert_eq!(body.size_hint().exact(), Some((whole.len() - sent.len()) as u64));
            let Poll::Ready(Some(Ok(frame))) = Pin::new(&mut body).poll_frame(&mut context) else { panic!("no frame") };
            let chunk = frame.into_data().unwrap();
            assert!(!chunk.is_empty() && chunk.len() <= CHUNK_BYTES);
            sent.extend_from_slice(&chunk);
        }
        assert_eq!(sent, whole);
    }
}
