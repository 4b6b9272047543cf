//! Request rate with many clients. Each client sends its next request after the response.

use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use crate::figures::{Aim, Samples, Table};
use crate::site::Site;
use crate::wire::Request;

/// Concurrent connections.
pub(crate) const CONNECTIONS: usize = 64;

/// Runs all clients against one node for `time`. Reports the request rate, which has a target, and the cost of a
/// request.
///
/// # Errors
/// If a request fails.
pub(crate) async fn measure(
    site: &Site,
    node: usize,
    time: Duration,
    request: Request<'static>,
    (what, aim): (String, Aim),
    table: &mut Table,
) -> anyhow::Result<()> {
    let mut wires = Vec::new();
    for _ in 0..CONNECTIONS {
        wires.push(site.connect(node).await?);
    }
    let (own_cpu, all_cpu) = (site.cpu_time_of(node)?, site.cpu_time()?);
    let began = Instant::now();
    let mut clients = JoinSet::new();
    for mut wire in wires {
        let request = request.clone();
        clients.spawn(async move {
            let mut samples = Samples::default();
            while began.elapsed() < time {
                let start = Instant::now();
                wire.send(&request).await?.success()?;
                samples.add(start.elapsed());
            }
            anyhow::Ok(samples)
        });
    }
    let mut samples = Samples::default();
    while let Some(client) = clients.join_next().await {
        samples.append(client??);
    }
    let (seconds, count) = (began.elapsed().as_secs_f64(), samples.len());
    let each = |cpu: Duration| cpu.as_secs_f64() / count as f64 * 1e6;
    let (own_cpu, all_cpu) = (each(site.cpu_time_of(node)? - own_cpu), each(site.cpu_time()? - all_cpu));
    let what = format!("{what}, {CONNECTIONS} connections, requests per second");
    table.value(what, count, count as f64 / seconds, aim);
    table.times("  duration of a request", &samples, Aim::None);
    table.value("  CPU of that node per request, in us", count, own_cpu, Aim::None);
    table.value("  CPU of all nodes per request, in us", count, all_cpu, Aim::None);
    Ok(())
}
