//! Tests whether a peer and this node accept each other with given certificates. A probe is only a TLS handshake.

use std::io;
use std::time::Duration;

use muster_control::NodeId;
use rustls::pki_types::ServerName;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::tls::ClientTls;

/// Server name of a probe. The peer closes such a connection after the handshake. Otherwise it would take its end for
/// the failure of this node.
pub(super) const SERVER_NAME: &str = "probe";

const TIMEOUT: Duration = Duration::from_secs(2);

/// Connects to `node`, and returns when both ends have accepted the certificate of the other one.
///
/// # Errors
/// If one end refuses the other, or the peer does not respond.
pub(crate) async fn probe(tls: &ClientTls, node: NodeId, address: &str) -> io::Result<()> {
    let connector = TlsConnector::from(tls.towards(node).map_err(io::Error::other)?);
    let name = ServerName::try_from(SERVER_NAME).expect("the name is valid");
    let exchange = async {
        let mut stream = connector.connect(name, TcpStream::connect(address).await?).await?;
        // In TLS 1.3, the server checks the client last. A refusal arrives as an alert. Otherwise the peer closes the
        // connection cleanly, or begins HTTP/2 if it has an earlier version.
        stream.read(&mut [0]).await.map(drop)
    };
    timeout(TIMEOUT, exchange).await?
}
