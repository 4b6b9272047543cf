//! Sizes of a benchmark run.

use std::env;
use std::time::Duration;

use anyhow::{Context, bail};

/// Sizes of a benchmark run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes {
    /// Agents in the state.
    pub(crate) agents: usize,
    /// Agents that connect at once.
    pub(crate) crowd: usize,
    /// Sessions that one command restarts.
    pub(crate) sessions: usize,
    /// Number of these commands.
    pub(crate) restarts: usize,
    /// Sequential requests of one kind.
    pub(crate) requests: usize,
    /// Duration of each load of requests or events.
    pub(crate) load: Duration,
    /// Number of times that the leader is killed.
    pub(crate) kills: usize,
    /// Agents that only send keepalives.
    pub(crate) idle: usize,
    /// Idle agents of Wazuh 5.x.
    pub(crate) polling: usize,
    /// Time to observe the idle agents.
    pub(crate) idle_time: Duration,
    /// Agents in the largest state.
    pub(crate) million: usize,
    /// Nodes that do not vote, beside three voters.
    pub(crate) learners: usize,
    /// Writes that are measured while nodes join.
    pub(crate) join_writes: usize,
}

impl Sizes {
    /// Sizes that the targets apply to.
    const FULL: Self = Self {
        agents: 100_000,
        crowd: 10_000,
        sessions: 50_000,
        restarts: 5,
        requests: 500,
        load: Duration::from_secs(6),
        kills: 30,
        idle: 20_000,
        polling: 10_000,
        idle_time: Duration::from_secs(60),
        million: 1_000_000,
        learners: 22,
        join_writes: 1_000,
    };

    /// Small sizes, to check that the benchmark works.
    const QUICK: Self = Self {
        agents: 1_000,
        crowd: 200,
        sessions: 600,
        restarts: 2,
        requests: 50,
        load: Duration::from_secs(1),
        kills: 2,
        idle: 300,
        polling: 200,
        idle_time: Duration::from_secs(5),
        million: 10_000,
        learners: 2,
        join_writes: 20,
    };

    /// Reads the sizes from the environment. `BENCH` is `full` or `quick`. These variables override single sizes:
    /// `BENCH_AGENTS`, `BENCH_CROWD`, `BENCH_SESSIONS`, `BENCH_RESTARTS`, `BENCH_REQUESTS`, `BENCH_LOAD` (seconds),
    /// `BENCH_KILLS`, `BENCH_IDLE`, `BENCH_POLLING`, `BENCH_IDLE_TIME` (seconds), `BENCH_MILLION`, `BENCH_LEARNERS`
    /// and `BENCH_JOIN_WRITES`.
    ///
    /// # Errors
    /// If a variable is invalid, or there are more sessions than agents.
    pub(crate) fn from_env() -> anyhow::Result<Self> {
        let base = match env::var("BENCH").as_deref() {
            Err(_) | Ok("" | "full") => Self::FULL,
            Ok("quick") => Self::QUICK,
            Ok(other) => bail!("invalid BENCH={other}: expected full or quick"),
        };
        let sizes = Self {
            agents: number("BENCH_AGENTS", base.agents)?,
            crowd: number("BENCH_CROWD", base.crowd)?,
            sessions: number("BENCH_SESSIONS", base.sessions)?,
            restarts: number("BENCH_RESTARTS", base.restarts)?,
            requests: number("BENCH_REQUESTS", base.requests)?,
            load: Duration::from_secs(number("BENCH_LOAD", base.load.as_secs() as usize)? as u64),
            kills: number("BENCH_KILLS", base.kills)?,
            idle: number("BENCH_IDLE", base.idle)?,
            polling: number("BENCH_POLLING", base.polling)?,
            idle_time: Duration::from_secs(number("BENCH_IDLE_TIME", base.idle_time.as_secs() as usize)? as u64),
            million: number("BENCH_MILLION", base.million)?,
            learners: number("BENCH_LEARNERS", base.learners)?,
            join_writes: number("BENCH_JOIN_WRITES", base.join_writes)?,
        };
        if sizes.crowd > sizes.sessions || sizes.sessions > sizes.agents {
            bail!(
                "invalid sizes: BENCH_CROWD={} must not exceed BENCH_SESSIONS={}, and that must not exceed \
                BENCH_AGENTS={}",
                sizes.crowd,
                sizes.sessions,
                sizes.agents
            );
        }
        Ok(sizes)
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
