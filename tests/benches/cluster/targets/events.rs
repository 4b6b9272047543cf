//! CPU time of one node for events at a fixed rate: it decrypts, decompresses and formats them, and sends them to the
//! analysis daemon.
//!
//! If `BENCH_WAZUH` names the folder of an installed manager, its wazuh-remoted gets the same frames, and sends the events
//! to the same kind of reader. This needs root.

use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, ensure};
use muster_manager::Home;
use muster_wazuh::v4::{Cipher, ClientKeyLine, Event, FromAgent, SecureChannel, SenderCounter, Startup, frame};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};

use super::installation::Installation;
use super::manager::{EventReader, Manager};
use super::wazuh::{self, Wazuh};
use crate::figures::{Aim, OF_LAST_RELEASE, Table};
use crate::machine::cpu_time;
use crate::program::Program;
use crate::site::Site;
use crate::sizes::Sizes;

/// Size of an event in bytes.
const BYTES: usize = 300;

/// Number of agents that send events.
const SENDERS: usize = 500;

/// Events in one packet, and events per second.
const LOADS: [(usize, u32); 2] = [(1, 5_000), (16, 30_000)];

/// Name of wazuh-remoted in the table.
const REMOTED: &str = "wazuh-remoted";

/// Distinct events of each agent: a multiple of the events in a packet. They are encrypted before the measurement, because
/// encryption costs more than decryption. All programs accept a repeated event on a TCP connection.
const DIFFERENT: usize = 32;

/// Number of times that each program gets its turn. The speed of a shared machine changes within seconds, so they are short.
const TURNS: u32 = 12;

/// A load of events takes this many times as long as one of requests. Linux reports CPU time in steps of 10 ms, which must
/// be a small part of a turn.
const LONGER: u32 = 3;

/// Time in which the nodes commit the new sessions, before the measurement.
const SETTLE: Duration = Duration::from_secs(1);

/// Timeout for a handshake, and for the events of a turn.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The encrypted messages of one agent.
struct Messages {
    startup: Vec<u8>,
    events: Vec<Vec<u8>>,
}

/// A measured process, with its reader and its agents.
struct Host {
    name: &'static str,
    process: u32,
    reader: EventReader,
    agents: Vec<TcpStream>,
}

/// Sends the same events to each program, in turns.
///
/// # Errors
/// If an event is lost.
pub(crate) async fn measure(sizes: Sizes, table: &mut Table) -> anyhow::Result<()> {
    let installation = Installation::with_keys(1..=SENDERS)?;
    let messages: Vec<Messages> = installation.identities()?.iter().map(seal).collect::<anyhow::Result<_>>()?;
    let (mut hosts, mut nodes) = (Vec::new(), Vec::new());
    for program in Program::all() {
        let manager = Manager::start(BYTES)?;
        let site = Site::of(&program, manager.settings()?).await?;
        installation.import(&site, 0).await?;
        let (_, channel) = site.servers().into_iter().next().context("there is no channel address")?;
        hosts.push(Host::connect(program.name, site.process(0), &channel, &manager.reader, &messages).await?);
        nodes.push((site, manager)); // they stop when they are dropped
    }
    let manager = wazuh::installed().map(|installed| Wazuh::copy(&installed, &installation.keys())).transpose()?;
    match &manager {
        Some(manager) => hosts.push(Host::of_remoted(manager, &messages).await?),
        None => table.missing(format!("events: CPU relative to {REMOTED}"), wazuh::NOT_INSTALLED),
    }
    sleep(SETTLE).await;
    let turn = sizes.load * LONGER / TURNS;
    for (per_packet, rate) in LOADS {
        let packets: Vec<Vec<Vec<u8>>> =
            messages.iter().map(|agent| agent.events.chunks(per_packet).map(<[_]>::concat).collect()).collect();
        let interval = Duration::from_secs(per_packet as u64) / rate;
        let count = turn.div_duration_f64(interval) as usize;
        let events = count * per_packet * TURNS as usize;
        let mut micros = vec![0.0; hosts.len()];
        // The first round only warms the processes up, and no program always goes first.
        for round in 0..=TURNS as usize {
            for place in 0..hosts.len() {
                let index = (round + place) % hosts.len();
                let host = &mut hosts[index];
                let (cpu, expected) = (cpu_time(host.process)?, host.reader.received() + count * per_packet);
                block_in_place(|| host.send(&packets, count, interval))?;
                host.until_received(expected).await?;
                if round > 0 {
                    micros[index] += (cpu_time(host.process)? - cpu).as_secs_f64() * 1e6 / events as f64;
                }
            }
        }
        let what = format!("events, {per_packet} per packet, {rate} per second: CPU relative to");
        for (host, other) in hosts.iter().zip(&micros).skip(1) {
            let aim = if host.name == REMOTED { Aim::None } else { Aim::AtMost(OF_LAST_RELEASE) };
            table.value(format!("{what} {}", host.name), events, micros[0] / other, aim);
        }
        for (host, micros) in hosts.iter().zip(micros) {
            table.value(format!("  CPU per event with {}, in us", host.name), events, micros, Aim::None);
        }
    }
    Ok(())
}

impl Host {
    /// Starts wazuh-remoted and wazuh-db, and connects all agents.
    async fn of_remoted(manager: &Wazuh, messages: &[Messages]) -> anyhow::Result<Self> {
        let socket = Home::new(manager.copy.home.clone()).events_socket();
        let reader = EventReader::start(&socket, BYTES)?;
        manager.copy.machine()?.run("chown", &["wazuh", &socket.to_string_lossy()])?;
        manager.start_daemon("wazuh-db", "queue/db/wdb").await?;
        let process = manager.start_daemon(REMOTED, "queue/sockets/remote").await?;
        Self::connect(REMOTED, process, &manager.channel().to_string(), &reader, messages).await
    }

    /// Connects all agents to the process.
    async fn connect(
        name: &'static str,
        process: u32,
        channel: &str,
        reader: &EventReader,
        messages: &[Messages],
    ) -> anyhow::Result<Self> {
        let mut agents = Vec::new();
        for agent in messages {
            let attempt = || timeout(TIMEOUT, shake_hands(channel, &agent.startup));
            let mut acknowledged = attempt().await;
            // Rarely, wazuh-remoted does not acknowledge a startup. A real agent then tries again.
            if acknowledged.is_err() && name == REMOTED {
                eprintln!("  {name} has not acknowledged an agent, which connects again");
                acknowledged = attempt().await;
            }
            let stream = acknowledged.with_context(|| format!("{name} sends no ack"))??.into_std()?;
            stream.set_nonblocking(false)?;
            agents.push(stream);
        }
        eprintln!("  process of {name}: {process}");
        Ok(Self { name, process, reader: reader.clone(), agents })
    }

    /// Sends one packet in each interval, from one agent after the other.
    fn send(&mut self, packets: &[Vec<Vec<u8>>], count: usize, interval: Duration) -> std::io::Result<()> {
        let mut due = Instant::now();
        for number in 0..count {
            due += interval;
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            let (round, agent) = (number / SENDERS, number % SENDERS);
            self.agents[agent].write_all(&packets[agent][round % packets[agent].len()])?;
        }
        Ok(())
    }

    async fn until_received(&self, expected: usize) -> anyhow::Result<()> {
        let began = Instant::now();
        while self.reader.received() != expected {
            ensure!(
                began.elapsed() < TIMEOUT,
                "{} of {expected} events of {} arrived",
                self.reader.received(),
                self.name
            );
            sleep(Duration::from_millis(2)).await;
        }
        Ok(())
    }
}

/// Connects, sends the startup message, and waits for one complete frame.
async fn shake_hands(channel: &str, startup: &[u8]) -> anyhow::Result<tokio::net::TcpStream> {
    let mut stream = tokio::net::TcpStream::connect(channel).await?;
    stream.set_nodelay(true)?;
    stream.write_all(startup).await?;
    let length = stream.read_u32_le().await? as usize;
    ensure!(length <= frame::MAX_FRAME, "frame too long: {length} bytes");
    stream.read_exact(&mut vec![0; length]).await?;
    Ok(stream)
}

fn seal(identity: &ClientKeyLine) -> anyhow::Result<Messages> {
    let keys = SecureChannel::for_key(&identity.id, identity.name.as_str(), &identity.key.to_string());
    let counter = SenderCounter::at_time(SystemTime::now().duration_since(UNIX_EPOCH)?);
    let seal = |payload: &[u8]| {
        let mut framed = Vec::new();
        frame::put(&keys.seal_compressed_as(&identity.id, Cipher::Aes, counter.next(), payload)?, &mut framed);
        anyhow::Ok(framed)
    };
    let startup = seal(&FromAgent::Startup(Startup::Version("v4.14.7".into())).encode())?;
    let events = (0..DIFFERENT).map(|number| seal(&event(identity.name.as_str(), number)));
    Ok(Messages { startup, events: events.collect::<Result<_, _>>()? })
}

/// Returns a log line of sshd, with values that vary.
fn event(host: &str, number: usize) -> Vec<u8> {
    let mixed = (number as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let text = format!(
        "/var/log/auth.log:Nov 25 16:{:02}:{:02} {host} sshd[{}]: Accepted publickey for deploy from 10.{}.{}.{} port {} \
         ssh2: ED25519 SHA256:{mixed:016x}{:016x}",
        number / 60 % 60,
        number % 60,
        mixed % 32_768,
        mixed >> 8 & 255,
        mixed >> 16 & 255,
        mixed >> 24 & 255,
        mixed >> 32 & 65_535,
        mixed.rotate_left(29).wrapping_mul(0xd6e8_feb8_6659_fd93),
    );
    let mut payload = Event { queue: b'1', text: text.as_bytes() }.encode();
    payload.extend(
        b" session opened for user deploy(uid=1001) by (uid=0);"
            .iter()
            .cycle()
            .take(BYTES.saturating_sub(payload.len())),
    );
    payload
}
