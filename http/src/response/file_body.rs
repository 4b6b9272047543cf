//! Response body with the contents of files.

use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::HttpBody;
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use muster_control::FileContent;

/// Largest chunk for the connection, in bytes. The connection may copy it.
const CHUNK_BYTES: usize = 64 << 10;

/// Sends several files one after the other. It uses the bytes of the state without a copy, so a slow client needs no
/// extra memory.
pub(crate) struct FileBody {
    current: Bytes,
    others: std::vec::IntoIter<FileContent>,
    left: u64,
}

impl FileBody {
    pub(crate) fn new(pieces: Vec<FileContent>) -> Self {
        let left = pieces.iter().map(|piece| piece.len() as u64).sum();
        Self { current: Bytes::new(), others: pieces.into_iter(), left }
    }
}

impl HttpBody for FileBody {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        while self.current.is_empty() {
            let Some(next) = self.others.next() else { return Poll::Ready(None) };
            self.current = Bytes::from_owner(next);
        }
        let length = self.current.len().min(CHUNK_BYTES);
        self.left -= length as u64;
        Poll::Ready(Some(Ok(Frame::data(self.current.split_to(length)))))
    }

    fn is_end_stream(&self) -> bool {
        self.left == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.left)
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    fn next(pieces: &mut FileBody) -> Option<Bytes> {
        let mut context = Context::from_waker(Waker::noop());
        match Pin::new(pieces).poll_frame(&mut context) {
            Poll::Ready(frame) => frame.map(|frame| frame.unwrap().into_data().unwrap()),
            Poll::Pending => panic!("nothing has to be waited for"),
        }
    }

    #[test]
    fn file_content_is_sent_without_a_copy() {
        let files = [&b"a"[..], b"", &[b'x'; CHUNK_BYTES + 1]].map(FileContent::new);
        let mut pieces = FileBody::new(files.to_vec());
        let whole: Vec<u8> = files.iter().flat_map(|file| file.iter().copied()).collect();
        let mut sent = Vec::new();
        while let Some(part) = next(&mut pieces) {
            assert!(!part.is_empty() && part.len() <= CHUNK_BYTES);
            assert!(files.iter().any(|file| file.as_ptr_range().contains(&part.as_ptr())), "a copy");
            sent.extend_from_slice(&part);
            assert_eq!(pieces.size_hint().exact(), Some((whole.len() - sent.len()) as u64));
        }
        assert!(sent == whole && pieces.is_end_stream());
    }
}
