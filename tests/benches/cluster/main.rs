//! Performance of node processes on this machine, compared with targets, with etcd and with the last release.
//!
//! Run it with `make bench`; `tools/bench` lists the variables. `BENCH_ONLY` selects parts by their names in [`measure`].
//!
//! `make scorecard`, `make sizing` and `make soak` run it with an argument. Then it measures the effect of node failures on
//! clients, the resources that a node needs, or their growth in a long run.

mod enrollment;
mod failover;
mod figures;
mod fleet;
mod handshakes;
mod idle;
mod lists;
mod load;
mod logins;
mod machine;
mod polling;
mod program;
mod scorecard;
mod sessions;
mod single;
mod site;
mod sizes;
mod sizing;
mod soak;
mod targets;
mod wire;

use std::env;
use std::panic::AssertUnwindSafe;

use anyhow::{anyhow, ensure};
use futures_util::FutureExt;
use tokio::runtime::Builder;
use tokio::task::block_in_place;

use figures::{Aim, Table};
use site::Site;
use sizes::{Sizes, is_selected};
use targets::comparison::Operation;
use targets::{comparison, events, join, keepalives, learners, memory, million};

/// Same allocator as in the `muster` program, so that the baselines are comparable.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Number of syncs that are measured at the start.
const SYNCS: usize = 300;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    // Cargo adds `--bench`.
    let mut arguments = env::args().skip(1).filter(|argument| argument != "--bench");
    match arguments.next() {
        Some(first) if first == fleet::PART => fleet::run_part(arguments).await,
        Some(first) if first == scorecard::ARGUMENT => scorecard::measure().await,
        Some(first) if first == sizing::ARGUMENT => sizing::measure(Sizes::from_env()?).await,
        Some(first) if first == soak::ARGUMENT => soak::measure(Sizes::from_env()?).await,
        Some(other) => {
            anyhow::bail!("unknown argument {other:?}: set the sizes with environment variables, see sizes.rs")
        }
        None => measure(Sizes::from_env()?).await,
    }
}

/// Runs the selected parts and prints the table. If one fails, the others still run.
async fn measure(sizes: Sizes) -> anyhow::Result<()> {
    eprintln!("{}\n{sizes:?}", machine::describe());
    let mut run = Run::default();
    let syncs = machine::sync_latency(tempfile::tempdir()?.path(), SYNCS)?;
    run.table.times("append of 512 bytes and fdatasync on the idle machine", &syncs, Aim::None);

    run.target("writes", async |table| on_one_thread(comparison::measure(Operation::Write, sizes, table))).await;
    run.target("reads", async |table| on_one_thread(comparison::measure(Operation::Read, sizes, table))).await;
    run.target("events", async |table| events::measure(sizes, table).await).await;
    run.target("keepalives", async |table| keepalives::measure(sizes, table).await).await;
    run.target("memory", async |table| memory::measure(table).await).await;
    run.target("million", async |table| million::measure(sizes, table).await).await;
    run.target("join", async |table| join::measure(sizes, table).await).await;
    run.target("learners", async |table| learners::measure(sizes, table).await).await;

    // These parts share one cluster, so each starts with the state that the earlier ones left.
    let needs_agents = ["enrollment", "sessions", "polling", "lists"].into_iter().any(is_selected);
    if needs_agents || is_selected("logins") || is_selected("failover") {
        let mut site = Site::start().await?;
        let agents = if needs_agents { enrollment::measure(&site, sizes, &mut run.table).await? } else { Vec::new() };
        run.part("sessions", async |table| sessions::measure(&site, sizes, &agents, table).await).await;
        run.part("polling", async |table| polling::measure(&site, sizes, &agents, table).await).await;
        run.part("lists", async |table| lists::measure(&site, sizes, table).await).await;
        run.part("logins", async |table| logins::measure(&site, sizes, table).await).await;
        run.part("failover", async |table| failover::measure(&mut site, sizes, table).await).await;
    }
    if single::PARTS.into_iter().any(is_selected) {
        run.always("single node", async |table| single::measure(sizes, table).await).await;
    }
    println!("\nOn {}\n\n{}", machine::describe(), run.table);
    ensure!(run.failures.is_empty(), "some measurements failed:\n{}", run.failures.join("\n"));
    Ok(())
}

/// Results of the parts that have run.
#[derive(Default)]
struct Run {
    table: Table,
    failures: Vec<String>,
}

impl Run {
    /// Runs a part if its name or `targets` is selected. Such a part starts its own clusters.
    async fn target(&mut self, name: &str, part: impl AsyncFnOnce(&mut Table) -> anyhow::Result<()>) {
        if is_selected("targets") || is_selected(name) {
            self.always(name, part).await;
        }
    }

    /// Runs a part if its name is selected.
    async fn part(&mut self, name: &str, part: impl AsyncFnOnce(&mut Table) -> anyhow::Result<()>) {
        if is_selected(name) {
            self.always(name, part).await;
        }
    }

    async fn always(&mut self, name: &str, part: impl AsyncFnOnce(&mut Table) -> anyhow::Result<()>) {
        eprintln!("{name}");
        // A wait of the cluster panics after its deadline.
        let ended = AssertUnwindSafe(part(&mut self.table)).catch_unwind().await;
        if let Err(error) = ended.unwrap_or_else(|_| Err(anyhow!("it panicked"))) {
            eprintln!("  {name}: {error:#}");
            self.failures.push(format!("{name}: {error:#}"));
        }
    }
}

/// Runs a part on a runtime with one thread. Its clients then spend no CPU time on waking other threads.
fn on_one_thread(part: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    block_in_place(|| Builder::new_current_thread().enable_all().build()?.block_on(part))
}
