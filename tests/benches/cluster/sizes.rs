//! Sizes of a benchmark run.

use std::env;
use std::time::Duration;

use anyhow::{Context, bail};

/// Sizes of a benchmark run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes {
    /// Connected agents that one command restarts.
    pub(crate) sessions: usize,
    /// Duration of each load of requests.
    pub(crate) load: Duration,
    /// Time to observe a cluster that has no other work.
    pub(crate) idle_time: Duration,
    /// Agents in the largest state.
    pub(crate) million: usize,
    /// Agents in the state while nodes join.
    pub(crate) agents: usize,
    /// Writes that are measured while nodes join.
    pub(crate) join_writes: usize,
}

impl Sizes {
    /// Sizes that the targets apply to.
    const FULL: Self = Self {
        sessions: 50_000,
        load: Duration::from_secs(6),
        idle_time: Duration::from_secs(60),
        million: 1_000_000,
        agents: 100_000,
        join_writes: 800,
    };

    /// Small sizes, to check that the benchmark works.
    const QUICK: Self = Self {
        sessions: 600,
        load: Duration::from_secs(1),
        idle_time: Duration::from_secs(5),
        million: 10_000,
        agents: 1_000,
        join_writes: 20,
    };

    /// Reads the sizes from the environment. `BENCH` is `full` or `quick`. These variables override single sizes:
    /// `BENCH_SESSIONS`, `BENCH_LOAD` (seconds), `BENCH_IDLE_TIME` (seconds), `BENCH_MILLION`, `BENCH_AGENTS` and
    /// `BENCH_JOIN_WRITES`.
    ///
    /// # Errors
    /// If a variable is invalid.
    pub(crate) fn from_env() -> anyhow::Result<Self> {
        let base = match env::var("BENCH").as_deref() {
            Err(_) | Ok("" | "full") => Self::FULL,
            Ok("quick") => Self::QUICK,
            Ok(other) => bail!("invalid BENCH={other}: expected full or quick"),
        };
        Ok(Self {
            sessions: number("BENCH_SESSIONS", base.sessions)?,
            load: Duration::from_secs(number("BENCH_LOAD", base.load.as_secs() as usize)? as u64),
            idle_time: Duration::from_secs(number("BENCH_IDLE_TIME", base.idle_time.as_secs() as usize)? as u64),
            million: number("BENCH_MILLION", base.million)?,
            agents: number("BENCH_AGENTS", base.agents)?,
            join_writes: number("BENCH_JOIN_WRITES", base.join_writes)?,
        })
    }
}

/// Returns whether a part is selected. `BENCH_ONLY` lists the selected parts, separated by commas. Default: all parts.
pub(crate) fn is_selected(part: &str) -> bool {
    is_listed("BENCH_ONLY", part)
}

/// Returns whether this number of connections is selected for writes and reads. `BENCH_CONNECTIONS` lists the selected
/// numbers, separated by commas. Default: all numbers.
pub(crate) fn has_connections(connections: usize) -> bool {
    is_listed("BENCH_CONNECTIONS", &connections.to_string())
}

fn is_listed(name: &str, item: &str) -> bool {
    env::var(name).map_or(true, |list| list.is_empty() || list.split(',').any(|listed| listed == item))
}

fn number(name: &str, default: usize) -> anyhow::Result<usize> {
    match env::var(name) {
        Ok(text) => text.parse().with_context(|| format!("invalid {name}={text}: expected a number")),
        Err(_) => Ok(default),
    }
}
