//! A test agent. The test decides what it sends.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use muster_control::AgentId;
use muster_wazuh::v4::envelope::Envelope;
use muster_wazuh::v4::{
    AgentState, Cipher, ClientKeyLine, Event, FromAgent, Numbering, Opened, RequestNumber, SecureChannel,
    SenderCounter, ToAgent, frame,
};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::release::Release;
use super::transport::{Transport, Wire};

/// Protocol variant of an agent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Dialect {
    pub(crate) transport: Transport,
    pub(crate) method: Cipher,
    pub(crate) release: Release,
    /// IP address of the agent.
    pub(crate) from: IpAddr,
}

impl Default for Dialect {
    fn default() -> Self {
        let from = Ipv4Addr::LOCALHOST.into();
        Self { transport: Transport::Tcp, method: Cipher::Aes, release: Release::LATEST, from }
    }
}

impl Dialect {
    pub(crate) fn udp() -> Self {
        Self { transport: Transport::Udp, ..Self::default() }
    }
}

/// Group files that an agent received.
#[derive(Debug, Default)]
pub(crate) struct Pushed {
    pub(crate) checksum: String,
    pub(crate) content: Vec<u8>,
    /// Number of messages that contained the files.
    pub(crate) chunks: usize,
    /// Number of acks between these messages.
    pub(crate) acks: usize,
}

impl Pushed {
    /// Returns the number of the request that ends a part of a push, if the message is such a request.
    pub(crate) fn end_of_part(payload: &[u8]) -> Option<RequestNumber<'_>> {
        match ToAgent::decode(payload) {
            ToAgent::Request { number, .. } if number.as_str().starts_with('w') => Some(number),
            _ => None,
        }
    }

    /// Adds a message. Returns `true` after the last one.
    pub(crate) fn take(&mut self, payload: &[u8]) -> bool {
        match ToAgent::decode(payload) {
            ToAgent::FileOpen { md5, name } => {
                assert_eq!((self.checksum.as_str(), name), ("", "merged.mg"), "one file at a time");
                self.checksum = md5.to_owned();
            }
            ToAgent::Content(bytes) => {
                assert!(!self.checksum.is_empty() && bytes.len() <= 900 && !bytes.contains(&0));
                self.content.extend_from_slice(bytes);
                self.chunks += 1;
            }
            ToAgent::FileClose => return true,
            ToAgent::Ack => self.acks += 1,
            other => panic!("{other:?}"),
        }
        false
    }
}

/// A connection of an agent.
pub(crate) struct Agent {
    pub(crate) identity: ClientKeyLine,
    pub(crate) wire: Wire,
    pub(crate) dialect: Dialect,
    /// Address of the node.
    node: SocketAddr,
    keys: SecureChannel,
    counter: Arc<SenderCounter>,
    /// Counters of the last received message.
    pub(crate) last_received: Option<Numbering>,
}

impl Agent {
    /// Connects and sends nothing yet.
    pub(crate) async fn connect(address: SocketAddr, identity: &ClientKeyLine) -> Self {
        Self::dial(address, identity, Dialect::default()).await
    }

    /// Connects as an agent with this protocol variant.
    pub(crate) async fn dial(address: SocketAddr, identity: &ClientKeyLine, dialect: Dialect) -> Self {
        Self::with(Wire::connect(dialect.transport, dialect.from, address).await, address, identity, dialect)
    }

    /// Uses an open connection.
    pub(crate) fn over(stream: TcpStream, identity: &ClientKeyLine) -> Self {
        let node = stream.peer_addr().unwrap();
        Self::with(Wire::over(stream), node, identity, Dialect::default())
    }

    /// Creates an agent. Its counters are higher than those of all agents before it, as if they continued.
    fn with(wire: Wire, node: SocketAddr, identity: &ClientKeyLine, dialect: Dialect) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        Self {
            identity: identity.clone(),
            wire,
            dialect,
            node,
            keys: SecureChannel::for_key(&identity.id, identity.name.as_str(), &identity.key.to_string()),
            counter: Arc::new(SenderCounter::at_time(now)),
            last_received: None,
        }
    }

    /// Closes the connection and opens another one, possibly to another node. The counters continue.
    pub(crate) async fn dial_again(self, address: SocketAddr) -> Self {
        let Self { identity, wire, dialect, node, counter, last_received, .. } = self;
        drop(wire);
        // The counters of a node follow the cluster time. Another node can be behind for a moment.
        let last_received = last_received.filter(|_| node == address);
        Self { counter, last_received, ..Self::dial(address, &identity, dialect).await }
    }

    /// Resets the counters, as a new installation does.
    pub(crate) fn lose_counters(&mut self) {
        self.counter = Arc::new(SenderCounter::starting_at(1));
    }

    /// Advances the counters, as if the agent had sent `count` messages.
    pub(crate) fn skip_numbers(&self, count: usize) {
        (0..count).for_each(|_| _ = self.counter.next());
    }

    pub(crate) fn id(&self) -> AgentId {
        self.identity.id.parse().unwrap()
    }

    pub(crate) fn stream(&mut self) -> &mut TcpStream {
        self.wire.stream()
    }

    pub(crate) fn is_udp(&self) -> bool {
        self.dialect.transport == Transport::Udp
    }

    /// Returns an encrypted message.
    pub(crate) fn envelope(&self, message: &FromAgent<'_>) -> Vec<u8> {
        let id = if self.identity.address.sends_id() { &self.identity.id } else { "" };
        self.keys.seal_as(id, self.dialect.method, self.counter.next(), &message.encode()).unwrap()
    }

    /// Returns an encrypted message with its length, as TCP requires.
    pub(crate) fn frame(&self, message: &FromAgent<'_>) -> Vec<u8> {
        let mut bytes = Vec::new();
        frame::put(&self.envelope(message), &mut bytes);
        bytes
    }

    pub(crate) async fn say(&mut self, message: &FromAgent<'_>) {
        let envelope = self.envelope(message);
        self.wire.send(&envelope).await;
    }

    /// Returns the next message, or `None` when the connection is closed.
    pub(crate) async fn receive_opened(&mut self) -> Option<Opened> {
        let envelope = self.wire.receive().await?;
        let Ok(Envelope::Sealed(sealed)) = Envelope::parse(&envelope) else { panic!("{envelope:?}") };
        assert_eq!((sealed.id, sealed.method), (None, self.dialect.method), "agents read their own cipher only");
        let opened = self.keys.open(&sealed).unwrap();
        assert!(
            self.last_received < Some(opened.numbering),
            "counters grow: {:?}, {:?}",
            self.last_received,
            opened.numbering
        );
        self.last_received = Some(opened.numbering);
        Some(opened)
    }

    /// Returns the next payload, or `None` when the connection is closed. It replies to the requests between the parts of a
    /// push with an error, as agents before 4.2 do.
    pub(crate) async fn receive(&mut self) -> Option<Vec<u8>> {
        loop {
            let payload = self.receive_opened().await?.payload;
            let Some(number) = Pushed::end_of_part(&payload) else { return Some(payload) };
            self.say(&FromAgent::Reply { number, body: b"err Unrecognized command" }).await;
        }
    }

    pub(crate) async fn expect(&mut self, expected: &ToAgent<'_>) {
        let payload = self.receive().await.expect("a message");
        assert_eq!(ToAgent::decode(&payload), *expected, "{}", String::from_utf8_lossy(&payload));
    }

    pub(crate) async fn expect_ack(&mut self) {
        self.expect(&ToAgent::Ack).await;
    }

    /// Waits until the node has ended the connection, and ends it too, as agents do.
    pub(crate) async fn expect_close(&mut self) {
        let payload = self.receive().await.map(|payload| String::from_utf8_lossy(&payload).into_owned());
        assert_eq!(payload, None);
        _ = self.stream().shutdown().await;
    }

    /// Sends a startup and reads its ack, which must be the first frame.
    pub(crate) async fn startup(&mut self) {
        self.say(&FromAgent::Startup(self.dialect.release.startup())).await;
        self.expect_ack().await;
    }

    pub(crate) async fn keepalive(&mut self) {
        self.keepalive_with("x").await;
    }

    /// Sends a keepalive with this checksum of the group files, and reads its ack.
    pub(crate) async fn keepalive_with(&mut self, checksum: &str) {
        self.report_checksum(checksum).await;
        self.expect_ack().await;
    }

    /// Sends a keepalive without waiting for the ack.
    pub(crate) async fn report_checksum(&mut self, checksum: &str) {
        let body = self.dialect.release.keepalive_with(checksum);
        self.say(&FromAgent::Keepalive(&body)).await;
    }

    /// Reads a push from the first message to the last, and all messages in between.
    pub(crate) async fn take_push(&mut self) -> Pushed {
        let mut pushed = Pushed::default();
        loop {
            let payload = self.receive().await.expect("a push");
            if pushed.take(&payload) {
                return pushed;
            }
        }
    }

    pub(crate) async fn event(&mut self, text: &[u8]) {
        self.say(&FromAgent::Event(Event { queue: b'1', text })).await;
    }

    /// Sends the event that only a new process sends.
    pub(crate) async fn started(&mut self) {
        let payload = self.dialect.release.started(self.identity.name.as_str(), &self.identity.address.without_mask());
        self.say(&FromAgent::decode(&payload)).await;
    }

    pub(crate) async fn shutdown(&mut self) {
        self.say(&FromAgent::Shutdown).await;
    }

    /// Reads the next request, checks its content and returns its number. Over UDP it confirms the request, as agents
    /// do.
    pub(crate) async fn expect_request(&mut self, component: &str, command: &str) -> String {
        let payload = self.receive().await.expect("a request");
        let number = match ToAgent::decode(&payload) {
            ToAgent::Request { number, component: requested, command: received }
                if requested == component && received == command.as_bytes() =>
            {
                number.to_string()
            }
            other => panic!("{other:?}"),
        };
        if self.is_udp() {
            self.say(&FromAgent::RequestAck(RequestNumber::new(&number).unwrap())).await;
        }
        number
    }

    /// Replies to the probe that precedes a restart or a reconnect.
    pub(crate) async fn answer_probe(&mut self) {
        let number = self.expect_request("agent", "getstate").await;
        self.reply_with_state(&number, true).await;
    }

    pub(crate) async fn expect_restart(&mut self) -> String {
        self.answer_probe().await;
        loop {
            let payload = self.receive().await.expect("a request");
            let ToAgent::Request { number, component, command } = ToAgent::decode(&payload) else {
                panic!("{payload:?}")
            };
            if self.is_udp() {
                self.say(&FromAgent::RequestAck(number)).await;
            }
            // Like a reply that is lost, each marker and the restart use a message number.
            self.counter.next();
            if (component, command) != ("agent", &b"getstate"[..]) {
                assert_eq!((component, command), ("com", &b"restart"[..]));
                return number.to_string();
            }
        }
    }

    /// Replies to a request. Over UDP, agents repeat the reply until an ack arrives, so this function waits for the
    /// ack.
    pub(crate) async fn reply(&mut self, number: &str, body: &[u8]) {
        let number = RequestNumber::new(number).unwrap();
        self.say(&FromAgent::Reply { number, body }).await;
        while self.is_udp() {
            let payload = self.receive().await.expect("the node acknowledges the reply");
            match ToAgent::decode(&payload) {
                // The node repeats a challenge after a second.
                ToAgent::Request { number: repeated, command: b"getstate", .. } if repeated == number => {}
                message => return assert_eq!(message, ToAgent::RequestAck(number)),
            }
        }
    }

    /// Replies to the challenge that an agent with low counters receives.
    pub(crate) async fn pass_challenge(&mut self) {
        let number = self.expect_request("agent", "getstate").await;
        self.reply_with_state(&number, true).await;
    }

    /// Replies to `agent getstate`. The value says whether the process has sent a keepalive.
    pub(crate) async fn reply_with_state(&mut self, number: &str, has_sent_keepalive: bool) {
        let last_keepalive = if has_sent_keepalive { "2026-11-22 08:15:55" } else { "" };
        static MESSAGES_SENT: AtomicU64 = AtomicU64::new(100); // a count that does not grow shows a new process
        let msg_sent = MESSAGES_SENT.fetch_add(1, Ordering::Relaxed);
        let state = AgentState { last_keepalive: last_keepalive.into(), msg_sent, ..AgentState::default() };
        self.reply(number, &state.to_reply()).await;
    }
}
