//! Effect of node failures on clients and agents: the figures of `docs/reference/scorecard.md`.
//!
//! Each part uses its own clusters. Its results are saved when it ends, so a run may be interrupted, and a later run
//! adds to it. `BENCH_ONLY` selects parts by name.

mod bad_entries;
mod card;
mod clocks;
mod cuts;
mod disks;
mod failures;
mod guarantees;
mod lost_host;
mod mixed;
mod outcomes;
mod plan;
mod planned;

use std::any::Any;
use std::iter::StepBy;
use std::ops::Range;
use std::panic::AssertUnwindSafe;

use anyhow::ensure;
use futures_util::future::join_all;
use futures_util::{FutureExt, StreamExt, stream};
use muster_tests::{Cluster, Settings};
use serde_json::json;

use crate::program::PROGRAM;
use crate::sizes::is_selected;
use card::Card;

/// Argument that selects this benchmark.
pub(crate) const ARGUMENT: &str = "scorecard";

/// Runs the selected parts. If one fails, the others still run.
///
/// # Errors
/// If the document cannot be written, or a part failed.
pub(crate) async fn measure() -> anyhow::Result<()> {
    let mut card = Card::open()?;
    run(&mut card, "killed", failures::killed).await?;
    run(&mut card, "paused", failures::paused).await?;
    run(&mut card, "off", cuts::off).await?;
    run(&mut card, "held", cuts::held).await?;
    run(&mut card, "mtu", cuts::small_mtu).await?;
    run(&mut card, "minority", cuts::minority).await?;
    run(&mut card, "host", lost_host::measure).await?;
    run(&mut card, "follower", failures::follower).await?;
    run(&mut card, "transfer", planned::transfer).await?;
    run(&mut card, "rolling", planned::rolling_restart).await?;
    run(&mut card, "mixed", mixed::measure).await?;
    run(&mut card, "restarts", guarantees::restarts).await?;
    run(&mut card, "outcomes", outcomes::measure).await?;
    run(&mut card, "tokens", guarantees::tokens).await?;
    run(&mut card, "clock", clocks::wrong).await?;
    run(&mut card, "all", failures::all_killed).await?;
    run(&mut card, "disks", disks::bad).await?;
    run(&mut card, "damage", disks::damaged).await?;
    run(&mut card, "restored", disks::restored).await?;
    run(&mut card, "entry", bad_entries::measure).await?;
    run(&mut card, "join", planned::join).await?;
    card.save()?;
    ensure!(card.failures().is_empty(), "some parts failed: {:#?}", card.failures());
    Ok(())
}

async fn run(card: &mut Card, name: &str, part: impl AsyncFnOnce(&mut Card)) -> anyhow::Result<()> {
    if !is_selected(name) {
        return Ok(());
    }
    card.begin(name);
    // Every wait has a deadline and panics after it.
    let ended = AssertUnwindSafe(part(card)).catch_unwind().await;
    card.end(ended.err().map(|panic| panic_message(&*panic)));
    card.save()
}

/// Returns the message of a panic.
fn panic_message(panic: &(dyn Any + Send)) -> String {
    let printed = panic.downcast_ref::<String>().cloned();
    printed.or_else(|| panic.downcast_ref::<&str>().map(|printed| (*printed).to_owned())).unwrap_or_default()
}

/// Settings for short waits at a node without quorum, and for a single login.
pub(crate) fn settings() -> Settings {
    Settings::new()
        .with_production_timings()
        .with("api.request_timeout", "4500ms") // a shorter timeout would also shorten the leader lease
        .with("api.token_lifetime", "12h")
        .with("enrollment.enrollments_per_address", 0)
        .with("log.filter", "warn")
}

async fn start() -> Cluster {
    Cluster::start(PROGRAM, settings()).await
}

/// Clusters that run the same part concurrently, if the part mostly waits. One cluster would leave the machine idle.
/// Steps that alternate by two or three occur on each of them.
const MANY: usize = 7;

/// The same number for parts in which the leader changes within milliseconds.
const FEW: usize = 2;

/// Numbers of the samples that one cluster takes.
type Share = StepBy<Range<usize>>;

/// Divides the samples among clusters, and returns the result of each cluster.
async fn at_once<T>(clusters: usize, samples: usize, take: impl AsyncFn(Share) -> T) -> Vec<T> {
    // Without optimization, several clusters overload the machine, and the figures would measure that.
    let clusters = if cfg!(debug_assertions) { 1 } else { clusters };
    let shares = (0..clusters.min(samples)).map(|first| (first..samples).step_by(clusters));
    join_all(shares.map(|share| take(share))).await
}

/// Concurrent requests.
const CONNECTIONS: usize = 64;

/// Registers agents with these numbers, each with a log entry of its own. They never connect.
pub(crate) async fn register(cluster: &Cluster, numbers: Range<usize>) {
    let register = async |number: usize| {
        let agent = json!({ "name": format!("workstation-{number:06}") });
        cluster.any().post("/agents", agent).await.expect("a node responds").success();
    };
    stream::iter(numbers).for_each_concurrent(CONNECTIONS, register).await;
}
