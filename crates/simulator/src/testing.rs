//! Minimal manager for tests. It sends the messages that a test selects, and returns the messages of agents.

use std::sync::Arc;
use std::time::Duration;

use muster_wazuh::v4::envelope::Envelope;
use muster_wazuh::v4::{
    ClientKeyLine, FromAgent, Numbering, RequestNumber, SecureChannel, SenderCounter, ToAgent, frame,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::bytes::BytesMut;

use crate::config::{AgentConfig, AgentTimings};

/// Timeout for every wait in a test.
const DEADLINE: Duration = Duration::from_secs(60);

/// Timings for tests. A restart takes some hundredths of a second, and nothing else happens on its own.
pub(crate) const QUICK: AgentTimings = AgentTimings {
    notify: Duration::from_secs(3_600),
    time_reconnect: Duration::from_secs(7_200),
    retry: Duration::from_millis(30),
    attempts: 2,
    handshake: Duration::from_secs(3_600),
    enroll_delay: Duration::from_millis(20),
    reaction: Duration::from_millis(2),
    gap: Duration::from_millis(20),
    settle: Duration::from_millis(20),
    reload: Duration::from_millis(20),
    upgrade_wait: Duration::ZERO,
};

/// Returns the configuration of agents that connect to these managers.
pub(crate) fn config(managers: &[&FakeManager], timings: AgentTimings) -> Arc<AgentConfig> {
    let servers = managers.iter().map(|manager| manager.address.clone()).collect();
    Arc::new(AgentConfig { timings, ..AgentConfig::new(servers) })
}

/// Returns the identity that most tests use.
pub(crate) fn identity() -> ClientKeyLine {
    "001 web-01 any 6f1c2b7a9d3e4f508172635445362718".parse().unwrap()
}

/// Waits for `future`, at most [`DEADLINE`].
#[track_caller]
pub(crate) fn within<F: Future>(future: F) -> impl Future<Output = F::Output> {
    let caller = std::panic::Location::caller();
    async move {
        tokio::time::timeout(DEADLINE, future).await.unwrap_or_else(|_| panic!("nothing happened in time at {caller}"))
    }
}

/// Manager that listens on a port.
pub(crate) struct FakeManager {
    listener: TcpListener,
    pub(crate) address: String,
}

impl FakeManager {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        Self { listener, address }
    }

    /// Accepts the next connection, from the agent of [`identity`].
    pub(crate) async fn accept(&self) -> Peer {
        let (stream, _) = within(self.listener.accept()).await.unwrap();
        Peer::new(stream, &identity())
    }

    /// Accepts the next connection, and acknowledges its startup message.
    pub(crate) async fn session(&self) -> Peer {
        let mut peer = self.accept().await;
        assert!(matches!(FromAgent::decode(&peer.receive().await.unwrap()), FromAgent::Startup(_)));
        peer.send(&ToAgent::Ack).await;
        peer
    }

    /// Accepts the next connection, acknowledges it, and expects the event of a new process.
    pub(crate) async fn new_process(&self) -> Peer {
        let mut peer = self.session().await;
        peer.expect_started().await;
        peer
    }

    /// Acknowledges all messages from the agents of `identities` while it is polled.
    pub(crate) async fn serve(&self, identities: &[ClientKeyLine]) {
        loop {
            let (stream, _) = self.listener.accept().await.unwrap();
            let identities = identities.to_vec();
            tokio::spawn(async move {
                let mut peer = Peer::anonymous(stream);
                while let Some(envelope) = peer.envelope().await {
                    let Ok(Envelope::Sealed(sealed)) = Envelope::parse(&envelope) else { return };
                    let identity = identities.iter().find(|identity| Some(&*identity.id) == sealed.id).unwrap();
                    peer.channel = channel_of(identity);
                    let payload = peer.channel.open(&sealed).unwrap().payload;
                    if FromAgent::decode(&payload).wants_ack() {
                        peer.send(&ToAgent::Ack).await;
                    }
                }
            });
        }
    }
}

/// Manager's side of a connection.
pub(crate) struct Peer {
    stream: TcpStream,
    buffer: BytesMut,
    channel: SecureChannel,
    counter: SenderCounter,
    /// Message counters of the last received message.
    pub(crate) numbering: Option<Numbering>,
}

fn channel_of(identity: &ClientKeyLine) -> SecureChannel {
    SecureChannel::for_key(&identity.id, identity.name.as_str(), &identity.key.to_string())
}

impl Peer {
    fn new(stream: TcpStream, identity: &ClientKeyLine) -> Self {
        let counter = SenderCounter::starting_at(1_700_000_000);
        Self { stream, buffer: BytesMut::new(), channel: channel_of(identity), counter, numbering: None }
    }

    fn anonymous(stream: TcpStream) -> Self {
        Self::new(stream, &identity())
    }

    /// Returns the next message, or `None` after the agent has closed the connection.
    async fn envelope(&mut self) -> Option<BytesMut> {
        loop {
            if let Some(envelope) = frame::take(&mut self.buffer).unwrap() {
                return Some(envelope);
            }
            match self.stream.read_buf(&mut self.buffer).await {
                Ok(0) | Err(_) => return None,
                Ok(_) => {}
            }
        }
    }

    /// Returns the next payload, or `None` after the agent has closed the connection.
    pub(crate) async fn receive(&mut self) -> Option<Vec<u8>> {
        let envelope = within(self.envelope()).await?;
        let Ok(Envelope::Sealed(sealed)) = Envelope::parse(&envelope) else { panic!("{envelope:?}") };
        assert_eq!(sealed.id, Some("001"));
        let opened = self.channel.open(&sealed).unwrap();
        self.numbering = Some(opened.numbering);
        Some(opened.payload)
    }

    pub(crate) async fn send(&mut self, message: &ToAgent<'_>) {
        let frame = self.channel.seal_frame(Default::default(), self.counter.next(), &message.encode()).unwrap();
        // The agent may have closed the connection already. The tests check what it did before.
        let _ = self.stream.write_all(&frame).await;
    }

    /// Sends a request and returns its reply, which must be the next message.
    pub(crate) async fn request(&mut self, request: ToAgent<'_>) -> Vec<u8> {
        self.send(&request).await;
        let payload = self.receive().await.expect("a reply");
        match FromAgent::decode(&payload) {
            FromAgent::Reply { number, body } if matches!(request, ToAgent::Request { number: expected, .. } if expected == number) => {
                body.to_vec()
            }
            other => panic!("{other:?}"),
        }
    }

    pub(crate) async fn expect_started(&mut self) {
        let payload = self.receive().await.expect("an event");
        assert_eq!(payload, b"1:wazuh-agent:ossec: Agent started: 'web-01->any'.");
    }

    pub(crate) async fn expect_shutdown(&mut self) {
        assert_eq!(self.receive().await.as_deref(), Some(&b"#!-agent shutdown "[..]));
        self.expect_close().await;
    }

    pub(crate) async fn expect_close(&mut self) {
        let payload = self.receive().await;
        assert_eq!(payload.as_deref().map(String::from_utf8_lossy), None);
    }
}

/// Returns a request number.
pub(crate) fn number(word: &str) -> RequestNumber<'_> {
    RequestNumber::new(word).unwrap()
}
