//! A connection to the socket of the analysis daemon, with the events that can still be in the buffer of this socket.
//!
//! If the daemon ends, the kernel discards this buffer. Its socket stays open for some milliseconds after the last read, and
//! nothing tells a sender which datagrams were read. Only a write that blocks does: then a full buffer is unread.
//!
//! So there are two sending sockets, whose datagrams arrive in one order. The narrow one has the smallest send buffer, and
//! blocks after a few unread events. The wide one takes bursts, for which the narrow one would cost CPU time.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::time::{Duration, Instant};

use muster_spool::Record;
use rustix::io::Errno;
use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, send, sendmmsg};
use socket2::SockRef;

/// Timeout for one write. After it, the thread checks whether the node is stopping, and repeats the write.
const WRITE_TIMEOUT: Duration = Duration::from_millis(250);

/// Shortest interval between two events on the narrow socket.
const NARROW_INTERVAL: Duration = Duration::from_micros(500);

/// Largest event for the narrow socket, in bytes. Linux allows about twice as much.
const MAX_NARROW: usize = 2048;

/// File with the number of datagrams that a socket holds, minus one.
const QUEUE_LENGTH: &str = "/proc/sys/net/unix/max_dgram_qlen";

/// Value of this file on machines with systemd.
const USUAL_QUEUE_LENGTH: usize = 512;

/// One of the two sending sockets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Width {
    Narrow,
    Wide,
}

/// Connection to one process of the analysis daemon.
pub(super) struct Connection {
    narrow: UnixDatagram,
    wide: UnixDatagram,
    /// Earliest time for the next event on the narrow socket.
    narrow_at: Instant,
    /// The socket of the last write, if it failed. The next attempt takes the same one.
    failed: Option<Width>,
    /// Whether a write has found a buffer full, and none has succeeded since.
    is_blocked: bool,
    /// The newest sent events: at least as many as the kernel holds for a daemon that does not read.
    sent: VecDeque<(Width, Record)>,
    sent_bytes: usize,
    max_datagrams: usize,
    max_bytes: usize,
    /// Whether `sent` has all events of this connection.
    has_all: bool,
}

/// Connects to a socket. It sends nothing.
pub(super) fn connect(path: &Path) -> io::Result<UnixDatagram> {
    let socket = UnixDatagram::unbound()?;
    socket.connect(path)?;
    Ok(socket)
}

impl Width {
    /// Sets the send buffer of a new socket.
    fn apply(self, socket: &UnixDatagram) -> io::Result<()> {
        match self {
            Self::Narrow => SockRef::from(socket).set_send_buffer_size(0), // the kernel takes its minimum
            Self::Wide => Ok(()),
        }
    }
}

impl Connection {
    /// Connects to the socket at `path`.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let open = |width: Width| -> io::Result<UnixDatagram> {
            let socket = connect(path)?;
            socket.set_write_timeout(Some(WRITE_TIMEOUT))?;
            width.apply(&socket).map(|()| socket)
        };
        let (narrow, wide) = (open(Width::Narrow)?, open(Width::Wide)?);
        let length = std::fs::read_to_string(QUEUE_LENGTH).ok().and_then(|text| text.trim().parse().ok());
        Ok(Self {
            max_datagrams: length.unwrap_or(USUAL_QUEUE_LENGTH) + 1,
            max_bytes: 2 * SockRef::from(&wide).send_buffer_size()?,
            narrow,
            wide,
            narrow_at: Instant::now(),
            failed: None,
            is_blocked: false,
            sent: VecDeque::new(),
            sent_bytes: 0,
            has_all: true,
        })
    }

    /// Sends one datagram, and returns the socket that it took. If the buffer is full, it waits for a short time.
    pub(super) fn send(&mut self, datagram: &[u8], now: Instant) -> io::Result<Width> {
        let is_narrow = now >= self.narrow_at && datagram.len() <= MAX_NARROW;
        let width = if is_narrow && self.failed != Some(Width::Wide) { Width::Narrow } else { Width::Wide };
        self.failed = Some(width);
        let socket = if width == Width::Narrow { &self.narrow } else { &self.wide };
        // The first attempt does not wait, so that `EAGAIN` shows a full buffer.
        match send(socket, datagram, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
            Err(Errno::AGAIN) => {
                self.is_blocked = true;
                socket.send(datagram)?
            }
            sent => sent?,
        };
        if width == Width::Narrow {
            self.narrow_at = now + NARROW_INTERVAL;
        }
        (self.failed, self.is_blocked) = (None, false);
        Ok(width)
    }

    /// Returns whether [`Connection::send_many`] may be used: the narrow socket is not due, and the last write succeeded.
    pub(super) fn takes_many(&self, now: Instant) -> bool {
        now < self.narrow_at && self.failed.is_none()
    }

    /// Sends datagrams on the wide socket with one system call, and returns how many it took. It never waits. The kernel
    /// does not tell why it took only some, so [`Connection::send`] must try the next one.
    pub(super) fn send_many<'a>(&mut self, datagrams: impl Iterator<Item = &'a [u8]>) -> usize {
        let mut parts: Vec<_> =
            datagrams.map(|datagram| ([IoSlice::new(datagram)], SendAncillaryBuffer::default())).collect();
        let mut messages: Vec<_> = parts.iter_mut().map(|(data, control)| MMsgHdr::new(&data[..], control)).collect();
        let sent = sendmmsg(&self.wide, &mut messages, SendFlags::DONTWAIT | SendFlags::NOSIGNAL).unwrap_or(0);
        self.failed = (sent < messages.len()).then_some(Width::Wide);
        sent
    }

    /// Keeps an event that was sent, until later ones prove that the daemon has read it.
    pub(super) fn keep(&mut self, width: Width, record: Record) {
        while (self.sent.len() >= self.max_datagrams || self.sent_bytes >= self.max_bytes)
            && let Some((_, read)) = self.sent.pop_front()
        {
            self.sent_bytes -= read.data.len();
            self.has_all = false;
        }
        self.sent_bytes += record.data.len();
        self.sent.push_back((width, record));
    }

    /// Returns the events that the daemon has not read, the oldest first. `is_starting`: it has not begun to read.
    pub(super) fn into_unread(mut self, is_starting: bool) -> Vec<Record> {
        let first =
            if is_starting && self.has_all { Some(0) } else { self.is_blocked.then(|| self.first_unread()).flatten() };
        self.sent.drain(first.unwrap_or(self.sent.len())..).map(|(_, record)| record).collect()
    }

    /// Returns the position of the first event in a full buffer. It is not known whether the number or the size of the
    /// datagrams has blocked the write, so the smaller limit counts.
    fn first_unread(&self) -> Option<usize> {
        let by_number = (self.sent.len() == self.max_datagrams).then_some(0);
        by_number.max(self.first_in_send_buffer(self.failed?).ok().flatten())
    }

    /// Returns the position from which the events fill the send buffer of one socket. What a datagram needs there depends on
    /// the kernel, so this writes them to a pair of sockets without a reader.
    fn first_in_send_buffer(&self, width: Width) -> io::Result<Option<usize>> {
        let (sender, _receiver) = UnixDatagram::pair()?;
        sender.set_nonblocking(true)?;
        width.apply(&sender)?;
        let mut first = None;
        for (position, (_, record)) in self.sent.iter().enumerate().rev().filter(|(_, (of, _))| *of == width) {
            if sender.send(&record.data).is_err() {
                return Ok(first);
            }
            first = Some(position);
        }
        Ok(first.filter(|_| sender.send(b"full?").is_err()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connected() -> (Connection, UnixDatagram) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("queue");
        let daemon = UnixDatagram::bind(&path).unwrap();
        daemon.set_nonblocking(true).unwrap();
        (Connection::open(&path).unwrap(), daemon)
    }

    fn received(daemon: &UnixDatagram) -> Vec<Vec<u8>> {
        let mut bytes = [0; 64];
        std::iter::from_fn(|| daemon.recv(&mut bytes).ok().map(|length| bytes[..length].to_vec())).collect()
    }

    #[test]
    fn full_socket_takes_the_first_datagrams() {
        let (mut connection, daemon) = connected();
        let now = Instant::now();
        assert_eq!(connection.send(b"first", now).unwrap(), Width::Narrow);
        assert!(connection.takes_many(now) && !connection.takes_many(now + NARROW_INTERVAL));
        assert_eq!(received(&daemon), [b"first"]);
        let datagrams: Vec<_> = (0..100_000).map(|number| format!("{number}").into_bytes()).collect();
        let mut sent = 0;
        while connection.takes_many(now) {
            sent += connection.send_many(datagrams[sent..sent + 7].iter().map(Vec::as_slice));
        }
        assert!(sent > 0);
        assert_eq!(received(&daemon), datagrams[..sent]);
    }

    #[test]
    fn oversized_datagram_stops_the_following_ones() {
        let (mut connection, daemon) = connected();
        let oversized = vec![0; connection.max_bytes];
        assert_eq!(connection.send_many([&b"before"[..], &oversized[..], &b"after"[..]].into_iter()), 1);
        let error = connection.send(&oversized, Instant::now()).unwrap_err();
        assert_eq!(Errno::from_io_error(&error), Some(Errno::MSGSIZE));
        assert_eq!(received(&daemon), [b"before"]);
    }

    #[test]
    fn only_a_full_buffer_counts_as_blocked() {
        let (mut connection, daemon) = connected();
        while connection.send(b"event", Instant::now()).is_ok() {
            assert!(!connection.is_blocked);
        }
        assert!(connection.is_blocked);
        received(&daemon);
        connection.send(b"event", Instant::now()).unwrap();
        drop(daemon);
        connection.send(b"event", Instant::now()).unwrap_err();
        assert!(!connection.is_blocked);
    }

    #[test]
    fn end_of_the_daemon_is_reported_by_the_next_write() {
        let (mut connection, daemon) = connected();
        drop(daemon);
        assert_eq!(connection.send_many([&b"one"[..], &b"two"[..]].into_iter()), 0);
        let kind = connection.send(b"one", Instant::now()).unwrap_err().kind();
        assert!(matches!(kind, io::ErrorKind::NotConnected | io::ErrorKind::ConnectionRefused), "{kind}");
    }
}
