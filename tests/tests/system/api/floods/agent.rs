//! What an enrolled agent can send to the ports of a node.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context as _;
use muster_tests::NodeLayout;
use muster_wazuh::v4::envelope::Envelope;
use muster_wazuh::v4::{Cipher, ClientKeyLine, SecureChannel, SenderCounter, ToAgent, frame};
use muster_wazuh::v5::{AgentToken, DEFAULT_PREFIX, Route, compress};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};

use super::flood::Flood;
use super::port::{Port, Request};

const STARTUP: &[u8] = br#"#!-agent startup {"version":"v4.14.7"}"#;

/// Routes of port 1517 that take a body.
const ROUTES: [(&str, Route); 8] = [
    ("/enroll", Route::Enroll),
    ("/control", Route::Control),
    ("/download", Route::Download),
    ("/stateless", Route::Events),
    ("/stateful", Route::State),
    ("/config", Route::ConfigReport),
    ("/stats", Route::StatisticsReport),
    ("/scan/vd", Route::Scan),
];

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("the date is after 1970")
}

/// Returns a keepalive whose system is different for each number.
fn keepalive(number: usize) -> Vec<u8> {
    let system = format!("Linux |vm-{number} |6.{number} |#1 SMP |x86_64 [Debian {number}|debian: 12.{number} (a)]");
    format!("#!-{system} - Wazuh v4.14.7\nx merged.mg\n").into_bytes()
}

/// Returns the same for Wazuh 5.x.
fn notify(number: usize) -> String {
    let os = json!({ "name": format!("Debian {number}"), "version": number.to_string(), "platform": "debian" });
    let host = json!({ "hostname": format!("vm-{number}"), "os": os });
    json!({ "type": "notify", "agent": { "version": "v5.0.0" }, "host": host }).to_string()
}

/// The owner of an agent key. It speaks the protocols of Wazuh 4.x and 5.x.
pub(super) struct Agent {
    identity: ClientKeyLine,
    keys: SecureChannel,
    counter: SenderCounter,
    node: NodeLayout,
    https: Port,
    certificate: std::path::PathBuf,
}

impl Agent {
    pub(super) fn new(identity: &ClientKeyLine, node: &NodeLayout, certificate: &Path) -> Self {
        Self {
            identity: identity.clone(),
            keys: SecureChannel::for_key(&identity.id, identity.name.as_str(), &identity.key.to_string()),
            counter: SenderCounter::at_time(now()),
            node: node.clone(),
            https: Port::new(node.https_agents.expect("the node serves Wazuh 5.x agents"), certificate),
            certificate: certificate.to_owned(),
        }
    }

    fn seal(&self, payload: &[u8]) -> Vec<u8> {
        self.keys.seal_as(&self.identity.id, Cipher::Aes, self.counter.next(), payload).expect("the payload fits")
    }

    async fn send(&self, stream: &mut TcpStream, payload: &[u8]) -> std::io::Result<()> {
        let mut bytes = Vec::new();
        frame::put(&self.seal(payload), &mut bytes);
        stream.write_all(&bytes).await
    }

    /// Reads messages up to the next ack.
    async fn ack(&self, stream: &mut TcpStream) -> anyhow::Result<()> {
        loop {
            let mut envelope = vec![0; stream.read_u32_le().await? as usize];
            stream.read_exact(&mut envelope).await?;
            let Envelope::Sealed(sealed) = Envelope::parse(&envelope)? else { anyhow::bail!("not encrypted") };
            if ToAgent::decode(&self.keys.open(&sealed)?.payload) == ToAgent::Ack {
                return Ok(());
            }
        }
    }

    async fn start_session(&self) -> anyhow::Result<TcpStream> {
        let mut stream = TcpStream::connect(self.node.channel).await?;
        self.send(&mut stream, STARTUP).await?;
        Ok(stream)
    }

    fn request(&self, path: &str, body: impl Into<Vec<u8>>) -> Request {
        let id = self.identity.id.parse().expect("the id is valid");
        let token = AgentToken::create(id, &self.identity.key, now().as_secs(), rand::random());
        Request::new("POST", &format!("{DEFAULT_PREFIX}{path}"))
            .with("protocol-version", "1")
            .with("authorization", &format!("Bearer {}", token.expect("the key is valid")))
            .with_body("application/json", body)
    }

    /// Returns a batch of events with 10 kB each.
    fn events(&self, count: usize) -> String {
        let head = json!({ "wazuh": { "agent": { "id": self.identity.id } } });
        format!("H {head}\n{}", format!("E 1:flood:{}\n", "x".repeat(10_000)).repeat(count))
    }

    /// Does what an ordinary agent does on port 1514.
    pub(super) async fn connect_and_report(&self) -> anyhow::Result<()> {
        let mut stream = self.start_session().await?;
        self.ack(&mut stream).await.context("startup")?;
        self.send(&mut stream, b"1:test:an event").await?;
        self.send(&mut stream, &keepalive(0)).await?;
        self.ack(&mut stream).await.context("keepalive")?;
        self.send(&mut stream, b"#!-agent shutdown ").await?;
        stream.shutdown().await?;
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await?;
        Ok(())
    }

    /// Does what an ordinary agent does on port 1517.
    pub(super) async fn poll_and_report(&self) -> anyhow::Result<()> {
        for request in [self.request("/control", notify(0)), self.request("/stateless", self.events(1))] {
            let (status, _) = self.https.send(&request).await?;
            anyhow::ensure!((200..300).contains(&status), "{}: status {status}", request.line());
        }
        Ok(())
    }

    pub(super) fn flood(self: &Arc<Self>, flood: &mut Flood) {
        self.flood_channel(flood);
        self.flood_https(flood);
        self.repeat(flood, "agent: enrollments", 1_000, async |agent, number| {
            let mut connection = Port::new(agent.node.enrollment, &agent.certificate).connect().await?;
            let end = if number % 2 == 0 { "'\n" } else { "" };
            connection.write_all(format!("OSSEC PASS: wrong OSSEC A:'flood-{number}{end}").as_bytes()).await?;
            Ok(("sent", connection))
        });
        self.repeat(flood, "agent: connections to the peer port", 1_000, async |agent, _| {
            let mut stream = TcpStream::connect(agent.node.peers).await?;
            stream.write_all(&[0x16, 0x03, 0x01, 0x40, 0x00]).await?; // the start of a TLS record
            Ok(("sent", stream))
        });
    }

    fn flood_channel(self: &Arc<Self>, flood: &mut Flood) {
        self.repeat(flood, "agent: sessions", 2_000, async |agent, number| {
            let mut stream = agent.start_session().await?;
            agent.send(&mut stream, &keepalive(number)).await?;
            // The start of a frame of the largest size.
            stream.write_all(&[&65_536_u32.to_le_bytes()[..], &[b'!'; 60_000]].concat()).await?;
            Ok(("sent", stream))
        });
        self.repeat(flood, "agent: keepalives and events", 0, async |agent, number| {
            let mut stream = agent.start_session().await?;
            for message in 0..100 {
                let sent = agent.send(&mut stream, &keepalive(number * 100 + message)).await;
                let event = format!("1:flood:{}", "x".repeat(60_000));
                if sent.and(agent.send(&mut stream, event.as_bytes()).await).is_err() {
                    return Ok(("refused", ()));
                }
            }
            Ok(("sent", ()))
        });
        self.repeat(flood, "agent: datagrams", 500, async |agent, number| {
            let socket = UdpSocket::bind("127.0.0.1:0").await?;
            for payload in [STARTUP, &keepalive(number), &b"1:x".repeat(10_000)] {
                socket.send_to(&agent.seal(payload), agent.node.channel).await?;
            }
            Ok(("sent", socket))
        });
    }

    fn flood_https(self: &Arc<Self>, flood: &mut Flood) {
        self.repeat(flood, "agent: changing reports, idle connections", 2_000, async |agent, number| {
            agent.https.send(&agent.request("/control", notify(number))).await
        });
        self.repeat(flood, "agent: invalid requests, idle connections", 2_000, async |agent, number| {
            agent.https.send(&agent.request(ROUTES[number % ROUTES.len()].0, "{}")).await
        });
        self.repeat(flood, "agent: announced bodies", 500, async |agent, number| {
            let (path, route) = ROUTES[number % ROUTES.len()];
            agent.https.begin(&agent.request(path, ""), route.body_limit().min(1 << 20)).await
        });
        self.repeat(flood, "agent: unfinished bodies", 50, async |agent, number| {
            let (path, route) = ROUTES[number % ROUTES.len()];
            agent.https.begin(&agent.request(path, vec![b' '; route.body_limit().min(8 << 20) - 1]), 1).await
        });
        let batches = Arc::new([100, 3_000].map(|count| compress(self.events(count).as_bytes())));
        self.repeat(flood, "agent: compressed events", 0, move |agent, number| {
            let request = agent.request("/stateless", batches[number % 2].clone()).with("content-encoding", "zstd");
            async move { agent.https.send(&request).await }
        });
    }

    fn repeat<Attempt, Label, Connection>(
        self: &Arc<Self>,
        flood: &mut Flood,
        name: &'static str,
        held: usize,
        attempt: impl Fn(Arc<Self>, usize) -> Attempt + Send + 'static,
    ) where
        Attempt: Future<Output = anyhow::Result<(Label, Connection)>> + Send,
        Label: std::fmt::Display + Send,
        Connection: Send + 'static,
    {
        let agent = Arc::clone(self);
        flood.repeat(name, held, move |number| attempt(Arc::clone(&agent), number));
    }
}
