//! Write buffer of one connection. It knows for each frame which bytes have been written.

use std::collections::VecDeque;
use std::io;

use tokio::time::Instant;

use crate::v4::session::SendPermit;

/// Non-blocking socket.
pub(crate) trait TryWrite {
    /// Writes a part of `bytes`. Fails with [`io::ErrorKind::WouldBlock`] if the socket accepts no bytes.
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize>;
}

impl TryWrite for tokio::net::TcpStream {
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        Self::try_write(self, bytes)
    }
}

/// Frames that wait to be written to a socket.
#[derive(Debug, Default)]
pub(crate) struct WriteBuffer {
    bytes: VecDeque<u8>,
    /// Bytes written since the start of the connection.
    written: u64,
    /// Start positions of unwritten deliveries, in the unit of `written`.
    deliveries: VecDeque<(u64, SendPermit)>,
    /// End positions of deliveries that must be reported, in the unit of `written`.
    unanswered: VecDeque<(u64, SendPermit)>,
    /// Time since which the socket has accepted no bytes, although some wait.
    stalled_since: Option<Instant>,
}

impl WriteBuffer {
    /// Adds a frame.
    pub(crate) fn push(&mut self, frame: &[u8], permit: Option<SendPermit>) {
        let begin = self.written + self.bytes.len() as u64;
        self.deliveries.extend(permit.map(|permit| (begin, permit)));
        self.bytes.extend(frame);
    }

    /// Makes [`WriteBuffer::take_written`] return this delivery after the last added frame has been written.
    pub(crate) fn report_end(&mut self, permit: SendPermit) {
        self.unanswered.push_back((self.written + self.bytes.len() as u64, permit));
    }

    /// Returns the next completely written delivery that must be reported.
    pub(crate) fn take_written(&mut self) -> Option<SendPermit> {
        let is_written = self.unanswered.front().is_some_and(|(end, _)| *end <= self.written);
        if is_written { self.unanswered.pop_front().map(|(_, permit)| permit) } else { None }
    }

    /// Returns the number of waiting bytes.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the size of the buffer, in bytes.
    pub(crate) fn capacity(&self) -> usize {
        self.bytes.capacity()
    }

    /// Returns the time since which the socket has accepted no bytes.
    pub(crate) fn stalled_since(&self) -> Option<Instant> {
        self.stalled_since
    }

    /// Writes as much as the socket accepts. Returns the number of deliveries whose first byte was written.
    ///
    /// # Errors
    /// If the connection has failed.
    pub(crate) fn flush(&mut self, socket: &impl TryWrite) -> io::Result<usize> {
        let mut started = 0;
        while !self.bytes.is_empty() {
            match socket.try_write(self.bytes.as_slices().0) {
                Ok(count) => {
                    self.bytes.drain(..count);
                    self.written += count as u64;
                    self.stalled_since = None;
                    while self.deliveries.front().is_some_and(|(begin, _)| *begin < self.written) {
                        self.deliveries.pop_front();
                        started += 1;
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.stalled_since.get_or_insert_with(Instant::now);
                    return Ok(started);
                }
                Err(error) => return Err(error),
            }
        }
        // Releases the memory of an idle connection.
        self.bytes = VecDeque::new();
        Ok(started)
    }

    /// Returns the deliveries of which no byte was written.
    pub(crate) fn unwritten(&self) -> impl Iterator<Item = SendPermit> {
        self.deliveries.iter().map(|(_, permit)| *permit)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use muster_control::{CommandId, Epoch};

    use super::*;

    /// A socket that accepts a limited number of bytes.
    #[derive(Default)]
    struct Socket {
        capacity: Cell<usize>,
        taken: RefCell<Vec<u8>>,
    }

    impl TryWrite for Socket {
        fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
            let count = bytes.len().min(self.capacity.get());
            if count == 0 {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            self.capacity.set(self.capacity.get() - count);
            self.taken.borrow_mut().extend_from_slice(&bytes[..count]);
            Ok(count)
        }
    }

    fn permit(command: u64) -> SendPermit {
        SendPermit { command: CommandId::new(command), epoch: Epoch::new(1), attempt: 1 }
    }

    #[test]
    fn a_delivery_counts_as_written_from_its_first_byte() {
        let socket = Socket::default();
        let mut outbox = WriteBuffer::default();
        outbox.push(b"ack", None);
        outbox.push(b"restart", Some(permit(1)));
        outbox.push(b"reconnect", Some(permit(2)));
        socket.capacity.set(3);
        assert_eq!(outbox.flush(&socket).unwrap(), 0);
        assert_eq!(outbox.unwritten().collect::<Vec<_>>(), [permit(1), permit(2)]);
        socket.capacity.set(1);
        assert_eq!(outbox.flush(&socket).unwrap(), 1);
        assert_eq!(outbox.unwritten().collect::<Vec<_>>(), [permit(2)]);
        socket.capacity.set(100);
        assert_eq!(outbox.flush(&socket).unwrap(), 1);
        assert_eq!(outbox.unwritten().count(), 0);
        assert_eq!(*socket.taken.borrow(), b"ackrestartreconnect");
    }

    #[test]
    fn message_without_reply_is_reported_when_fully_written() {
        let socket = Socket::default();
        let mut outbox = WriteBuffer::default();
        outbox.push(b"order", Some(permit(1)));
        outbox.report_end(permit(1));
        outbox.push(b"more", None);
        for (capacity, expected) in [(4, None), (1, Some(permit(1))), (4, None)] {
            socket.capacity.set(capacity);
            outbox.flush(&socket).unwrap();
            assert_eq!(outbox.take_written(), expected);
        }
    }

    #[test]
    fn blocked_socket_counts_as_stalled_until_it_accepts_bytes() {
        let socket = Socket::default();
        let mut outbox = WriteBuffer::default();
        assert!(outbox.flush(&socket).is_ok() && outbox.stalled_since().is_none());
        outbox.push(b"ack", None);
        outbox.flush(&socket).unwrap();
        assert!(outbox.stalled_since().is_some());
        socket.capacity.set(3);
        outbox.flush(&socket).unwrap();
        assert_eq!((outbox.len(), outbox.stalled_since()), (0, None));
    }
}
