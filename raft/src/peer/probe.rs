//! Tests whether a peer and this node accept each other with given certificates, and whether large packets reach the peer.
//! A probe is only a TLS handshake.

use std::io::{self, ErrorKind};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use muster_control::NodeId;
use rustls::pki_types::ServerName;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

use super::tls::ClientTls;

/// Server name of a probe. The peer closes such a connection after the handshake. Otherwise it would take its end for
/// the failure of this node.
pub(super) const SERVER_NAME: &str = "probe";

const TIMEOUT: Duration = Duration::from_secs(2);

/// Number of unused protocol names, of 255 bytes each, that make a handshake larger than a jumbo frame. Peers of all versions
/// ignore them.
const PADDING_NAMES: u8 = 40;

/// Time after which a large handshake that has not ended is compared with a small one.
const COMPARE_AFTER: Duration = Duration::from_millis(500);

/// The packets that reach a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Passes {
    AllPackets,
    OnlySmallPackets,
}

/// Like [`probe`], but also tests packets of the full size. It has its own connection, which a lost packet may block.
///
/// # Errors
/// If one end refuses the other, or the peer does not respond.
pub(crate) async fn probe_sizes(tls: &ClientTls, node: NodeId, address: &str) -> io::Result<Passes> {
    let mut large = pin!(shake_hands(tls, node, address, PADDING_NAMES));
    let small = async {
        sleep(COMPARE_AFTER).await;
        probe(tls, node, address).await
    };
    tokio::select! {
        result = &mut large => return result.map(|()| Passes::AllPackets),
        Ok(()) = small => {}
    }
    // The peer has the same timeout for a handshake, so either end may give up first.
    let has_stalled =
        |kind| matches!(kind, ErrorKind::TimedOut | ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset);
    match large.await {
        Err(error) if has_stalled(error.kind()) => Ok(Passes::OnlySmallPackets),
        result => result.map(|()| Passes::AllPackets),
    }
}

/// Connects to `node`, and returns when both ends have accepted the certificate of the other one.
///
/// # Errors
/// If one end refuses the other, or the peer does not respond.
pub(crate) async fn probe(tls: &ClientTls, node: NodeId, address: &str) -> io::Result<()> {
    shake_hands(tls, node, address, 0).await
}

async fn shake_hands(tls: &ClientTls, node: NodeId, address: &str, padding_names: u8) -> io::Result<()> {
    let mut config = Arc::unwrap_or_clone(tls.towards(node).map_err(io::Error::other)?);
    config.alpn_protocols.extend((0..padding_names).map(|number| vec![number; 255]));
    let connector = TlsConnector::from(Arc::new(config));
    let name = ServerName::try_from(SERVER_NAME).expect("the name is valid");
    let exchange = async {
        let mut stream = connector.connect(name, TcpStream::connect(address).await?).await?;
        // In TLS 1.3, the server checks the client last. A refusal arrives as an alert. Otherwise the peer closes the
        // connection cleanly, or begins HTTP/2 if it has an earlier version.
        stream.read(&mut [0]).await.map(drop)
    };
    timeout(TIMEOUT, exchange).await?
}
