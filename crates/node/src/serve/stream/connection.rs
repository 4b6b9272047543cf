//! Syslog receivers that get connections: with TLS (RFC 5425), or without it (RFC 6587, octet counting).
//!
//! Syslog has no acknowledgements. If a receiver ends, everything that was on the way is lost. Therefore the stream
//! repeats the last records after a broken connection.

use std::collections::VecDeque;
use std::io;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_http::{Record, RecordPosition};
use muster_net::Reloadable;
use rustls::pki_types::ServerName;
use rustls::{CertificateError, ClientConfig, ClientConnection, Stream};
use socket2::SockRef;

use super::delivery::at_target;
use super::syslog::Syslog;
use super::{TIMEOUT, Target};

/// Time for which a connection must stay open after a record, so that its receiver got the record. The kernel closes a
/// connection that has unacknowledged data for [`TIMEOUT`].
const RECEIVED_AFTER: Duration = Duration::from_secs(15);

/// The same for records that an earlier connection had too. It is shorter, so that the stream continues if each
/// connection ends early, for example because a balancer closes idle ones. It is not zero, because a balancer that does
/// not reach the receiver also accepts connections, and soon closes them.
const REPEATED_AFTER: Duration = Duration::from_secs(5);

/// Precision of the time when a record was sent.
const SENT_INTERVAL: Duration = Duration::from_secs(1);

/// Limit for messages. If a receiver closed the connection at a longer one, the stream would repeat it forever.
const MAX_MESSAGE_BYTES: usize = 64 << 10;

/// Timeout for the receiver to close a connection that the node has ended.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// Connections as the target of a stream.
pub(super) struct ConnectionTarget {
    address: String,
    tls: Option<Reloadable<Arc<ClientConfig>>>,
    syslog: Syslog,
    connection: Option<Connection>,
    /// Records of the open connection.
    sent: Option<SentRecords>,
    /// Last record of all earlier connections.
    sent_before: Option<RecordPosition>,
}

impl ConnectionTarget {
    pub(super) fn new(address: String, tls: Option<Reloadable<Arc<ClientConfig>>>, syslog: Syslog) -> Self {
        Self { address, tls, syslog, connection: None, sent: None, sent_before: None }
    }
}

impl Target for ConnectionTarget {
    fn open(&mut self, after: Option<RecordPosition>) -> io::Result<Option<RecordPosition>> {
        let connection = Connection::open(&self.address, self.tls.as_ref().map(Reloadable::get));
        self.connection = Some(connection.map_err(|error| at_target(&self.address, &error))?);
        self.sent = Some(SentRecords::new(after, self.sent_before, Instant::now()));
        Ok(after)
    }

    fn is_current(&mut self) -> io::Result<bool> {
        let connection = self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        connection.check()?;
        if let Some(sent) = &mut self.sent {
            sent.update(Instant::now());
        }
        Ok(true)
    }

    fn send(&mut self, records: &[Record]) -> io::Result<()> {
        let mut frames = String::new();
        for record in records {
            let mut message = self.syslog.message(record);
            if message.len() > MAX_MESSAGE_BYTES {
                message = self.syslog.short_message(record);
            }
            frames.push_str(&format!("{} {message}", message.len()));
        }
        self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?.write(frames.as_bytes())?;
        if let (Some(sent), Some(last)) = (&mut self.sent, records.last()) {
            sent.add(last.position, Instant::now());
        }
        Ok(())
    }

    fn close(&mut self, sent: Option<RecordPosition>) -> Option<RecordPosition> {
        self.connection = None;
        let Some(records) = self.sent.take() else { return sent }; // there was no connection
        self.sent_before = self.sent_before.max(records.last());
        records.received()
    }
}

/// An open connection.
struct Connection {
    socket: TcpStream,
    tls: Option<ClientConnection>,
}

impl Connection {
    fn open(address: &str, tls: Option<Arc<ClientConfig>>) -> io::Result<Self> {
        let mut socket = connect(address)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;
        SockRef::from(&socket).set_tcp_user_timeout(Some(TIMEOUT))?;
        let Some(config) = tls else { return Ok(Self { socket, tls: None }) };
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let name = ServerName::try_from(host).map_err(io::Error::other)?;
        let mut tls = ClientConnection::new(config, name).map_err(io::Error::other)?;
        tls.complete_io(&mut socket).map_err(explain_handshake)?;
        Ok(Self { socket, tls: Some(tls) })
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.tls {
            None => self.socket.write_all(bytes),
            Some(tls) => {
                let mut stream = Stream::new(tls, &mut self.socket);
                stream.write_all(bytes)?;
                stream.flush()
            }
        }
    }

    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.tls {
            None => self.socket.read(buffer),
            Some(tls) => Stream::new(tls, &mut self.socket).read(buffer),
        }
    }

    /// Checks that the receiver has not closed the connection. Receivers send nothing else.
    fn check(&mut self) -> io::Result<()> {
        self.socket.set_nonblocking(true)?;
        let read = self.read(&mut [0; 64]);
        self.socket.set_nonblocking(false)?;
        match read {
            Ok(0) => Err(io::Error::new(io::ErrorKind::ConnectionAborted, "the receiver closed the connection")),
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            _ => Ok(()),
        }
    }
}

impl Drop for Connection {
    /// Ends the connection after the receiver has read everything. If the socket closed while data of the receiver is
    /// unread, such as a TLS session ticket, the kernel would reset the connection, and the last records would be lost.
    fn drop(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.send_close_notify();
            self.socket.set_nonblocking(true).ok(); // a receiver that does not respond must not delay the end
            tls.write_tls(&mut self.socket).ok(); // the connection may be broken
            self.socket.set_nonblocking(false).ok();
        }
        self.socket.set_read_timeout(Some(CLOSE_TIMEOUT)).ok();
        if self.socket.shutdown(Shutdown::Write).is_ok() {
            let deadline = Instant::now() + CLOSE_TIMEOUT;
            while matches!(self.socket.read(&mut [0; 1024]), Ok(1..)) && Instant::now() < deadline {}
        }
    }
}

/// Names the key to change if the node does not know the certificate of a receiver.
fn explain_handshake(error: io::Error) -> io::Error {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    // The last two errors mean that a certificate in the file has the right name, but another key.
    let is_unknown = matches!(
        cause,
        Some(rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer
                | CertificateError::BadSignature
                | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. }
        ))
    );
    if !is_unknown {
        return error;
    }
    let text = "unknown certificate: set stream.ca to it, or to the certificate of the authority that signed it";
    io::Error::new(error.kind(), text)
}

/// Connects to the first address of a host that accepts connections.
fn connect(address: &str) -> io::Result<TcpStream> {
    let mut failure: io::Error = io::ErrorKind::NotFound.into();
    for address in address.to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, TIMEOUT) {
            Ok(socket) => return Ok(socket),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Records of one connection. The receiver does not acknowledge them, so the time decides which ones it got.
struct SentRecords {
    /// Position before the first record.
    after: Option<RecordPosition>,
    /// Last record of all earlier connections.
    sent_before: Option<RecordPosition>,
    /// The last records, with the times when they were sent.
    sent: VecDeque<(Instant, RecordPosition)>,
    /// Last time when the connection was open.
    open_at: Instant,
}

impl SentRecords {
    fn new(after: Option<RecordPosition>, sent_before: Option<RecordPosition>, now: Instant) -> Self {
        Self { after, sent_before, sent: VecDeque::new(), open_at: now }
    }

    /// Adds all records up to `last`.
    fn add(&mut self, last: RecordPosition, now: Instant) {
        // Replaces the previous entry if the one before it is new too. So there are at most two per interval.
        if self.sent.iter().nth_back(1).is_some_and(|(at, _)| now.duration_since(*at) < SENT_INTERVAL) {
            self.sent.pop_back();
        }
        self.sent.push_back((now, last));
    }

    /// Must be called while the connection is open.
    fn update(&mut self, now: Instant) {
        self.open_at = now;
        while self.sent.get(1).is_some_and(|(at, _)| now.duration_since(*at) >= RECEIVED_AFTER) {
            self.sent.pop_front();
        }
    }

    fn last(&self) -> Option<RecordPosition> {
        self.sent.back().map(|(_, position)| *position)
    }

    /// Returns the position up to which the receiver got the records.
    fn received(&self) -> Option<RecordPosition> {
        let open_for = |time: Duration| {
            let mut sent = self.sent.iter().rev();
            sent.find(|(at, _)| self.open_at.duration_since(*at) >= time).map(|(_, position)| *position)
        };
        let repeated = open_for(REPEATED_AFTER).min(self.sent_before);
        open_for(RECEIVED_AFTER).max(repeated).or(self.after)
    }
}

#[cfg(test)]
mod tests;
