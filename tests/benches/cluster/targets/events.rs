//! CPU time of one node for events at a fixed rate: it decrypts, decompresses and formats them, and sends them to the
//! analysis daemon.

use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, ensure};
use muster_wazuh::v4::{Cipher, ClientKeyLine, Event, FromAgent, SecureChannel, SenderCounter, Startup};
use tokio::task::block_in_place;
use tokio::time::sleep;

use super::installation::Installation;
use super::manager::Manager;
use crate::figures::{Aim, Table};
use crate::handshakes::shake_hands;
use crate::program::Program;
use crate::site::Site;
use crate::sizes::Sizes;

/// Size of an event in bytes.
const BYTES: usize = 300;

/// Number of agents that send events.
const SENDERS: usize = 500;

/// Events in one packet, events per second, and the target for the CPU time relative to the last release. That release
/// needs 0.51 and 0.38 times the CPU time of wazuh-remoted 4.14.7, so the targets stand for 0.5 and 0.33 times.
const LOADS: [(usize, u32, f64); 2] = [(1, 5_000, 0.97), (16, 30_000, 0.86)];

/// Largest CPU time relative to the last release that does not count as a loss.
const OF_LAST_RELEASE: f64 = 1.05;

/// Distinct events of each agent: a multiple of the events in a packet. They are encrypted before the measurement, because
/// encryption costs more than decryption. A node accepts a repeated event on a TCP connection.
const DIFFERENT: usize = 32;

/// Number of times that each program gets its turn.
const TURNS: u32 = 3;

/// Time in which the nodes commit the new sessions, before the measurement.
const SETTLE: Duration = Duration::from_secs(1);

/// Timeout for the events of a turn.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The encrypted messages of one agent.
struct Messages {
    startup: Vec<u8>,
    events: Vec<Vec<u8>>,
}

/// A node with its manager and its agents.
struct Host {
    site: Site,
    manager: Manager,
    agents: Vec<TcpStream>,
}

/// Sends the same events to each program, in turns.
///
/// # Errors
/// If an event is lost.
pub(crate) async fn measure(sizes: Sizes, table: &mut Table) -> anyhow::Result<()> {
    let installation = Installation::with_keys(1..=SENDERS)?;
    let messages: Vec<Messages> = installation.identities()?.iter().map(seal).collect::<anyhow::Result<_>>()?;
    let mut hosts = Vec::new();
    for program in Program::all() {
        hosts.push(Host::start(&program, &installation, &messages).await?);
    }
    sleep(SETTLE).await;
    let turn = sizes.load / TURNS;
    for (per_packet, rate, target) in LOADS {
        let packets: Vec<Vec<Vec<u8>>> =
            messages.iter().map(|agent| agent.events.chunks(per_packet).map(<[_]>::concat).collect()).collect();
        let interval = Duration::from_secs(per_packet as u64) / rate;
        let count = turn.div_duration_f64(interval) as usize;
        let events = count * per_packet * TURNS as usize;
        let mut micros = vec![0.0; hosts.len()];
        for _ in 0..TURNS {
            for (host, micros) in hosts.iter_mut().zip(&mut micros) {
                let (cpu, expected) = (host.site.cpu_time()?, host.manager.received() + count * per_packet);
                block_in_place(|| host.send(&packets, count, interval))?;
                host.until_received(expected).await?;
                *micros += (host.site.cpu_time()? - cpu).as_secs_f64() * 1e6 / events as f64;
            }
        }
        let (what, previous) = (format!("events, {per_packet} per packet, {rate} per second"), micros.get(1).copied());
        table.compared(format!("{what}: CPU per event, in us"), events, micros[0], previous, Aim::None);
        if let Some(previous) = previous {
            for (kind, limit) in [("no loss", OF_LAST_RELEASE), ("target", target)] {
                let what = format!("{what}: CPU relative to the last release, {kind}");
                table.value(what, events, micros[0] / previous, Aim::AtMost(limit));
            }
        }
    }
    Ok(())
}

impl Host {
    async fn start(program: &Program, installation: &Installation, messages: &[Messages]) -> anyhow::Result<Self> {
        let manager = Manager::start(BYTES)?;
        let site = Site::of(program, manager.settings()?).await?;
        installation.import(&site, 0).await?;
        let channel = site.channels().into_iter().next().context("there is no channel address")?;
        let mut agents = Vec::new();
        for agent in messages {
            let stream = shake_hands(&channel, &agent.startup).await?.into_std()?;
            stream.set_nonblocking(false)?;
            agents.push(stream);
        }
        eprintln!("  process of {}: {}", program.name, site.process(0));
        Ok(Self { site, manager, agents })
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
        while self.manager.received() < expected {
            ensure!(began.elapsed() < TIMEOUT, "{} of {expected} events arrived", self.manager.received());
            sleep(Duration::from_millis(2)).await;
        }
        Ok(())
    }
}

fn seal(identity: &ClientKeyLine) -> anyhow::Result<Messages> {
    let keys = SecureChannel::for_key(&identity.id, identity.name.as_str(), &identity.key.to_string());
    let counter = SenderCounter::at_time(SystemTime::now().duration_since(UNIX_EPOCH)?);
    let seal = |payload: &[u8]| keys.seal_frame_as(&identity.id, Cipher::Aes, counter.next(), payload);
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
