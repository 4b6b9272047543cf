//! Performance of a cluster of three processes on this machine, and of one node, compared with targets.
//!
//! Run it with `make bench`. `BENCH=quick make bench` only checks that the benchmark works. All measurements use the
//! same cluster, so each starts with the state that the earlier ones left.
//!
//! `make scorecard` and `make sizing` run it with an argument. Then it measures the effect of node failures on clients, or
//! the resources that a node needs.

mod bare;
mod comparison;
mod enrollment;
mod etcd;
mod events;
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
mod registrations;
mod scorecard;
mod sessions;
mod single;
mod site;
mod sizes;
mod sizing;
mod wire;
mod writes;

use std::env;

use anyhow::ensure;

use figures::{Aim, Table};
use site::Site;
use sizes::{Sizes, is_selected};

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
        Some(other) => {
            anyhow::bail!("unknown argument {other:?}: set the sizes with environment variables, see sizes.rs")
        }
        None => measure(Sizes::from_env()?).await,
    }
}

/// Runs all measurements and prints the table. If one fails, the others still run.
async fn measure(sizes: Sizes) -> anyhow::Result<()> {
    let mut table = Table::default();
    let mut failures = Vec::new();
    let mut note = |part: &str, result: anyhow::Result<()>| {
        if let Err(error) = result {
            eprintln!("  {part}: {error:#}");
            failures.push(format!("{part}: {error:#}"));
        }
    };
    eprintln!("{}\n{sizes:?}", machine::describe());
    let mut site = Site::start().await?;
    let syncs = machine::sync_latency(site.directory(), SYNCS)?;
    table.times("append of 512 bytes and fdatasync on the idle machine", &syncs, Aim::None);
    if is_selected("writes") {
        note("writes", writes::measure(&site, sizes, &mut table).await);
    }
    if is_selected("comparison") {
        note("comparison", comparison::measure(&site, sizes, &mut table).await);
    }
    // Always runs, because the other measurements need the agents.
    let identities = enrollment::measure(&site, sizes, &mut table).await?;
    if is_selected("sessions") {
        note("sessions", sessions::measure(&site, sizes, &identities, &mut table).await);
    }
    if is_selected("polling") {
        note("polling", polling::measure(&site, sizes, &identities, &mut table).await);
    }
    if is_selected("lists") {
        note("lists", lists::measure(&site, sizes, &mut table).await);
    }
    if is_selected("registrations") {
        note("registrations", registrations::measure(&site, sizes, &mut table).await);
    }
    if is_selected("logins") {
        note("logins", logins::measure(&site, sizes, &mut table).await);
    }
    if is_selected("failover") {
        note("failover", failover::measure(&mut site, sizes, &mut table).await);
    }
    drop(site);
    if single::PARTS.iter().any(|part| is_selected(part)) {
        note("single node", single::measure(sizes, &mut table).await);
    }
    println!("\nOn {}\n\n{table}", machine::describe());
    ensure!(failures.is_empty(), "some measurements failed:\n{}", failures.join("\n"));
    Ok(())
}
