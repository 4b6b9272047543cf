//! Concurrent connections of many agents, and restarts of all connected agents.

use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, ensure};
use muster_wazuh::v4::ClientKeyLine;
use tokio::time::{sleep, timeout};

use crate::figures::{Aim, Samples, Table};
use crate::fleet::{Order, Parts};
use crate::machine;
use crate::site::Site;
use crate::sizes::Sizes;
use crate::wire::Wire;

/// Timeout for operations without a target.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Keepalive interval. A new agent is pending until its first keepalive, which comes between the measurements.
const NOTIFY: Duration = Duration::from_secs(60);

/// Measures both, and the memory of the nodes. All connections are closed afterwards. The agents still count as active
/// for a while, because they sent no shutdown message.
///
/// # Errors
/// If an operation exceeds its timeout.
pub(crate) async fn measure(
    site: &Site,
    sizes: Sizes,
    identities: &[ClientKeyLine],
    table: &mut Table,
) -> anyhow::Result<()> {
    let identities = &identities[..sizes.sessions];
    let mut parts = Parts::start(site.directory(), &site.channels(), identities, NOTIFY)?;
    connect(site, sizes, &mut parts, table).await?;
    parts.order(Order::Keepalives, sizes.sessions, 1).await?;
    until_active(&mut site.connect(0).await?, sizes.sessions).await?;
    restart(site, sizes, &mut parts, table).await?;
    for node in 0..site.nodes() {
        let bytes = machine::resident_bytes(site.process(node))? as f64 / f64::from(1 << 20);
        table.value(
            format!("memory of node {}, {} agents, {} sessions, in MiB", node + 1, sizes.agents, sizes.sessions),
            1,
            bytes,
            Aim::None,
        );
    }
    Ok(())
}

/// Connects groups of agents until the wanted number of sessions is reached. All agents of a group connect at once.
async fn connect(site: &Site, sizes: Sizes, parts: &mut Parts, table: &mut Table) -> anyhow::Result<()> {
    let mut wire = site.connect(0).await?;
    let (mut times, mut entries) = (Samples::default(), Vec::new());
    let mut connected = 0;
    while connected < sizes.sessions {
        let crowd = sizes.crowd.min(sizes.sessions - connected);
        connected += crowd;
        let before = index(&mut wire).await?;
        let start = Instant::now();
        let launched = parts.order(Order::Launch, connected, 1);
        let active = async {
            until_counted(&mut wire, &["active", "pending"], connected).await?;
            anyhow::Ok(start.elapsed())
        };
        let (_, time) = tokio::try_join!(launched, active)?;
        if crowd == sizes.crowd {
            times.add(time);
            entries.push(index(&mut wire).await? - before);
        }
    }
    let what = format!("{} agents connect at once: time until all have a session", sizes.crowd);
    table.times(what, &times, Aim::P99(Duration::from_secs(5)));
    let most = entries.iter().max().copied().unwrap_or_default();
    table.value("  new log entries of all kinds during this time, at most", entries.len(), most as f64, Aim::None);
    Ok(())
}

/// Restarts all agents several times, each time through another node.
async fn restart(site: &Site, sizes: Sizes, parts: &mut Parts, table: &mut Table) -> anyhow::Result<()> {
    let (mut responses, mut ordered, mut proven) = (Samples::default(), Samples::default(), Samples::default());
    for round in 1..=sizes.restarts {
        let mut wire = site.connect(round % site.nodes()).await?;
        let start = Instant::now();
        let requests = async {
            let response = wire.put("/agents/restart").await?.success()?;
            anyhow::Ok((start.elapsed(), SystemTime::now(), response))
        };
        let ((took, answered, response), received) =
            tokio::try_join!(requests, parts.order(Order::Restarts, sizes.sessions, round))?;
        let restarted = response.json()?["data"]["total_affected_items"].as_u64();
        ensure!(restarted == Some(sizes.sessions as u64), "{restarted:?} of {} agents restarted", sizes.sessions);
        responses.add(took);
        // The last agent may receive its command before the client has read the long response.
        ordered.add(received.duration_since(answered).unwrap_or_default());
        parts.order(Order::Restarted, sizes.sessions, round).await?;
        let command = response.command.context("the response contains no command id")?;
        let mut wire = site.connect(round % site.nodes()).await?; // nodes close connections that are idle for long
        timeout(TIMEOUT, until_finished(&mut wire, command, sizes.sessions))
            .await
            .context("restarts not confirmed within 180 s")??;
        proven.add(start.elapsed() - took);
        until_active(&mut wire, sizes.sessions).await?;
    }
    let what = format!("restart of {} sessions: time until the response", sizes.sessions);
    table.times(what, &responses, Aim::Median(Duration::from_millis(300)));
    table.times("  from the response until the last agent has its command", &ordered, Aim::P99(Duration::from_secs(3)));
    table.times("  from the response until all are confirmed (agents wait 15 s)", &proven, Aim::None);
    Ok(())
}

async fn until_finished(wire: &mut Wire, command: u64, deliveries: usize) -> anyhow::Result<()> {
    loop {
        let shown = wire.get(&format!("/v1/commands/{command}?limit=1")).await?.success()?.json()?;
        let head = &shown["command"];
        if head["finished"] == true {
            ensure!(head["stages"]["confirmed"] == deliveries, "not all confirmed: {}", head["stages"]);
            return Ok(());
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// Waits until this number of agents is active.
///
/// # Errors
/// If it is not reached within 180 s.
pub(crate) async fn until_active(wire: &mut Wire, count: usize) -> anyhow::Result<()> {
    until_counted(wire, &["active"], count).await
}

/// Waits until this number of agents has one of the statuses.
async fn until_counted(wire: &mut Wire, statuses: &[&str], count: usize) -> anyhow::Result<()> {
    let mut found = 0;
    let reached = async {
        loop {
            let status = wire.get("/agents/summary/status").await?.success()?.json()?;
            let counts = statuses.iter().map(|name| status["data"]["connection"][name].as_u64());
            found = counts.sum::<Option<u64>>().context("the response lacks a number of agents")?;
            if found == count as u64 {
                return anyhow::Ok(());
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    let ended = timeout(TIMEOUT, reached).await;
    ended.with_context(|| format!("{found} agents are {statuses:?}, expected {count}"))?
}

/// Returns the current log index.
async fn index(wire: &mut Wire) -> anyhow::Result<u64> {
    wire.get("/agents/summary/status").await?.success()?.index.context("the response contains no log index")
}
