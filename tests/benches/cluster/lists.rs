//! Lists of agents: sequential and concurrent requests.

use std::time::{Duration, Instant};

use futures_util::future::try_join_all;

use crate::figures::{Aim, Samples, Table};
use crate::site::Site;
use crate::sizes::Sizes;
use crate::wire::Request;
use crate::{load, machine};

/// A short list. Its cost is mostly the fixed cost of a read.
const SHORT: &str = "/agents?limit=10";

/// A list of all agents.
const ALL: &str = "/agents?limit=100000";

/// Sequential requests for all agents.
const WHOLE: usize = 20;

/// Concurrent requests for all agents.
const WHOLE_AT_ONCE: usize = 4;

/// Memory limit for one of these requests, in MiB.
const WHOLE_MIB: f64 = 4.0;

/// Requests before the measurement.
const WARM_UP: usize = 10;

/// Measures lists of the agents in the state.
///
/// # Errors
/// If a request fails.
pub(crate) async fn measure(site: &Site, sizes: Sizes, table: &mut Table) -> anyhow::Result<()> {
    let leader = site.leader().await;
    let follower = (leader + 1) % site.nodes();
    let plain = "/agents?limit=500";
    let ms = Duration::from_millis;
    for (role, node) in [("leader", leader), ("follower", follower)] {
        let times = one_by_one(site, node, plain, sizes.requests).await?;
        table.times(format!("GET {plain}, {} agents, {role}", sizes.agents), &times, Aim::Median(ms(5)));
    }
    for sort in ["name", "-lastKeepAlive", "os.version"] {
        let path = format!("{plain}&sort={sort}");
        let times = one_by_one(site, leader, &path, sizes.requests).await?;
        table.times(format!("GET {path}"), &times, Aim::P99(ms(20)));
    }
    for (query, sort) in
        [("id!=000;name~7", "-lastKeepAlive"), ("(status=active,id%3C5000);group=default", "version,name")]
    {
        let path = format!("{plain}&q={query}&sort={sort}&select=name,version");
        let times = one_by_one(site, leader, &path, sizes.requests).await?;
        table.times(format!("GET {path}"), &times, Aim::P99(ms(25)));
    }
    // The console sends such a request with each key of a search. The second text is in no field.
    for search in ["1", "no-such-agent"] {
        let path = format!("/agents?limit=100&q=id!=000&search={search}&select=id,name,status,version");
        let times = one_by_one(site, leader, &path, sizes.requests).await?;
        table.times(format!("GET {path}"), &times, Aim::P99(ms(40)));
    }
    for path in ["/agents/summary", "/agents/summary/status", "/agents/summary/os", "/overview/agents"] {
        let times = one_by_one(site, leader, path, sizes.requests).await?;
        table.times(format!("GET {path}"), &times, Aim::P99(ms(2)));
    }
    let times = one_by_one(site, leader, ALL, WHOLE).await?;
    table.times(format!("GET {ALL}"), &times, Aim::P99(ms(1_000)));
    whole_at_once(site, leader, table).await?;
    for (role, node) in [("leader", leader), ("follower", follower)] {
        for (how, request, aim) in [
            ("linearizable", Request::Get(SHORT), Aim::AtLeast(5000.0)),
            ("stale", Request::GetStale(SHORT), Aim::None),
        ] {
            let what = format!("GET {SHORT}, {role}, {how}");
            let times = time_requests(site, node, &request, sizes.requests).await?;
            table.times(format!("{what}, one connection"), &times, Aim::None);
            load::measure(site, node, sizes.load, request, (what, aim), table).await?;
        }
    }
    Ok(())
}

/// Measures concurrent requests for all agents, and the additional memory of the node during them.
async fn whole_at_once(site: &Site, node: usize, table: &mut Table) -> anyhow::Result<()> {
    let mut wires = Vec::new();
    for _ in 0..WHOLE_AT_ONCE {
        wires.push(site.connect(node).await?);
    }
    let process = site.process(node);
    machine::forget_peak(process)?;
    let before = machine::resident_bytes(process)?;
    let start = Instant::now();
    let responses = wires.iter_mut().map(async |wire| wire.get(ALL).await?.success());
    try_join_all(responses).await?;
    let seconds = start.elapsed().as_secs_f64();
    let more = machine::peak_bytes(process)?.saturating_sub(before) as f64 / f64::from(1 << 20);
    let what = format!("GET {ALL}, {WHOLE_AT_ONCE} concurrent");
    table.value(format!("{what}: total time in s"), WHOLE_AT_ONCE, seconds, Aim::None);
    let each = more / WHOLE_AT_ONCE as f64;
    table.value("  memory of the node per request, in MiB", WHOLE_AT_ONCE, each, Aim::AtMost(WHOLE_MIB));
    Ok(())
}

async fn one_by_one(site: &Site, node: usize, path: &str, count: usize) -> anyhow::Result<Samples> {
    time_requests(site, node, &Request::Get(path), count).await
}

async fn time_requests(site: &Site, node: usize, request: &Request<'_>, count: usize) -> anyhow::Result<Samples> {
    let mut wire = site.connect(node).await?;
    let mut samples = Samples::default();
    for number in 0..WARM_UP + count {
        let start = Instant::now();
        wire.send(request).await?.success()?;
        if number >= WARM_UP {
            samples.add(start.elapsed());
        }
    }
    Ok(samples)
}
