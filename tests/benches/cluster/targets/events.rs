//! CPU time of one node for events at a fixed rate: it decrypts, decompresses and formats them, and sends them to the
//! analysis daemon.
//!
//! If `BENCH_WAZUH` names the folder of an installed manager, its wazuh-remoted gets the same frames, and sends the events
//! to the same kind of reader. This needs root.

use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, ensure};
use muster_wazuh::v4::{Cipher, ClientKeyLine, Event, FromAgent, SecureChannel, SenderCounter, Startup, frame};
use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};

use super::installation::Installation;
use super::manager::{EventReader, Manager};
use super::remoted::Remoted;
use crate::figures::{Aim, Table};
use crate::handshakes::shake_hands;
use crate::machine::cpu_time;
use crate::program::Program;
use crate::site::Site;
use crate::sizes::Sizes;

/// Size of an event in bytes.
const BYTES: usize = 300;

/// Number of agents that send events.
const SENDERS: usize = 500;

/// Events in one packet, events per second, and the target for the CPU time relative to wazuh-remoted.
const LOADS: [(usize, u32, f64); 2] = [(1, 5_000, 0.5), (16, 30_000, 0.33)];

/// Name of wazuh-remoted in the table.
const REMOTED: &str = "wazuh-remoted";

/// Largest CPU time relative to the last release that does not count as a loss.
const OF_LAST_RELEASE: f64 = 1.05;

/// Distinct events of each agent: a multiple of the events in a packet. They are encrypted before the measurement, because
/// encryption costs more than decryption. All programs accept a repeated event on a TCP connection.
const DIFFERENT: usize = 32;

/// Number of times that each program gets its turn. The speed of a shared machine changes within seconds, so they are short.
const TURNS: u32 = 12;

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
        let channel = site.channels().into_iter().next().context("there is no channel address")?;
        hosts.push(Host::connect(program.name, site.process(0), &channel, &manager.reader, &messages).await?);
        nodes.push((site, manager)); // they stop when they are dropped
    }
    let remoted;
    if let Some(installed) = Remoted::installed() {
        remoted = Remoted::start(&installed, &installation.keys(), BYTES).await?;
        let channel = remoted.channel.to_string();
        hosts.push(Host::connect(REMOTED, remoted.process, &channel, &remoted.reader, &messages).await?);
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
            let aim = Aim::AtMost(if host.name == REMOTED { target } else { OF_LAST_RELEASE });
            table.value(format!("{what} {}", host.name), events, micros[0] / other, aim);
        }
        if Remoted::installed().is_none() {
            let reason = "set BENCH_WAZUH to the folder of an installed manager";
            table.missing_target(format!("{what} {REMOTED}"), reason, Aim::AtMost(target));
        }
        for (host, micros) in hosts.iter().zip(micros) {
            table.value(format!("  CPU per event with {}, in us", host.name), events, micros, Aim::None);
        }
    }
    Ok(())
}

impl Host {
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
