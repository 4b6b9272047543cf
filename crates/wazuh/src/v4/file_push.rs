//! Transfer of a shared file to an agent (`docs/internals/agent-protocol.md`, section 4.8). An opening message, the content and a
//! closing message follow each other.
//!
//! After a wrong MD5, an agent reports its previous checksum once more, and then `x`. An agent that never got a bundle
//! has no `ar.conf`, and ignores active responses that are called by name. A bundle with only `ar.conf` causes no
//! reload.

use std::collections::VecDeque;

use super::from_agent::CONTROL;
use super::to_agent::ToAgent;

/// Largest part of the file in one message, in bytes. Wazuh uses the same size, although agents accept more.
const CHUNK: usize = 900;

/// Messages of one file, in order. Messages of other kinds may come between them, but not those of another file.
#[derive(Debug)]
pub struct FilePush<P> {
    /// Opening message. `None` after it has been taken.
    opening: Option<Vec<u8>>,
    pieces: VecDeque<P>,
    /// Bytes taken from the first piece.
    taken: usize,
    /// Bytes that are not in a message yet: at most one message and the bytes that must be checked after it.
    ahead: Vec<u8>,
    closed: bool,
}

impl<P: AsRef<[u8]>> FilePush<P> {
    /// Creates the transfer of a file with this name and MD5. The MD5 must be that of exactly these bytes, in
    /// lower-case hex, because agents silently delete other files. The file must not contain zero bytes.
    pub fn new(name: &str, md5: &str, pieces: impl IntoIterator<Item = P>) -> Self {
        let opening = ToAgent::FileOpen { md5, name }.encode();
        Self {
            opening: Some(opening),
            pieces: pieces.into_iter().collect(),
            taken: 0,
            ahead: Vec::new(),
            closed: false,
        }
    }

    /// Returns the next message, or `None` after the last one.
    pub fn next_message(&mut self) -> Option<Vec<u8>> {
        if let Some(opening) = self.opening.take() {
            return Some(opening);
        }
        // The bytes after the chunk are needed too. They show whether the next message would look like a control
        // message.
        self.look_ahead(CHUNK + CONTROL.len());
        if self.ahead.is_empty() {
            return (!std::mem::replace(&mut self.closed, true)).then(|| ToAgent::FileClose.encode());
        }
        let end = CHUNK.min(self.ahead.len());
        // If the chunk ends one byte earlier, the next message does not start with the control prefix.
        let end = if self.ahead[end..].starts_with(CONTROL) { end - 1 } else { end };
        Some(self.ahead.drain(..end).collect())
    }

    /// Returns whether all messages have been taken.
    pub fn is_over(&self) -> bool {
        self.closed
    }

    fn look_ahead(&mut self, bytes: usize) {
        while self.ahead.len() < bytes
            && let Some(piece) = self.pieces.front()
        {
            let rest = &piece.as_ref()[self.taken..];
            let part = rest.len().min(bytes - self.ahead.len());
            self.ahead.extend_from_slice(&rest[..part]);
            self.taken += part;
            if part == rest.len() {
                self.pieces.pop_front();
                self.taken = 0;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const CHECKSUM: &str = "16d3368e15a603204f3b098733e1326a";

    fn messages(pieces: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        let mut push = FilePush::new("merged.mg", CHECKSUM, pieces);
        std::iter::from_fn(|| push.next_message()).collect()
    }

    fn content(pieces: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        let mut messages = messages(pieces);
        assert_eq!(messages.remove(0), format!("#!-up file {CHECKSUM} merged.mg\n").into_bytes());
        assert_eq!(messages.pop().as_deref(), Some(&b"#!-close file "[..]));
        messages
    }

    #[test]
    fn chunk_never_starts_like_a_control_message() {
        let bytes = [&[b'x'; 900][..], b"#!-agent ack ", &[b'y'; 2000]].concat();
        let lengths: Vec<_> = content(vec![bytes]).iter().map(Vec::len).collect();
        assert_eq!(lengths, [899, 900, 900, 214]);
        let bytes = b"#!-".repeat(700);
        assert!(content(vec![b"x".to_vec(), bytes]).iter().all(|chunk| !chunk.starts_with(b"#!-")));
    }

    #[test]
    fn an_empty_file_is_opened_and_closed() {
        assert_eq!(content(vec![]), Vec::<Vec<u8>>::new());
        let mut push = FilePush::<Vec<u8>>::new("merged.mg", CHECKSUM, []);
        assert!(push.next_message().is_some() && !push.is_over());
        assert!(push.next_message().is_some() && push.is_over());
        assert_eq!(push.next_message(), None);
    }

    proptest! {
        #[test]
        fn chunks_are_short_data_messages_that_rebuild_the_file(
            pieces in proptest::collection::vec(
                prop_oneof![
                    proptest::collection::vec(proptest::sample::select(b"#!-x".to_vec()), 0..1500),
                    proptest::collection::vec(1..=255_u8, 0..30),
                ],
                0..8,
            ),
        ) {
            let mut pieces = pieces;
            pieces.insert(0, b"#default\n".to_vec());
            let chunks = content(pieces.clone());
            prop_assert!(chunks.iter().all(|chunk| (1..=CHUNK).contains(&chunk.len()) && !chunk.starts_with(CONTROL)));
            prop_assert_eq!(chunks.concat(), pieces.concat());
        }
    }
}
