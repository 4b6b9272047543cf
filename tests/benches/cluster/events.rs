//! Event rate of one node: it decrypts, decompresses and formats events, and sends them to a local datagram socket.

use std::io::Write;
use std::net::TcpStream;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, ensure};
use muster_wazuh::v4::{Cipher, ClientKeyLine, Event, FromAgent, SecureChannel, SenderCounter, Startup};
use tempfile::TempDir;
use tokio::task::spawn_blocking;

use crate::bare;
use crate::figures::{Aim, Table};
use crate::site::Site;
use crate::sizes::Sizes;

/// Size of an event in bytes.
const BYTES: usize = 300;

/// Number of agents that send events.
const SENDERS: usize = 16;

/// Distinct events of each agent. They are encrypted before the measurement, because encryption costs as much as
/// decryption.
const DIFFERENT: usize = 512;

/// Limit of events in flight. Below it, the node does not drop events.
const IN_FLIGHT: usize = 32_000;

/// Timeout without a received event.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Socket of the analysis daemon, with a counter of received events.
pub(crate) struct Analysis {
    directory: TempDir,
    received: Arc<AtomicUsize>,
    /// Size of the longest event in bytes.
    longest: Arc<AtomicUsize>,
}

impl Analysis {
    /// Opens the socket. A thread counts events until the process ends.
    ///
    /// # Errors
    /// If the socket cannot be created.
    pub(crate) fn listen() -> anyhow::Result<Self> {
        let directory = tempfile::Builder::new().prefix("muster-bench-").tempdir()?;
        let socket = UnixDatagram::bind(directory.path().join("queue"))?;
        let (received, longest) = (Arc::<AtomicUsize>::default(), Arc::<AtomicUsize>::default());
        let (count, most) = (received.clone(), longest.clone());
        std::thread::spawn(move || {
            let mut datagram = vec![0; 65_536];
            while let Ok(length) = socket.recv(&mut datagram) {
                count.fetch_add(1, Ordering::Relaxed);
                most.fetch_max(length, Ordering::Relaxed);
            }
        });
        Ok(Self { directory, received, longest })
    }

    /// Returns the path of the socket.
    pub(crate) fn path(&self) -> PathBuf {
        self.directory.path().join("queue")
    }

    fn received(&self) -> usize {
        self.received.load(Ordering::Relaxed)
    }
}

/// Sends events as fast as the node accepts them. Compares the CPU time with that of AES, MD5 and zlib alone.
///
/// # Errors
/// If an event is lost.
pub(crate) async fn measure(
    site: &Site,
    sizes: Sizes,
    identities: &[ClientKeyLine],
    analysis: Analysis,
    table: &mut Table,
) -> anyhow::Result<()> {
    let senders: Vec<Sender> =
        identities.iter().take(SENDERS).map(|identity| Sender::new(site, identity)).collect::<anyhow::Result<_>>()?;
    let bare = bare::time_per_event(&senders[0].payloads, sizes.events)?;
    let each = sizes.events / senders.len();
    let expected = analysis.received() + each * senders.len();
    let (sent, is_over) = (Arc::new(AtomicUsize::new(analysis.received())), Arc::new(AtomicBool::new(false)));
    let (cpu, began) = (site.cpu_time_of(0)?, Instant::now());
    let count = senders.len() * each;
    let threads: Vec<_> = senders
        .into_iter()
        .map(|sender| {
            let (sent, received, is_over) = (sent.clone(), analysis.received.clone(), is_over.clone());
            spawn_blocking(move || sender.send(each, &sent, &received, &is_over))
        })
        .collect();
    let seconds = until_received(&analysis, expected, began).await;
    is_over.store(true, Ordering::Relaxed);
    for thread in threads {
        thread.await??;
    }
    let seconds = seconds?;
    let cpu = (site.cpu_time_of(0)? - cpu).as_secs_f64() / count as f64;
    ensure!(analysis.longest.load(Ordering::Relaxed) >= BYTES, "received datagrams are shorter than the events");
    let (bare, rate) = (bare.as_secs_f64(), 2.0 / cpu);
    table.value("events of 300 bytes per second with two cores for the node", count, rate, Aim::AtLeast(100_000.0));
    table.value("  CPU of the node per event, in us", count, cpu * 1e6, Aim::None);
    table.value("  CPU of AES, zlib and MD5 alone per event, in us", count, bare * 1e6, Aim::None);
    table.value("  ratio of the node's CPU to that of AES, zlib and MD5 alone", count, cpu / bare, Aim::AtMost(2.0));
    table.value("  events per second on this machine, including the senders", count, count as f64 / seconds, Aim::None);
    Ok(())
}

async fn until_received(analysis: &Analysis, expected: usize, began: Instant) -> anyhow::Result<f64> {
    let (mut last, mut since) = (0, Instant::now());
    loop {
        let received = analysis.received();
        if received >= expected {
            return Ok(began.elapsed().as_secs_f64());
        }
        if received > last {
            (last, since) = (received, Instant::now());
        }
        ensure!(since.elapsed() < TIMEOUT, "{received} of {expected} events arrived");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// An agent that has sent its startup message.
struct Sender {
    stream: TcpStream,
    /// Events in plain text.
    payloads: Vec<Vec<u8>>,
    /// The same events as encrypted frames.
    frames: Vec<Vec<u8>>,
}

impl Sender {
    fn new(site: &Site, identity: &ClientKeyLine) -> anyhow::Result<Self> {
        let keys = SecureChannel::for_key(&identity.id, identity.name.as_str(), &identity.key.to_string());
        let counter = SenderCounter::at_time(SystemTime::now().duration_since(UNIX_EPOCH)?);
        let seal = |payload: &[u8]| keys.seal_frame_as(&identity.id, Cipher::Aes, counter.next(), payload);
        let mut stream = TcpStream::connect(site.channels().first().context("there is no channel address")?)?;
        stream.write_all(&seal(&FromAgent::Startup(Startup::Version("v4.14.7".into())).encode())?)?;
        let payloads: Vec<Vec<u8>> = (0..DIFFERENT).map(|number| event(identity.name.as_str(), number)).collect();
        let frames = payloads.iter().map(|payload| seal(payload)).collect::<Result<_, _>>()?;
        Ok(Self { stream, payloads, frames })
    }

    /// Sends `count` events, and pauses while too many are in flight.
    fn send(
        mut self,
        count: usize,
        sent: &AtomicUsize,
        received: &AtomicUsize,
        is_over: &AtomicBool,
    ) -> std::io::Result<()> {
        const BATCH: usize = 32;
        let mut left = count;
        let mut frames = self.frames.iter().cycle();
        while left > 0 && !is_over.load(Ordering::Relaxed) {
            if sent.load(Ordering::Relaxed) > received.load(Ordering::Relaxed) + IN_FLIGHT {
                std::thread::sleep(Duration::from_micros(500));
                continue;
            }
            let batch = left.min(BATCH);
            let bytes: Vec<u8> = frames.by_ref().take(batch).flatten().copied().collect();
            self.stream.write_all(&bytes)?;
            sent.fetch_add(batch, Ordering::Relaxed);
            left -= batch;
        }
        // The acks are never read. The connection stays open until all events have arrived.
        while !is_over.load(Ordering::Relaxed) {
            std::thread::sleep(Duration::from_millis(5));
        }
        Ok(())
    }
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
