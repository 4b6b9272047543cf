//! Performance of node processes on this machine, compared with targets, with Wazuh, with etcd and with the last release.
//!
//! Run it with `make bench`; `tools/bench` lists the variables. `BENCH_ONLY` selects parts by their names in [`PARTS`].
//!
//! `make scorecard`, `make sizing` and `make soak` run it with an argument. Then it measures the effect of node failures on
//! clients, the resources that a node needs, or their growth in a long run.

mod enrollment;
mod figures;
mod fleet;
mod machine;
mod program;
mod scorecard;
mod site;
mod sizes;
mod sizing;
mod soak;
mod targets;
mod wire;

use std::env;
use std::panic::AssertUnwindSafe;
use std::time::Instant;

use anyhow::{anyhow, ensure};
use futures_util::FutureExt;
use tokio::runtime::Builder;
use tokio::task::block_in_place;

use figures::Table;
use sizes::{Sizes, is_selected};
use targets::comparison::Operation;
use targets::{comparison, events, join, memory, million, restart};

/// Same allocator as in the `muster` program, so that the baselines are comparable.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Names for `BENCH_ONLY`. `targets` selects all parts of this program, and `tools/bench` runs the last two.
const PARTS: [&str; 11] =
    ["targets", "restart", "silent", "writes", "reads", "events", "memory", "million", "join", "entries", "tests"];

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
        Some(first) if first == soak::ARGUMENT => soak::measure().await,
        Some(other) => {
            anyhow::bail!("unknown argument {other:?}: set the sizes with environment variables, see sizes.rs")
        }
        None => measure(Sizes::from_env()?).await,
    }
}

/// Runs the selected parts and prints the table. If one fails, the others still run.
async fn measure(sizes: Sizes) -> anyhow::Result<()> {
    let only = env::var("BENCH_ONLY").unwrap_or_default();
    if let Some(unknown) = only.split(',').find(|name| !name.is_empty() && !PARTS.contains(name)) {
        anyhow::bail!("BENCH_ONLY has the unknown part {unknown:?}: expected some of {}", PARTS.join(", "));
    }
    eprintln!("{}\n{sizes:?}", machine::describe());
    let (mut run, began) = (Run::default(), Instant::now());
    let syncs = machine::sync_latency(tempfile::tempdir()?.path(), SYNCS)?;
    run.table.times("append of 512 bytes and fdatasync on the idle machine", &syncs);

    run.part("restart", async |table| restart::measure(sizes, table).await).await;
    run.part("silent", async |table| restart::silent_host::measure(sizes, table).await).await;
    run.part("writes", async |table| on_one_thread(comparison::measure(Operation::Write, sizes, table))).await;
    run.part("reads", async |table| on_one_thread(comparison::measure(Operation::Read, sizes, table))).await;
    run.part("events", async |table| events::measure(sizes, table).await).await;
    run.part("memory", async |table| memory::measure(table).await).await;
    run.part("million", async |table| million::measure(sizes, table).await).await;
    run.part("join", async |table| join::measure(sizes, table).await).await;
    let minutes = began.elapsed().as_secs_f64() / 60.0;
    println!("\nMeasured in {minutes:.1} minutes on {}\n\n{}", machine::describe(), run.table);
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
    /// Runs a part if its name or `targets` is selected.
    async fn part(&mut self, name: &str, part: impl AsyncFnOnce(&mut Table) -> anyhow::Result<()>) {
        if !is_selected("targets") && !is_selected(name) {
            return;
        }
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
