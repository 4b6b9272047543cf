//! Handshake rate of agents: from the TCP connection to the ack.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, ensure};
use futures_util::future::try_join_all;
use muster_wazuh::v4::{Cipher, ClientKeyLine, FromAgent, SecureChannel, SenderCounter, Startup, frame};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::figures::{Aim, Samples, Table};
use crate::site::Site;

/// Concurrent handshakes.
const AT_ONCE: usize = 128;

/// Timeout for an ack.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Connects all agents. The startup messages are encrypted before the measurement, because the clients share the
/// machine with the node.
///
/// # Errors
/// If an agent receives no ack.
pub(crate) async fn measure(site: &Site, identities: &[ClientKeyLine], table: &mut Table) -> anyhow::Result<()> {
    // The numbers are higher than in all earlier messages of these agents. Otherwise the node could take a startup for
    // a replay, or for one of a second machine with the same key.
    let counter = SenderCounter::at_time(SystemTime::now().duration_since(UNIX_EPOCH)?);
    let startup = FromAgent::Startup(Startup::Version("v4.14.7".into())).encode();
    let startups: Vec<Vec<u8>> = identities
        .iter()
        .map(|identity| {
            let keys = SecureChannel::for_key(&identity.id, identity.name.as_str(), &identity.key.to_string());
            keys.seal_frame_as(&identity.id, Cipher::Aes, counter.next(), &startup)
        })
        .collect::<Result<_, _>>()?;
    let channels = site.channels();
    let share = startups.len().div_ceil(AT_ONCE);
    let (cpu, began) = (site.cpu_time_of(0)?, Instant::now());
    let workers = startups.chunks(share).enumerate().map(|(number, startups)| {
        let (channel, startups) = (channels[number % channels.len()].clone(), startups.to_vec());
        tokio::spawn(async move {
            let (mut held, mut times) = (Vec::new(), Samples::default());
            for startup in startups {
                let start = Instant::now();
                held.push(timeout(TIMEOUT, shake_hands(&channel, &startup)).await.context("no ack within 30 s")??);
                times.add(start.elapsed());
            }
            anyhow::Ok((held, times))
        })
    });
    let (mut held, mut times) = (Vec::new(), Samples::default());
    for ended in try_join_all(workers).await? {
        let (some, measured) = ended?;
        held.extend(some);
        times.append(measured);
    }
    let (seconds, cpu) = (began.elapsed().as_secs_f64(), (site.cpu_time_of(0)? - cpu).as_secs_f64());
    let count = held.len();
    table.value(
        "handshakes per second of one node, from TCP accept to ack",
        count,
        count as f64 / seconds,
        Aim::AtLeast(5_000.0),
    );
    table.times(format!("  duration, {AT_ONCE} at a time, including the client"), &times, Aim::None);
    table.value("  CPU of the node per handshake, in us", count, cpu / count as f64 * 1e6, Aim::None);
    Ok(())
}

/// Connects, sends the startup message, and waits for one complete frame.
///
/// # Errors
/// If the connection fails.
pub(crate) async fn shake_hands(channel: &str, startup: &[u8]) -> anyhow::Result<TcpStream> {
    let mut stream = TcpStream::connect(channel).await?;
    stream.set_nodelay(true)?;
    stream.write_all(startup).await?;
    let length = stream.read_u32_le().await? as usize;
    ensure!(length <= frame::MAX_FRAME, "frame too long: {length} bytes");
    let mut envelope = vec![0; length];
    stream.read_exact(&mut envelope).await?;
    Ok(stream)
}
