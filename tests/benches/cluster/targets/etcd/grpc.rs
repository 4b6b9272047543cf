//! gRPC client with little CPU usage: HTTP/2 (RFC 9113) over one TLS connection, one small call at a time.
//!
//! Like the client for muster, it writes a request at once and reads the response in the same task. A general client has
//! further tasks for each connection, and their CPU time would be missing for etcd.

use anyhow::{Context, bail, ensure};
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_util::bytes::{Buf, BufMut, BytesMut};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

// Types of frames.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;

// Flags of frames.
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

/// Bytes before the payload of a frame.
const FRAME_HEAD: usize = 9;

/// Bytes before a message of gRPC: a flag for compression, and the length.
const MESSAGE_HEAD: usize = 5;

/// Bytes that the server may send on a connection. They suffice for millions of responses.
const WINDOW: u32 = 1 << 30;

/// `:method: POST` and `:scheme: https`, from the static table of HPACK (RFC 7541).
const POST_HTTPS: [u8; 2] = [0x83, 0x87];

/// The other headers that all calls share.
const FIELDS: [(&str, &str); 3] = [(":authority", "etcd"), ("content-type", "application/grpc"), ("te", "trailers")];

/// One connection.
pub(super) struct Grpc {
    stream: TlsStream<TcpStream>,
    next_id: u32,
    unsent: Vec<u8>,
    received: BytesMut,
}

impl Grpc {
    /// Starts HTTP/2 on a new connection.
    ///
    /// # Errors
    /// If the connection fails.
    pub(super) async fn open(stream: TlsStream<TcpStream>) -> anyhow::Result<Self> {
        let mut grpc =
            Self { stream, next_id: 1, unsent: PREFACE.to_vec(), received: BytesMut::with_capacity(64 * 1024) };
        grpc.add_frame(SETTINGS, 0, 0, &[]);
        grpc.add_frame(WINDOW_UPDATE, 0, 0, &WINDOW.to_be_bytes());
        grpc.flush().await?;
        Ok(grpc)
    }

    /// Calls a method, and returns its response.
    ///
    /// # Errors
    /// If the connection or the call fails. A failed call has no message, so its status need not be decoded.
    pub(super) async fn call<R: Message + Default>(&mut self, path: &str, request: &impl Message) -> anyhow::Result<R> {
        let id = self.next_id;
        self.next_id += 2;
        let mut headers = POST_HTTPS.to_vec();
        for (name, value) in [(":path", path)].into_iter().chain(FIELDS) {
            headers.put_u8(0); // a literal without indexing
            for text in [name, value] {
                headers.put_u8(text.len() as u8); // below 127
                headers.put_slice(text.as_bytes());
            }
        }
        self.add_frame(HEADERS, END_HEADERS, id, &headers);
        let mut message = vec![0];
        message.put_u32(request.encoded_len() as u32);
        request.encode(&mut message)?;
        self.add_frame(DATA, END_STREAM, id, &message);
        self.flush().await?;

        let mut body = Vec::new();
        loop {
            let (kind, flags, payload) = self.next_frame().await?;
            match kind {
                DATA => body.extend_from_slice(&payload),
                HEADERS if flags & END_STREAM != 0 => break,
                // The acknowledgement leaves with the next call.
                SETTINGS if flags & ACK == 0 => self.add_frame(SETTINGS, ACK, 0, &[]),
                PING if flags & ACK == 0 => self.add_frame(PING, ACK, 0, &payload),
                RST_STREAM | GOAWAY => bail!("the server ended the call of {path}: {payload:?}"),
                _ => {}
            }
        }
        Ok(R::decode(body.get(MESSAGE_HEAD..).with_context(|| format!("the call of {path} failed"))?)?)
    }

    fn add_frame(&mut self, kind: u8, flags: u8, id: u32, payload: &[u8]) {
        self.unsent.put_uint(payload.len() as u64, 3);
        self.unsent.put_slice(&[kind, flags]);
        self.unsent.put_u32(id);
        self.unsent.put_slice(payload);
    }

    async fn flush(&mut self) -> anyhow::Result<()> {
        self.stream.write_all(&self.unsent).await?;
        self.unsent.clear();
        Ok(self.stream.flush().await?)
    }

    /// Returns type, flags and payload of the next frame.
    async fn next_frame(&mut self) -> anyhow::Result<(u8, u8, BytesMut)> {
        let mut head = self.take(FRAME_HEAD).await?;
        let (length, kind, flags) = (head.get_uint(3), head.get_u8(), head.get_u8());
        Ok((kind, flags, self.take(length as usize).await?))
    }

    async fn take(&mut self, length: usize) -> anyhow::Result<BytesMut> {
        while self.received.len() < length {
            ensure!(self.stream.read_buf(&mut self.received).await? > 0, "the server closed the connection");
        }
        Ok(self.received.split_to(length))
    }
}
