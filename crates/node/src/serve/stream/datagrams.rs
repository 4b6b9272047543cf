//! Syslog receivers that get datagrams. A Unix socket loses none: if its queue is full, the stream waits. UDP can lose
//! any datagram, and no one notices.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::time::{Duration, Instant};

use muster_http::{Record, RecordPosition};
use rustix::io::Errno;

use super::delivery::at_target;
use super::syslog::Syslog;
use super::{TIMEOUT, Target};
use crate::config::DatagramAddress;

/// Interval for resolving the name of a UDP receiver again. Datagrams to a previous address usually cause no error.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(60);

enum Socket {
    Unix(UnixDatagram),
    Udp(UdpSocket),
}

impl Socket {
    fn send(&self, message: &str) -> io::Result<usize> {
        match self {
            Self::Unix(socket) => socket.send(message.as_bytes()),
            Self::Udp(socket) => socket.send(message.as_bytes()),
        }
    }
}

/// Datagrams as the target of a stream.
pub(super) struct DatagramTarget {
    address: DatagramAddress,
    syslog: Syslog,
    socket: Option<Socket>,
    /// Time to resolve the name of the receiver again.
    resolve_at: Instant,
    /// Position of the last datagram.
    last: Option<RecordPosition>,
}

impl DatagramTarget {
    pub(super) fn new(address: DatagramAddress, syslog: Syslog) -> Self {
        let syslog = if matches!(address, DatagramAddress::Unix(_)) { syslog.local() } else { syslog };
        Self { address, syslog, socket: None, resolve_at: Instant::now(), last: None }
    }
}

impl Target for DatagramTarget {
    fn open(&mut self, after: Option<RecordPosition>) -> io::Result<Option<RecordPosition>> {
        self.socket = Some(match &self.address {
            DatagramAddress::Unix(path) => Socket::Unix(unix(path).map_err(|error| at_target(path.display(), &error))?),
            DatagramAddress::Udp(address) => Socket::Udp(udp(address).map_err(|error| at_target(address, &error))?),
        });
        self.resolve_at = Instant::now() + RESOLVE_INTERVAL;
        Ok(after.max(self.last))
    }

    fn is_current(&mut self) -> io::Result<bool> {
        let (Some(Socket::Udp(socket)), DatagramAddress::Udp(address)) = (&self.socket, &self.address) else {
            return Ok(true);
        };
        if Instant::now() < self.resolve_at {
            return Ok(true);
        }
        self.resolve_at = Instant::now() + RESOLVE_INTERVAL;
        let peer = socket.peer_addr()?;
        // If the name server fails, the receiver probably still has its address.
        Ok(address.to_socket_addrs().map_or(true, |mut addresses| addresses.any(|address| address == peer)))
    }

    fn send(&mut self, records: &[Record]) -> io::Result<()> {
        let socket = self.socket.as_ref().ok_or(io::ErrorKind::NotConnected)?;
        for record in records {
            match socket.send(&self.syslog.message(record)) {
                Err(error) if error.raw_os_error() == Some(Errno::MSGSIZE.raw_os_error()) => {
                    socket.send(&self.syslog.short_message(record))?
                }
                sent => sent?,
            };
            self.last = Some(record.position);
        }
        Ok(())
    }
}

/// Returns a socket that is connected to the socket at this path.
fn unix(path: &Path) -> io::Result<UnixDatagram> {
    let socket = UnixDatagram::unbound()?;
    socket.connect(path)?;
    socket.set_write_timeout(Some(TIMEOUT))?;
    Ok(socket)
}

/// Returns a socket that is connected to the first address of a host.
fn udp(address: &str) -> io::Result<UdpSocket> {
    let address = address.to_socket_addrs()?.next().ok_or(io::ErrorKind::NotFound)?;
    let own: SocketAddr = match address {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    let socket = UdpSocket::bind(own)?;
    socket.connect(address)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use muster_http::RecordKind;

    use super::*;
    use crate::serve::stream::testing::record;

    fn syslog() -> Syslog {
        Syslog::new(RecordKind::Audit, "node-1".to_owned())
    }

    #[test]
    fn a_unix_socket_gets_each_record_as_one_datagram() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        let mut target = DatagramTarget::new(DatagramAddress::Unix(path.clone()), syslog());
        let error = target.open(None).expect_err("no receiver listens").to_string();
        assert!(error.starts_with(&format!("{}: ", path.display())), "{error}");
        let receiver = UnixDatagram::bind(&path).unwrap();
        assert_eq!(target.open(None).unwrap(), None);
        target.send(&[record("7"), record("8")]).unwrap();
        let mut buffer = [0; 1_000];
        for id in ["7", "8"] {
            let length = receiver.recv(&mut buffer).unwrap();
            assert_eq!(std::str::from_utf8(&buffer[..length]).unwrap(), syslog().local().message(&record(id)));
        }
        assert_eq!(target.open(Some("6".parse().unwrap())).unwrap(), Some("8".parse().unwrap()));
    }

    #[test]
    fn a_udp_receiver_with_a_new_address_gets_the_next_records() {
        let [previous, receiver] = [0; 2].map(|port| UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).unwrap());
        let address = |socket: &UdpSocket| DatagramAddress::Udp(socket.local_addr().unwrap().to_string());
        let mut target = DatagramTarget::new(address(&previous), syslog());
        target.open(None).unwrap();
        target.address = address(&receiver);
        assert!(target.is_current().unwrap(), "the name is not resolved for each record");
        target.resolve_at = Instant::now();
        assert!(!target.is_current().unwrap());
        target.open(None).unwrap();
        target.send(&[record("7")]).unwrap();
        assert!(receiver.recv(&mut [0; 1_000]).unwrap() > 0);

        target.address = DatagramAddress::Udp("not an address".to_owned());
        target.resolve_at = Instant::now();
        assert!(target.is_current().unwrap(), "a name that cannot be resolved changes nothing");
    }

    #[test]
    fn oversized_datagram_is_sent_without_its_content() {
        let receiver = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = receiver.local_addr().unwrap().to_string();
        let mut target = DatagramTarget::new(DatagramAddress::Udp(address), syslog());
        target.open(None).unwrap();
        let long = format!("{}{}", record("7").json, "x".repeat(70_000));
        target.send(&[Record { json: long, ..record("7") }]).unwrap();
        let mut buffer = [0; 1_000];
        let length = receiver.recv(&mut buffer).unwrap();
        assert!(buffer[..length].ends_with(br#""event":"audit","data":null}"#));
    }
}
