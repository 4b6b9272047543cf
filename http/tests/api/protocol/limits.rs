//! Rate limits, slow clients, connection limits and shutdown.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_http::{Api, StartError, TlsIdentity};
use muster_test_support::free_address;
use prometheus_client::registry::Registry;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::support::recorded_samples::assert_like;
use crate::support::server::{ApiResponse, Server, WAIT_TIMEOUT, client, client_at, config_with, eventually};

#[tokio::test]
async fn rate_limit_counts_all_requests_and_is_checked_first() {
    let server = Server::start_with(config_with(|api| api.requests_per_minute = 5)).await;
    // One login was sent before.
    for path in ["/agents", "/nosuch", "/", "/agents", "/groups"] {
        assert_ne!(ApiResponse::of(server.bare("GET", path)).await.status, 429);
    }
    assert_like("rate_limited", &ApiResponse::of(server.bare("GET", "/nosuch")).await, &[]);
    let refused = ApiResponse::of(server.bare("GET", "/agents")).await;
    assert_like("rate_limited", &refused, &[]);
    assert!(refused.header("retry-after").is_some());
    server.stop().await;
}

#[tokio::test]
async fn rate_limit_is_per_client() {
    let server = Server::start_with(config_with(|api| api.requests_per_minute = 5)).await;
    let other = server.log_in("other").await;
    // Requests without a token count for the client's address, like the two logins.
    for status in [401, 401, 401, 401, 429] {
        assert_eq!(ApiResponse::of(server.bare("GET", "/groups")).await.status, status);
    }
    // Users at this address have their own counters, which start at the first request.
    for _ in 0..6 {
        assert_eq!(server.send("GET /groups").await.status, 200);
    }
    assert_eq!(server.send("GET /groups").await.status, 429);
    assert_eq!(server.send_as(&other, "GET /groups").await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn half_open_connections_are_harmless_and_time_out() {
    const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
    let server = Server::start_with(config_with(|api| api.handshake_timeout = HANDSHAKE_TIMEOUT)).await;
    let mut half_open = Vec::with_capacity(1000);
    for _ in 0..1000 {
        half_open.push(TcpStream::connect(server.address).await.unwrap());
    }
    let start = Instant::now();
    let fresh = client().get(server.url("/agents")).bearer_auth(&server.token);
    assert_eq!(ApiResponse::of(fresh).await.status, 200);
    assert!(start.elapsed() < HANDSHAKE_TIMEOUT, "the request waited for the other connections");
    for mut stream in half_open {
        let mut byte = [0];
        let end = tokio::time::timeout(WAIT_TIMEOUT, stream.read(&mut byte)).await;
        assert!(matches!(end, Ok(Ok(0) | Err(_))), "{end:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn incomplete_request_head_times_out() {
    // Long enough for the login at the start.
    let server = Server::start_with(config_with(|api| api.header_timeout = Duration::from_secs(2))).await;
    let mut stream = tls(&server).await;
    stream.write_all(b"GET /agents HTTP/1.1\r\nhost: x\r\nx-slow: ").await.unwrap();
    let mut rest = Vec::new();
    let end = tokio::time::timeout(WAIT_TIMEOUT, stream.read_to_end(&mut rest)).await;
    assert!(end.is_ok(), "the connection is still open");
    let mut endless = tls(&server).await;
    let line = [b'a'; 1024];
    eventually("endless request lines are refused", async || endless.write_all(&line).await.is_err()).await;
    server.stop().await;
}

/// Sends a request that no normal client would send. Returns the response, and reads until the connection ends.
async fn raw(server: &Server, request: &str) -> String {
    let mut stream = tls(server).await;
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    let end = tokio::time::timeout(WAIT_TIMEOUT, stream.read_to_string(&mut response)).await;
    assert!(matches!(end, Ok(Ok(_))), "{end:?}: {response}");
    response
}

#[tokio::test]
async fn oversized_uri_or_head_gets_an_error_body() {
    let server = Server::start().await;
    let ids = |ids: std::ops::Range<u32>| ids.map(|id| id.to_string()).collect::<Vec<_>>().join(",");
    let long = [format!("q={}", "x".repeat(64 << 10)), format!("agents_list={}", ids(10_000_000..10_010_000))];
    for operation in ["GET /agents?", "PUT /agents/restart?", "DELETE /agents?status=all&older_than=0s&"] {
        for query in &long {
            // This is the second request of the connection. The first one succeeded.
            let first = "GET / HTTP/1.1\r\nhost: x\r\n\r\n";
            let response = raw(&server, &format!("{first}{operation}{query} HTTP/1.1\r\nhost: x\r\n\r\n")).await;
            let (_, refused) =
                response.split_once("HTTP/1.1 414 URI Too Long\r\n").unwrap_or_else(|| panic!("{response}"));
            let (head, body) = refused.split_once("\r\n\r\n").unwrap();
            for header in
                ["server: Wazuh", "content-type: application/problem+json; charset=utf-8", "connection: close"]
            {
                assert!(head.lines().any(|line| line == header), "{header}: {head}");
            }
            assert_eq!(serde_json::from_str::<Value>(body).unwrap()["title"], "URI Too Long");
        }
        // A list that fits into the limit returns one result for each agent.
        let response = server.send(&format!("{operation}agents_list={}", ids(10_000..20_000))).await;
        assert_eq!(response.failed()[0].1.len(), 10_000, "{operation}");
    }
    let headers = "x-long: x\r\n".repeat(10_000);
    let response = raw(&server, &format!("GET /agents HTTP/1.1\r\nhost: x\r\n{headers}\r\n")).await;
    assert!(
        response.starts_with("HTTP/1.1 431 ") && response.contains(r#""title":"Request Header Fields"#),
        "{response}"
    );
    let response = raw(&server, "GET /agents\r\n\r\n").await;
    assert!(response.starts_with("HTTP/1.1 400 ") && response.contains(r#""title":"Bad Request""#), "{response}");
    server.stop().await;
}

#[tokio::test]
async fn client_that_reads_no_responses_is_disconnected() {
    let limits = config_with(|api| api.write_timeout = Duration::from_millis(300));
    let server = Server::start_with(limits).await;
    let mut greedy = tls(&server).await;
    let requests = b"GET /agents HTTP/1.1\r\nhost: x\r\n\r\n".repeat(64);
    let sending = async { while greedy.write_all(&requests).await.is_ok() {} };
    let cut_off = tokio::time::timeout(WAIT_TIMEOUT, sending).await;
    assert!(cut_off.is_ok(), "the connection is still open");
    server.stop().await;
}

#[tokio::test]
async fn connection_above_the_limit_is_closed_at_once() {
    // No client has logged in, so no earlier connection is open. The handshake timeout ends none of them.
    let limits = config_with(|api| {
        api.max_connections = 3;
        api.handshake_timeout = WAIT_TIMEOUT * 10;
    });
    let server = Server::uninitialized(limits, 1).await;
    let mut held = Vec::new();
    for last in 2..5 {
        held.extend(crowd(&server, [127, 0, 0, last], 1).await);
    }
    let mut other = TcpStream::connect(server.address).await.unwrap();
    let closed = tokio::time::timeout(WAIT_TIMEOUT, other.read(&mut [0])).await;
    assert!(matches!(closed, Ok(Ok(0) | Err(_))), "{closed:?}");
    for stream in held {
        // Reads the socket directly, because tokio knows only events that it has received.
        let error = stream.into_std().unwrap().peek(&mut [0]).unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::WouldBlock, "the others stay open");
    }
    eventually("closed connections are no longer counted", async || {
        client().get(server.url("/healthz")).send().await.is_ok_and(|response| response.status() == 200)
    })
    .await;
    server.stop().await;
}

/// Opens several connections from an address and sends nothing.
pub(crate) async fn crowd(server: &Server, address: [u8; 4], count: usize) -> Vec<TcpStream> {
    let mut streams = Vec::with_capacity(count);
    for _ in 0..count {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(SocketAddr::from((address, 0))).unwrap();
        streams.push(socket.connect(server.address).await.unwrap());
    }
    streams
}

#[tokio::test]
async fn unauthenticated_address_cannot_displace_others() {
    let server = Server::start_with(config_with(|api| api.max_connections = 18)).await;
    let busy = [127, 0, 0, 2];
    let watch = client_at(busy.into()).get(server.url("/v1/watch")).bearer_auth(&server.token);
    let mut watch = watch.send().await.unwrap();
    assert_eq!(watch.status(), 200);
    let mut silent = Vec::new();
    for address in [busy, [127, 0, 0, 7], [127, 0, 0, 8]] {
        silent.extend(crowd(&server, address, 20).await);
    }
    // These clients keep their connections open.
    let others = [3, 4, 5, 6].map(|last| client_at([127, 0, 0, last].into()));
    for _ in 0..2 {
        for other in &others {
            let request = other.get(server.url("/groups")).bearer_auth(&server.token);
            assert_eq!(ApiResponse::of(request).await.status, 200);
        }
    }
    server.group("seen").await;
    let mut seen = String::new();
    while !seen.contains("\"seen\"") {
        let chunk = tokio::time::timeout(WAIT_TIMEOUT, watch.chunk()).await.expect("the stream sends an event");
        seen.push_str(std::str::from_utf8(&chunk.unwrap().expect("the connection is open")).unwrap());
    }
    server.stop().await;
}

#[tokio::test]
async fn stopping_is_bounded_and_frees_the_port() {
    // No other process uses this address after the stop. The idle connection would stay open for the whole timeout.
    let limits = config_with(|api| {
        api.listen = vec![free_address()];
        api.handshake_timeout = WAIT_TIMEOUT;
    });
    let mut server = Server::start_with(limits).await;
    let idle = TcpStream::connect(server.address).await.unwrap();
    let start = Instant::now();
    server.api.take().unwrap().stop(Duration::from_secs(1)).await;
    assert!(start.elapsed() < WAIT_TIMEOUT / 2, "{:?}", start.elapsed());
    assert!(TcpStream::connect(server.address).await.is_err());
    drop(idle);
    server.stop().await;
}

#[tokio::test]
async fn ipv4_and_ipv6_are_served_on_one_port() {
    let server = Server::start().await;
    let identity = TlsIdentity::self_signed(vec!["localhost".into()]).unwrap();
    let mut second = None;
    eventually("a port is free for IPv4 and IPv6", async || {
        let port = TcpListener::bind("[::]:0").await.unwrap().local_addr().unwrap().port();
        let listen = vec![SocketAddr::from(([0; 4], port)), SocketAddr::from(([0; 16], port))];
        let (config, agents) = (config_with(|api| api.listen = listen), server.agents.clone());
        second =
            Api::start(config, server.replica().clone(), agents, &identity.load().unwrap(), Registry::default()).ok();
        second.is_some()
    })
    .await;
    let second = second.unwrap();
    for address in second.addresses() {
        let here = if address.is_ipv4() { "127.0.0.1" } else { "[::1]" };
        TcpStream::connect(format!("{here}:{}", address.port())).await.unwrap();
    }
    second.stop(Duration::ZERO).await;
    server.stop().await;
}

#[tokio::test]
async fn port_in_use_is_reported() {
    let server = Server::start().await;
    let listen = vec![server.address];
    let identity = TlsIdentity::self_signed(vec!["localhost".into()]).unwrap();
    let (config, agents) = (config_with(|api| api.listen = listen), server.agents.clone());
    let second = Api::start(config, server.replica().clone(), agents, &identity.load().unwrap(), Registry::default());
    assert!(matches!(second, Err(StartError::Listen { address, .. }) if address == server.address));
    server.stop().await;
}

pub(crate) async fn tls(server: &Server) -> TlsStream<TcpStream> {
    tls_on(server, TcpStream::connect(server.address).await.unwrap()).await.unwrap()
}

/// Starts TLS on an existing connection.
pub(crate) async fn tls_on(server: &Server, stream: TcpStream) -> std::io::Result<TlsStream<TcpStream>> {
    let mut roots = RootCertStore::empty();
    roots.add(server.certificate()).unwrap();
    let config = ClientConfig::builder_with_provider(muster_net::crypto_provider())
        .with_safe_default_protocol_versions()
        .expect("the provider supports them")
        .with_root_certificates(roots)
        .with_no_client_auth();
    TlsConnector::from(Arc::new(config)).connect(ServerName::try_from("localhost").unwrap(), stream).await
}
