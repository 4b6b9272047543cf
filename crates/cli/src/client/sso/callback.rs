//! Receives the response of the identity provider: from a browser on this machine, or from the user, who pastes it.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, bail};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::response::Response;

/// Longest head of a request, in bytes. Browsers send the cookies of all programs on this address.
const MAX_HEAD: u64 = 256 * 1024;

/// Largest number of open connections. Browsers open some in advance, and send nothing on them.
const MAX_CONNECTIONS: usize = 32;

/// Time for one connection.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Port on the loopback address to which the provider sends the browser.
pub(super) struct Callback {
    listener: TcpListener,
    address: SocketAddr,
}

impl Callback {
    /// Opens a port. 0 selects a free one.
    pub(super) async fn bind(port: u16) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
        let listener = listener.with_context(|| format!("cannot listen on 127.0.0.1:{port}, see --callback-port"))?;
        Ok(Self { address: listener.local_addr()?, listener })
    }

    /// Returns the redirect URI with this name for the loopback address.
    pub(super) fn uri(&self, host: &str) -> String {
        format!("http://{host}:{}/callback", self.address.port())
    }

    /// Waits for the response with this state, and returns its code.
    pub(super) async fn code(self, state: &str) -> anyhow::Result<String> {
        let response = tokio::select! {
            response = self.accept(state) => response.context("cannot accept the connection of the browser")?,
            Some(response) = pasted(state) => response,
        };
        match response {
            Response::Code(code) => Ok(code),
            Response::Refused(reason) => bail!("the identity provider refused the login: {reason}"),
        }
    }

    async fn accept(&self, state: &str) -> io::Result<Response> {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = self.listener.accept(), if connections.len() < MAX_CONNECTIONS => {
                    connections.spawn(timeout(CONNECTION_TIMEOUT, serve(accepted?.0, state.to_owned())));
                }
                Some(served) = connections.join_next() => {
                    if let Ok(Ok(Some(response))) = served {
                        return Ok(response);
                    }
                }
            }
        }
    }
}

/// Responds to one request. Returns the response of the provider if the request contains it.
async fn serve(mut stream: TcpStream, state: String) -> Option<Response> {
    let mut lines = BufReader::new((&mut stream).take(MAX_HEAD)).lines();
    let request = lines.next_line().await.ok()??;
    // A connection that closes with unread data is reset, and the browser shows no page.
    while !lines.next_line().await.ok()??.is_empty() {}
    let response = Response::parse(request.strip_prefix("GET ")?.split(' ').next()?, &state);
    let (status, text) = match &response {
        Ok(Response::Code(_)) => {
            ("200 OK", "You can close this tab. The terminal shows the result of the login.".to_owned())
        }
        Ok(Response::Refused(_)) => ("200 OK", "The login was refused. The terminal shows the reason.".to_owned()),
        Err(error) => ("400 Bad Request", format!("muster: {error}")),
    };
    let headers = "Content-Type: text/plain; charset=utf-8\r\nCache-Control: no-store\r\nConnection: close";
    let page = format!("HTTP/1.1 {status}\r\n{headers}\r\nContent-Length: {}\r\n\r\n{text}", text.len());
    _ = stream.write_all(page.as_bytes()).await; // the login does not need the page
    response.ok()
}

/// Reads addresses from standard input. Returns `None` at its end.
async fn pasted(state: &str) -> Option<Response> {
    let (sender, mut lines) = mpsc::channel(1);
    // The runtime would wait for a blocking task of its own before the process ends.
    std::thread::spawn(move || {
        io::stdin().lines().map_while(Result::ok).all(|line| sender.blocking_send(line).is_ok())
    });
    loop {
        let line = lines.recv().await?;
        match Response::parse(&line, state) {
            Ok(response) => return Some(response),
            Err(_) if line.trim().is_empty() => {}
            Err(error) => eprintln!("{error}; paste it again"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn get(address: SocketAddr, target: &str) -> String {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(format!("GET {target} HTTP/1.1\r\nHost: {address}\r\n\r\n").as_bytes()).await.unwrap();
        let mut page = String::new();
        stream.read_to_string(&mut page).await.unwrap();
        page
    }

    #[tokio::test]
    async fn other_requests_do_not_end_the_login() {
        let callback = Callback::bind(0).await.unwrap();
        let browser = async {
            let _idle = TcpStream::connect(callback.address).await.unwrap();
            for target in ["/favicon.ico", "/callback?code=old&state=other"] {
                assert!(get(callback.address, target).await.starts_with("HTTP/1.1 400 "), "{target}");
            }
            get(callback.address, "/callback?code=new&state=own").await
        };
        let (response, page) = tokio::join!(callback.accept("own"), browser);
        assert_eq!(response.unwrap(), Response::Code("new".to_owned()));
        assert!(page.starts_with("HTTP/1.1 200 ") && page.contains("close this tab"), "{page}");
    }
}
