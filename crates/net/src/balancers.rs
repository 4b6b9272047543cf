//! Load balancers that report the addresses of their clients with the PROXY protocol, version 1 or 2
//! (<https://www.haproxy.org/download/3.0/doc/proxy-protocol.txt>).

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::time::Duration;

use ipnet::IpNet;
use proxy_header::{ParseConfig, ProxyHeader};
use rustix::net::{RecvFlags, recv};
use tokio::io::{AsyncRead, AsyncReadExt as _, Interest};
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::log_throttle::LogThrottle;

/// Shortest time between two warnings about refused headers.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Time for which the addresses of host names are reused.
const LOOKUP_LIFETIME: Duration = Duration::from_secs(1);

const V1_PREFIX: &[u8] = b"PROXY ";
const V2_PREFIX: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";

/// Number of bytes that distinguish a header from other data. A frame on port 1514 starts with its length, whose first two
/// bytes can be those of a header.
const DECISIVE_BYTES: usize = 4;

/// Longest header of version 1, in bytes.
const MAX_V1_HEADER: usize = 107;

/// Length of the fixed part of a header of version 2, in bytes. Its last two bytes are the length of the rest.
const V2_FIXED: usize = 16;

/// Where a trusted balancer connects from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Balancer {
    /// A network, or a single address.
    Network(IpNet),
    /// All addresses of a host name.
    Host(String),
}

/// The text is not an address, a network or a host name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected an address (192.0.2.10), a network (192.0.2.0/24) or a host name")]
pub struct NotABalancer;

impl FromStr for Balancer {
    type Err = NotABalancer;

    fn from_str(text: &str) -> Result<Self, NotABalancer> {
        if let Ok(address) = text.parse::<IpAddr>() {
            return Ok(Self::Network(address.to_canonical().into()));
        }
        if let Ok(network) = text.parse::<IpNet>() {
            return Ok(Self::Network(network));
        }
        let is_label = |label: &str| {
            !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        };
        // The last label of a host name is not a number. "10.0.0" is an incomplete address.
        let last = text.rsplit('.').next().unwrap_or_default();
        let is_host = text.len() <= 253 && text.split('.').all(is_label) && !last.bytes().all(|b| b.is_ascii_digit());
        if is_host { Ok(Self::Host(text.to_owned())) } else { Err(NotABalancer) }
    }
}

impl fmt::Display for Balancer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Network(network) => network.fmt(f),
            Self::Host(host) => host.fmt(f),
        }
    }
}

/// Trusted load balancers of one port.
#[derive(Debug)]
pub struct Balancers {
    /// Configuration key of the list, for the log.
    setting: &'static str,
    trusted: Vec<Balancer>,
    /// Addresses of the host names, and the time of the lookup. Any client can cause a lookup, so only one runs at a
    /// time.
    resolved: Mutex<Option<(Instant, Vec<IpAddr>)>>,
    warnings: LogThrottle,
}

/// Why a connection with a PROXY protocol header is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum HeaderError {
    #[error("the address is not a listed balancer")]
    Untrusted,
    #[error("the header is malformed")]
    Malformed,
}

impl Balancers {
    /// Creates the list of trusted balancers. `setting` is its key in the configuration.
    pub fn new(setting: &'static str, trusted: Vec<Balancer>) -> Self {
        Self { setting, trusted, resolved: Mutex::default(), warnings: LogThrottle::new(WARNING_INTERVAL) }
    }

    /// Returns the address of the client of a connection: the [reported](Self::reported_client) one, or else the peer.
    ///
    /// # Errors
    /// As for [`reported_client`](Self::reported_client).
    pub async fn client_address(&self, stream: &mut TcpStream, peer: IpAddr) -> io::Result<IpAddr> {
        Ok(self.reported_client(stream, peer).await?.map_or(peer, |client| client.ip()))
    }

    /// Waits for the first bytes of a connection. It reads the PROXY protocol header, and nothing after it. Returns `None`
    /// if there is no header, or if the balancer sends the connection itself.
    ///
    /// # Errors
    /// If the connection ends. [`io::ErrorKind::InvalidData`] if the header is malformed or the peer is not trusted.
    pub async fn reported_client(&self, stream: &mut TcpStream, peer: IpAddr) -> io::Result<Option<SocketAddr>> {
        if !sends_header(stream).await? {
            return Ok(None);
        }
        let reported = if self.trust(peer).await {
            reported_address(&read_header(stream).await?)
        } else {
            Err(HeaderError::Untrusted)
        };
        reported.map_err(|reason| {
            if let Some(suppressed) = self.warnings.pass(Instant::now()) {
                let setting = self.setting;
                tracing::warn!(%peer, %reason, setting, suppressed, "PROXY protocol header refused, connection closed");
            }
            io::Error::new(io::ErrorKind::InvalidData, reason)
        })
    }

    /// Returns whether a peer is known as a balancer. It looks up no host name, so use it only to defer a limit until the
    /// header has arrived.
    pub fn is_known(&self, peer: IpAddr) -> bool {
        let has_peer = |(_, addresses): &(Instant, Vec<IpAddr>)| addresses.contains(&peer);
        self.is_in_network(peer)
            || self.resolved.try_lock().is_ok_and(|resolved| resolved.as_ref().is_some_and(has_peer))
    }

    async fn trust(&self, peer: IpAddr) -> bool {
        self.is_in_network(peer) || self.is_host(peer).await
    }

    fn is_in_network(&self, peer: IpAddr) -> bool {
        self.trusted.iter().any(|balancer| matches!(balancer, Balancer::Network(network) if network.contains(&peer)))
    }

    /// Returns whether one of the host names has this address.
    async fn is_host(&self, peer: IpAddr) -> bool {
        let mut hosts = self.trusted.iter().filter_map(|balancer| match balancer {
            Balancer::Host(host) => Some(host.as_str()),
            Balancer::Network(_) => None,
        });
        let Some(first) = hosts.next() else { return false };
        let mut resolved = self.resolved.lock().await;
        if let Some((at, addresses)) = &*resolved
            && at.elapsed() < LOOKUP_LIFETIME
        {
            return addresses.contains(&peer);
        }
        let previous = resolved.take().map_or_else(Vec::new, |(_, addresses)| addresses);
        let mut addresses = Vec::new();
        for host in std::iter::once(first).chain(hosts) {
            match lookup_host((host, 0)).await {
                Ok(found) => addresses.extend(found.map(|address| address.ip().to_canonical())),
                Err(error) => {
                    tracing::debug!(host, %error, "balancer not found, using its previous addresses");
                    addresses.extend_from_slice(&previous);
                }
            }
        }
        let is_listed = addresses.contains(&peer);
        *resolved = Some((Instant::now(), addresses));
        is_listed
    }
}

/// Waits until the first bytes of a connection show whether it sends a header. It leaves them in the socket.
async fn sends_header(stream: &TcpStream) -> io::Result<bool> {
    loop {
        let is_closed = stream.ready(Interest::READABLE).await?.is_read_closed();
        let peeked = stream.try_io(Interest::READABLE, || {
            let mut start = [0; V2_PREFIX.len()];
            let (length, _) = recv(stream, &mut start, RecvFlags::PEEK)?;
            match begins_header(&start[..length]) {
                true if length == 0 || (length < DECISIVE_BYTES && is_closed) => {
                    Err(io::ErrorKind::UnexpectedEof.into())
                }
                // This error makes `ready` wait for more bytes.
                true if length < DECISIVE_BYTES => Err(io::ErrorKind::WouldBlock.into()),
                is_header => Ok(is_header),
            }
        });
        if !peeked.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
            return peeked;
        }
    }
}

/// Returns whether a header can start with these bytes.
fn begins_header(start: &[u8]) -> bool {
    let begins = |prefix: &[u8]| start.iter().zip(prefix).all(|(byte, expected)| byte == expected);
    begins(V2_PREFIX) || begins(V1_PREFIX)
}

/// Reads a header up to its end. Stops at the first byte that shows that there is no header.
async fn read_header(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut header = vec![stream.read_u8().await?];
    if header[0] == V2_PREFIX[0] {
        header.resize(V2_FIXED, 0);
        stream.read_exact(&mut header[1..]).await?;
        if header.starts_with(V2_PREFIX) {
            let rest = u16::from_be_bytes([header[V2_FIXED - 2], header[V2_FIXED - 1]]);
            header.resize(V2_FIXED + usize::from(rest), 0);
            stream.read_exact(&mut header[V2_FIXED..]).await?;
        }
    } else {
        while header.last() != Some(&b'\n') && header.len() < MAX_V1_HEADER {
            header.push(stream.read_u8().await?);
        }
    }
    Ok(header)
}

/// Returns the client that a header names. Returns `None` if the balancer sends the connection itself, such as a health
/// check.
fn reported_address(header: &[u8]) -> Result<Option<SocketAddr>, HeaderError> {
    let config = ParseConfig { include_tlvs: false, ..ParseConfig::default() };
    let (header, _) = ProxyHeader::parse(header, config).map_err(|_| HeaderError::Malformed)?;
    let source = header.proxied_address().map(|addresses| addresses.source);
    Ok(source.map(|source| SocketAddr::new(source.ip().to_canonical(), source.port())))
}

#[cfg(test)]
mod tests {
    use proxy_header::{ProxiedAddress, Tlv};
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;

    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn balancer_parses_as_address_network_or_host_name() {
        for (text, written) in [
            ("192.0.2.10", "192.0.2.10/32"),
            ("::ffff:192.0.2.10", "192.0.2.10/32"),
            ("172.16.0.0/12", "172.16.0.0/12"),
            ("2001:db8::/32", "2001:db8::/32"),
            ("balancer", "balancer"),
            ("lb-1.example.com", "lb-1.example.com"),
        ] {
            assert_eq!(text.parse::<Balancer>().unwrap().to_string(), written);
        }
        for text in ["", "10.0.0", "10.0.0.0/33", "10.0.0.1:80", "a b", ".a", "https://lb"] {
            assert_eq!(text.parse::<Balancer>(), Err(NotABalancer), "{text}");
        }
    }

    #[test]
    fn proxy_header_is_detected_by_its_prefix() {
        for start in [&b"PROXY TCP4"[..], b"PR", b"\r\n\r\n\0\r\nQUIT\n", b"\r"] {
            assert!(begins_header(start), "{start:?}");
        }
        for start in [&b"\x16\x03\x01"[..], b"POST / HTTP", b"GET", b"\r\n\r\nG"] {
            assert!(!begins_header(start), "{start:?}");
        }
    }

    #[tokio::test]
    async fn proxy_header_v1_or_v2_is_read_exactly_to_its_end() {
        let v2 = |client: &str, server: &str| {
            let socket = |text: &str| text.parse::<SocketAddr>().unwrap();
            let mut header = ProxyHeader::with_address(ProxiedAddress::stream(socket(client), socket(server)));
            header.append_tlv(Tlv::UniqueId(b"\x16 is not where TLS starts"[..].into()));
            let mut bytes = Vec::new();
            header.encode_v2(&mut bytes).unwrap();
            bytes
        };
        let v4 = v2("192.0.2.7:40000", "192.0.2.1:55000");
        let mut local = v4.clone();
        local[V2_PREFIX.len()] = 0x20;
        for (header, client) in [
            (b"PROXY TCP4 192.0.2.7 192.0.2.1 40000 55000\r\n".to_vec(), Ok(Some("192.0.2.7"))),
            (b"PROXY TCP6 2001:db8::7 ::1 40000 55000\r\n".to_vec(), Ok(Some("2001:db8::7"))),
            (b"PROXY UNKNOWN\r\n".to_vec(), Ok(None)),
            (v4, Ok(Some("192.0.2.7"))),
            (v2("[2001:db8::7]:40000", "[2001:db8::1]:55000"), Ok(Some("2001:db8::7"))),
            (local, Ok(None)),
            (b"PROXY TCP4 192.0.2.7 nowhere 40000 55000\r\n".to_vec(), Err(HeaderError::Malformed)),
            (b"PROXY TCP4 192.0.2.7\n".to_vec(), Err(HeaderError::Malformed)),
        ] {
            let sent = [&header, &b"\x16tls"[..]].concat();
            let mut stream = &sent[..];
            let read = read_header(&mut stream).await.unwrap();
            let expected = client.map(|client| client.map(|client| SocketAddr::new(ip(client), 40_000)));
            assert_eq!(reported_address(&read), expected, "{header:?}");
            assert_eq!(stream, b"\x16tls", "{header:?}");
        }
        let endless = [b'P'; 4096];
        let read = read_header(&mut &endless[..]).await.unwrap();
        assert_eq!((read.len(), reported_address(&read)), (MAX_V1_HEADER, Err(HeaderError::Malformed)));
    }

    #[tokio::test]
    async fn proxy_header_may_arrive_byte_by_byte() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        // The second case is the length of a frame with 80 bytes.
        for (rest, expected) in [(&b"ROXY"[..], Some(true)), (b"\0\0\0", Some(false)), (b"", None)] {
            let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let (stream, _) = listener.accept().await.unwrap();
            client.write_all(b"P").await.unwrap();
            stream.readable().await.unwrap();
            let send_rest = async {
                client.write_all(rest).await.unwrap();
                client.shutdown().await.unwrap();
            };
            let (is_header, ()) = tokio::join!(biased; sends_header(&stream), send_rest);
            assert_eq!(is_header.ok(), expected, "{rest:?}");
        }
    }

    #[tokio::test]
    async fn only_listed_balancers_are_trusted() {
        let listed = ["192.0.2.0/24", "2001:db8::1", "localhost"];
        let balancers = Balancers::new("api.balancers", listed.map(|text| text.parse().unwrap()).to_vec());
        for (peer, is_trusted) in [
            ("192.0.2.9", true),
            ("2001:db8::1", true),
            ("127.0.0.1", true),
            ("127.0.0.2", false),
            ("192.0.3.1", false),
        ] {
            assert_eq!(balancers.trust(ip(peer)).await, is_trusted, "{peer}");
        }
        assert!(!Balancers::new("api.balancers", Vec::new()).trust(ip("127.0.0.1")).await);
    }
}
