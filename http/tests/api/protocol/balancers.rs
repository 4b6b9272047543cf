//! Load balancers that send the addresses of their clients.

use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_http::{ApiConfig, ApiSettings};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use crate::protocol::limits::tls_on;
use crate::support::server::{ApiResponse, Server, USER, WAIT_TIMEOUT, client_at, config_with, eventually};

const BALANCER: [u8; 4] = [127, 0, 0, 2];

fn with_balancer(change: impl FnOnce(&mut ApiSettings)) -> ApiConfig {
    config_with(|api| {
        api.balancers = vec!["127.0.0.2".parse().unwrap()];
        change(api);
    })
}

/// Connects from a local address and sends the header of a load balancer.
async fn connect(server: &Server, from: [u8; 4], header: &[u8]) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(SocketAddr::from((from, 0))).unwrap();
    let mut stream = socket.connect(server.address).await.unwrap();
    stream.write_all(header).await.unwrap();
    stream
}

fn version_1(client: &str) -> Vec<u8> {
    format!("PROXY TCP4 {client} 192.0.2.1 40000 55000\r\n").into_bytes()
}

fn version_2(client: [u8; 4]) -> Vec<u8> {
    let addresses = [&client[..], &[192, 0, 2, 1], &40_000_u16.to_be_bytes(), &55_000_u16.to_be_bytes()].concat();
    [b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c", &addresses[..]].concat()
}

/// Header of a load balancer for a health check.
const LOCAL: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";

/// Sends a request on a connection and returns the status of the response.
async fn status_of(server: &Server, stream: TcpStream, request: &str) -> u16 {
    let mut stream = tls_on(server, stream).await.unwrap();
    let request = format!("{request}host: x\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response.split(' ').nth(1).unwrap().parse().unwrap()
}

async fn log_in(server: &Server, header: &[u8], password: &str) -> u16 {
    let credentials = STANDARD.encode(format!("{}:{password}", USER.0));
    let request = format!("POST /security/user/authenticate HTTP/1.1\r\nauthorization: Basic {credentials}\r\n");
    status_of(server, connect(server, BALANCER, header).await, &request).await
}

#[tokio::test]
async fn failed_logins_count_for_the_client_that_a_balancer_reports() {
    let server = Server::start_with(with_balancer(|api| api.failed_logins = 1)).await;
    assert_eq!(log_in(&server, &version_2([198, 51, 100, 1]), "wrong").await, 401);
    for header in [version_2([198, 51, 100, 1]), version_1("198.51.100.1")] {
        assert_eq!(log_in(&server, &header, USER.1).await, 403);
    }
    for header in [version_2([198, 51, 100, 2]), version_1("198.51.100.3"), Vec::new()] {
        assert_eq!(log_in(&server, &header, USER.1).await, 200, "{header:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn requests_count_for_the_client_that_a_balancer_reports() {
    let server = Server::start_with(with_balancer(|api| api.requests_per_minute = 1)).await;
    let get = async |client| {
        status_of(&server, connect(&server, BALANCER, &version_2(client)).await, "GET / HTTP/1.1\r\n").await
    };
    for status in [401, 401, 429] {
        assert_eq!(get([198, 51, 100, 1]).await, status);
    }
    assert_eq!(get([198, 51, 100, 2]).await, 401);
    server.stop().await;
}

#[tokio::test]
async fn connections_count_for_the_client_that_a_balancer_reports() {
    let server = Server::start_with(with_balancer(|api| api.max_connections = 6)).await;
    let mut silent = Vec::new();
    for _ in 0..12 {
        silent.push(connect(&server, BALANCER, &version_2([198, 51, 100, 1])).await);
    }
    let other = connect(&server, BALANCER, &version_2([198, 51, 100, 2])).await;
    assert_eq!(status_of(&server, other, "GET /healthz HTTP/1.1\r\n").await, 200);
    server.stop().await;
}

#[tokio::test]
async fn balancer_may_check_health_without_a_header() {
    let server = Server::start_with(with_balancer(|_| ())).await;
    for header in [LOCAL, b"PROXY UNKNOWN\r\n", b""] {
        // The node is not ready while its reads take seconds.
        eventually(&format!("the node is ready: {header:?}"), async || {
            let stream = connect(&server, BALANCER, header).await;
            status_of(&server, stream, "GET /readyz HTTP/1.1\r\n").await == 200
        })
        .await;
    }
    let plain = client_at(BALANCER.into()).get(server.url("/agents")).bearer_auth(&server.token);
    assert_eq!(ApiResponse::of(plain).await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn malformed_or_untrusted_header_closes_the_connection() {
    let server = Server::start_with(with_balancer(|_| ())).await;
    for (from, header) in [
        ([127, 0, 0, 1], version_1("198.51.100.1")),
        ([127, 0, 0, 1], version_2([198, 51, 100, 1])),
        ([127, 0, 0, 1], LOCAL.to_vec()),
        (BALANCER, b"PROXY TCP4 nobody 192.0.2.1 40000 55000\r\n".to_vec()),
    ] {
        let mut stream = connect(&server, from, &header).await;
        let end = timeout(WAIT_TIMEOUT, stream.read(&mut [0])).await.expect("the connection is closed");
        assert!(matches!(end, Ok(0) | Err(_)), "{end:?} {header:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn missing_header_times_out_like_a_handshake() {
    // Long enough for the handshakes of other clients.
    let limits = with_balancer(|api| api.handshake_timeout = Duration::from_secs(3));
    let server = Server::start_with(limits).await;
    let mut streams = Vec::new();
    for part in [&b""[..], b"PROXY TCP4 198.51.100.1", &version_2([198, 51, 100, 1])[..20]] {
        streams.push((connect(&server, BALANCER, part).await, part.to_vec()));
    }
    for (mut stream, part) in streams {
        let end = timeout(WAIT_TIMEOUT, stream.read(&mut [0])).await.expect("the connection is closed");
        assert!(matches!(end, Ok(0) | Err(_)), "{end:?} {part:?}");
    }
    server.stop().await;
}
