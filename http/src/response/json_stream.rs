//! JSON lists that are serialized while they are sent.

use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::HttpBody;
use bytes::Bytes;
use http_body::Frame;

/// Size of a chunk, in bytes. A chunk may exceed it by one item. This limits the memory of a response of any length.
const CHUNK_BYTES: usize = 64 << 10;

/// JSON list. `write` serializes one item at a time, when the connection needs more data.
pub(crate) struct JsonListStream<W> {
    /// Bytes that are sent before the next item.
    ready: Vec<u8>,
    /// Appends the next item. Returns `false` if there is none.
    write: W,
    has_items: bool,
    /// Bytes after the last item. `None` after they were sent.
    end: Option<Vec<u8>>,
}

impl<W: FnMut(&mut Vec<u8>) -> bool> JsonListStream<W> {
    /// Creates a body of `begin`, the items with commas between them, and `end`.
    pub(crate) fn new(begin: Vec<u8>, write: W, end: Vec<u8>) -> Self {
        Self { ready: begin, write, has_items: false, end: Some(end) }
    }
}

impl<W: FnMut(&mut Vec<u8>) -> bool + Unpin> HttpBody for JsonListStream<W> {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        if self.end.is_none() {
            return Poll::Ready(None);
        }
        let mut part = std::mem::take(&mut self.ready);
        while part.len() < CHUNK_BYTES {
            let length = part.len();
            if self.has_items {
                part.push(b',');
            }
            if !(self.write)(&mut part) {
                part.truncate(length);
                part.extend(self.end.take().into_iter().flatten());
                break;
            }
            self.has_items = true;
        }
        Poll::Ready(Some(Ok(Frame::data(part.into()))))
    }

    fn is_end_stream(&self) -> bool {
        self.end.is_none()
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    fn next<W: FnMut(&mut Vec<u8>) -> bool + Unpin>(made: &mut JsonListStream<W>) -> Option<Bytes> {
        let mut context = Context::from_waker(Waker::noop());
        match Pin::new(made).poll_frame(&mut context) {
            Poll::Ready(frame) => frame.map(|frame| frame.unwrap().into_data().unwrap()),
            Poll::Pending => panic!("nothing has to be waited for"),
        }
    }

    fn numbers(count: u32) -> impl FnMut(&mut Vec<u8>) -> bool + Unpin {
        let mut numbers = 0..count;
        move |out| numbers.next().map(|number| out.extend(number.to_string().bytes())).is_some()
    }

    #[test]
    fn items_are_serialized_in_chunks_on_demand() {
        let mut made = JsonListStream::new(b"[".to_vec(), numbers(100_000), b"]".to_vec());
        let mut whole = Vec::new();
        while let Some(part) = next(&mut made) {
            assert!(!part.is_empty() && part.len() <= CHUNK_BYTES + 8, "{}", part.len());
            whole.extend_from_slice(&part);
        }
        assert!(made.is_end_stream());
        let expected: Vec<u32> = (0..100_000).collect();
        assert_eq!(serde_json::from_slice::<Vec<u32>>(&whole).unwrap(), expected);
    }

    #[test]
    fn a_list_with_at_most_one_item_has_no_comma() {
        for (count, expected) in [(0, &b"[]"[..]), (1, b"[0]"), (2, b"[0,1]")] {
            let mut made = JsonListStream::new(b"[".to_vec(), numbers(count), b"]".to_vec());
            assert_eq!(next(&mut made).unwrap(), expected);
            assert_eq!(next(&mut made), None);
        }
    }
}
