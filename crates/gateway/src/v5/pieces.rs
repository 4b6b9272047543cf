//! Bodies of responses and of requests to the engine.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use hyper::body::{Body, Bytes, Frame, SizeHint};

/// Largest chunk for the connection, in bytes. The connection copies it.
const CHUNK_BYTES: usize = 64 << 10;

/// Body in pieces. The pieces of group files are shared with the state.
#[derive(Default)]
pub(crate) struct Pieces {
    /// Pieces with at least one byte.
    pieces: VecDeque<Bytes>,
    ending: Option<Ending>,
}

/// Last bytes of a body, which need a permit.
struct Ending {
    bytes: Bytes,
    is_permitted: Pin<Box<dyn Future<Output = bool> + Send>>,
}

impl Pieces {
    /// Adds bytes that are sent only if `is_permitted`, which starts after all other pieces. Otherwise the body is
    /// shorter than its stated length, and the connection breaks.
    pub(crate) fn ending_if(self, bytes: Bytes, is_permitted: impl Future<Output = bool> + Send + 'static) -> Self {
        Self { ending: Some(Ending { bytes, is_permitted: Box::pin(is_permitted) }), ..self }
    }
}

impl FromIterator<Bytes> for Pieces {
    fn from_iter<I: IntoIterator<Item = Bytes>>(pieces: I) -> Self {
        Self { pieces: pieces.into_iter().filter(|piece| !piece.is_empty()).collect(), ending: None }
    }
}

impl Body for Pieces {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        if self.pieces.is_empty()
            && let Some(ending) = &mut self.ending
        {
            let is_permitted = ready!(ending.is_permitted.as_mut().poll(context));
            let ending = self.ending.take().filter(|_| is_permitted);
            return Poll::Ready(ending.map(|ending| Ok(Frame::data(ending.bytes))));
        }
        let Some(first) = self.pieces.front_mut() else { return Poll::Ready(None) };
        let chunk = first.split_to(first.len().min(CHUNK_BYTES));
        if first.is_empty() {
            self.pieces.pop_front();
        }
        Poll::Ready(Some(Ok(Frame::data(chunk))))
    }

    fn is_end_stream(&self) -> bool {
        self.pieces.is_empty() && self.ending.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        let ending = self.ending.iter().map(|ending| &ending.bytes);
        SizeHint::with_exact(self.pieces.iter().chain(ending).map(|piece| piece.len() as u64).sum())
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

    #[tokio::test]
    async fn ending_is_sent_only_with_its_permit() {
        for (is_permitted, expected) in [(true, "ab"), (false, "a")] {
            let body = Pieces::from_iter([Bytes::from("a")]).ending_if("b".into(), async move { is_permitted });
            assert_eq!(body.size_hint().exact(), Some(2));
            assert_eq!(crate::v5::request_body::read(body, 2).await, Ok(expected.into()));
        }
    }
}
