//! Reads and writes the frames of one connection, with a buffer for each direction.

use std::io;
use std::io::Read;
use std::net::Shutdown;

use bytes::BytesMut;
use muster_wazuh::v4::frame;
use muster_wazuh::v4::frame::FrameError;
use socket2::SockRef;
use tokio::io::{Interest, Ready};
use tokio::net::TcpStream;
use tokio::task::coop::consume_budget;

use super::close_reason::CloseReason;
use super::write_buffer::WriteBuffer;

/// Size of one read. The buffer grows for larger frames.
pub(super) const READ_BYTES: usize = 4_096;

/// Most reads in a search for the end of the connection. A peer may send without pause.
const READS_AHEAD: usize = 16;

/// Socket that transfers frames in both directions.
pub(super) struct FrameStream {
    stream: TcpStream,
    inbox: BytesMut,
    /// Frames that wait to be written.
    pub(super) outbox: WriteBuffer,
}

impl FrameStream {
    /// Creates the stream of an accepted connection.
    pub(super) fn new(stream: TcpStream) -> Self {
        Self { stream, inbox: BytesMut::new(), outbox: WriteBuffer::default() }
    }

    /// Returns the socket, to read what precedes the first frame.
    pub(super) fn socket(&mut self) -> &mut TcpStream {
        &mut self.stream
    }

    /// Returns the next complete frame. From time to time it lets other tasks run first, because a peer may send faster
    /// than its frames are handled.
    pub(super) async fn take(&mut self) -> Result<Option<BytesMut>, FrameError> {
        consume_budget().await;
        let taken = frame::take(&mut self.inbox)?;
        if taken.is_none() && self.inbox.is_empty() {
            self.inbox = BytesMut::new(); // releases the memory of an idle connection
        }
        Ok(taken)
    }

    /// Returns the approximate size of both buffers, in bytes.
    pub(super) fn kept(&self) -> usize {
        self.inbox.capacity() + self.outbox.capacity()
    }

    /// Waits until the socket is readable or writable.
    pub(super) async fn ready(&self, interest: Interest) -> io::Result<Ready> {
        self.stream.ready(interest).await
    }

    /// Reads the available bytes.
    pub(super) fn read(&mut self) -> Result<(), CloseReason> {
        if self.inbox.capacity() == self.inbox.len() {
            self.inbox.reserve(READ_BYTES);
        }
        let space = self.inbox.capacity() - self.inbox.len();
        // A short read has emptied the socket. `WouldBlock` tells this to tokio, which saves a read that finds nothing.
        // tokio still reports bytes that arrive after the start of `try_io`, and the end of the connection.
        let read = self.stream.try_io(Interest::READABLE, || match self.stream.try_read_buf(&mut self.inbox)? {
            count if 0 < count && count < space => Err(io::ErrorKind::WouldBlock.into()),
            count => Ok(count),
        });
        match read {
            Ok(0) => Err(CloseReason::ByPeer),
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error.into()),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Reads the available bytes directly from the socket. It works before tokio reports the socket as readable.
    pub(super) fn read_at_once(&mut self) -> io::Result<usize> {
        let mut bytes = [0; READ_BYTES];
        let count = (&*SockRef::from(&self.stream)).read(&mut bytes)?;
        self.inbox.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    /// Checks that the peer has not closed the connection. The end follows the peer's last bytes, so these are read too.
    pub(super) fn check_open(&mut self) -> Result<(), CloseReason> {
        for _ in 0..READS_AHEAD {
            match self.read_at_once() {
                Ok(0) => return Err(CloseReason::ByPeer),
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Shows the peer the end of the connection. The peer can still write.
    pub(super) fn half_close(&self) -> io::Result<()> {
        SockRef::from(&self.stream).shutdown(Shutdown::Write)
    }

    /// Writes as much as the socket accepts. Returns the number of deliveries whose first byte was written.
    pub(super) fn flush(&mut self) -> io::Result<usize> {
        self.outbox.flush(&self.stream)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn other_tasks_run_while_a_peer_sends_without_pause() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut frames = FrameStream::new(stream);
        frames.inbox.extend_from_slice(&[1, 0, 0, 0, b'x'].repeat(1_000));
        let other = tokio::spawn(async {});
        while frames.take().await.unwrap().is_some() {}
        assert!(other.is_finished());
    }

    /// Returns a stream, and the socket of its peer.
    async fn connected() -> (FrameStream, std::net::TcpStream) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let peer = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        (FrameStream::new(listener.accept().await.unwrap().0), peer)
    }

    async fn read(frames: &mut FrameStream) -> Result<(), CloseReason> {
        tokio::time::timeout(Duration::from_secs(30), frames.ready(Interest::READABLE)).await.unwrap().unwrap();
        frames.read()
    }

    #[tokio::test]
    async fn short_read_is_not_followed_by_an_empty_one() {
        let (mut frames, mut peer) = connected().await;
        for length in 1..=3 {
            peer.write_all(b"x").unwrap();
            assert_eq!((read(&mut frames).await, frames.inbox.len()), (Ok(()), length));
            assert!(frames.stream.try_io(Interest::READABLE, || Ok(())).is_err(), "the socket counts as readable");
        }
    }

    #[tokio::test]
    async fn all_bytes_and_the_end_are_read() {
        for length in [1, READ_BYTES - 1, READ_BYTES, READ_BYTES + 1, 3 * READ_BYTES] {
            let (mut frames, mut peer) = connected().await;
            peer.write_all(&vec![b'x'; length]).unwrap();
            drop(peer);
            while read(&mut frames).await.is_ok() {}
            assert_eq!((frames.read(), frames.inbox.len()), (Err(CloseReason::ByPeer), length));
        }
    }

    #[tokio::test]
    async fn end_is_found_behind_unread_frames() {
        let (mut frames, mut peer) = connected().await;
        assert_eq!(frames.check_open(), Ok(()));
        peer.write_all(&[1, 0, 0, 0, b'x']).unwrap();
        drop(peer);
        let closed = async {
            while !frames.ready(Interest::READABLE).await.unwrap().is_read_closed() {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), closed).await.unwrap();
        assert_eq!(frames.check_open(), Err(CloseReason::ByPeer));
        assert_eq!(frames.take().await.unwrap().as_deref(), Some(&b"x"[..]));
    }
}
