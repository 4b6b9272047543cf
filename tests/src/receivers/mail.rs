//! A mail server on a loopback address. It stores mail after STARTTLS and a login.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;

use crate::receivers::certificate::TestCertificate;

/// Mail that was received, each with its recipients and with its text.
type Mails = Arc<Mutex<Vec<(Vec<String>, String)>>>;

/// A mail server that accepts any user, and any address except `unknown@example.com`. It refuses `later@example.com`
/// until it has received a mail. It ends when it is dropped.
#[derive(Debug)]
pub struct MailReceiver {
    address: SocketAddr,
    certificate: TestCertificate,
    mails: Mails,
    _task: AbortOnDropHandle<()>,
}

impl MailReceiver {
    /// Starts the server.
    ///
    /// # Panics
    /// If it cannot listen.
    pub async fn start() -> Self {
        let certificate = TestCertificate::new();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let address = listener.local_addr().expect("the socket is bound");
        let mails = Mails::default();
        let (acceptor, stored) = (certificate.acceptor(), Arc::clone(&mails));
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (acceptor, mails) = (acceptor.clone(), Arc::clone(&stored));
                tokio::spawn(async move { handle(stream, &acceptor, &mails).await.ok() });
            }
        });
        Self { address, certificate, mails, _task: AbortOnDropHandle::new(task) }
    }

    /// Returns the address of the server.
    pub fn address(&self) -> String {
        self.address.to_string()
    }

    /// Returns the path of the certificate in PEM.
    pub fn certificate(&self) -> PathBuf {
        self.certificate.path()
    }

    /// Writes a password to a file, and returns its path.
    pub fn password_file(&self, password: &str) -> PathBuf {
        self.certificate.write("password", password)
    }

    /// Returns all mail with its headers, in the order of its arrival.
    pub fn mails(&self) -> Vec<String> {
        self.mails.lock().unwrap_or_else(PoisonError::into_inner).iter().map(|(_, text)| text.clone()).collect()
    }

    /// Returns the recipients of each mail, in the same order.
    pub fn recipients(&self) -> Vec<Vec<String>> {
        self.mails.lock().unwrap_or_else(PoisonError::into_inner).iter().map(|(to, _)| to.clone()).collect()
    }
}

async fn handle(stream: TcpStream, acceptor: &TlsAcceptor, mails: &Mails) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    stream.write_all(b"220 test\r\n").await?;
    if talk(&mut stream, mails, false).await? {
        let mut stream = BufReader::new(acceptor.accept(stream.into_inner()).await?);
        talk(&mut stream, mails, true).await?;
    }
    Ok(())
}

/// Replies to commands until the client starts TLS or ends the session. Returns whether it starts TLS.
async fn talk<S>(stream: &mut BufReader<S>, mails: &Mails, is_encrypted: bool) -> io::Result<bool>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let (mut has_login, mut recipients) = (false, Vec::new());
    let is_first = || mails.lock().unwrap_or_else(PoisonError::into_inner).is_empty();
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).await? == 0 {
            return Ok(false);
        }
        let command = line.split_whitespace().next().unwrap_or_default().to_uppercase();
        let reply = match &*command {
            "EHLO" if is_encrypted => "250-test\r\n250 AUTH PLAIN\r\n",
            "EHLO" => "250-test\r\n250 STARTTLS\r\n",
            "STARTTLS" => "220 ready\r\n",
            "AUTH" if is_encrypted => {
                has_login = true;
                "235 accepted\r\n"
            }
            "MAIL" if !has_login => "530 login required\r\n",
            "RCPT" if line.contains("<unknown@example.com>") => "550 no such user\r\n",
            "RCPT" if line.contains("<later@example.com>") && is_first() => "451 try again later\r\n",
            "RCPT" => {
                recipients.push(line.trim_end().replace("RCPT TO:", "").replace(['<', '>'], ""));
                "250 accepted\r\n"
            }
            "MAIL" => "250 accepted\r\n",
            "DATA" => "354 send the mail\r\n",
            "QUIT" => "221 closing\r\n",
            _ => "502 unknown command\r\n",
        };
        stream.write_all(reply.as_bytes()).await?;
        stream.flush().await?;
        match &*command {
            "STARTTLS" => return Ok(true),
            "QUIT" => return Ok(false),
            "DATA" => {
                let mut mail = String::new();
                while !mail.ends_with("\r\n.\r\n") {
                    if stream.read_line(&mut mail).await? == 0 {
                        return Ok(false);
                    }
                }
                let to = std::mem::take(&mut recipients);
                mails.lock().unwrap_or_else(PoisonError::into_inner).push((to, mail));
                stream.write_all(b"250 stored\r\n").await?;
                stream.flush().await?;
            }
            _ => {}
        }
    }
}
