//! All figures of the scorecard, in their order in the document.

use std::fmt;

/// A figure of the scorecard.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Figure {
    /// Description. It is unique and identifies the figure in the document.
    pub(crate) what: &'static str,
    /// Number of samples in a full run.
    pub(crate) full: usize,
    /// Target.
    pub(crate) aim: Aim,
}

/// Target of a figure.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Aim {
    /// Upper limits for the median and the 99th percentile, in milliseconds.
    Below { p50: Option<u64>, p99: u64 },
    /// Highest allowed count.
    AtMost(usize),
}

impl fmt::Display for Aim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Below { p50, p99 } => {
                p50.iter().try_for_each(|most| write!(f, "p50 < {most} ms, "))?;
                write!(f, "p99 < {p99} ms")
            }
            Self::AtMost(0) => f.write_str("0"),
            Self::AtMost(most) => write!(f, "at most {most}"),
        }
    }
}

const fn times(what: &'static str, full: usize, p99: u64) -> Figure {
    Figure { what, full, aim: Aim::Below { p50: None, p99 } }
}

const fn count(what: &'static str, full: usize, most: usize) -> Figure {
    Figure { what, full, aim: Aim::AtMost(most) }
}

pub(crate) const KILLED: Figure = Figure {
    aim: Aim::Below { p50: Some(600), p99: 1_500 },
    ..times("leader killed (SIGKILL): time until the next acknowledged write", 200, 0)
};
pub(crate) const KILLED_READ: Figure =
    times("leader killed: time from that write until the next linearizable read", 200, 50);
pub(crate) const PAUSED: Figure =
    times("leader paused for 10 s: longest time without an acknowledged write", 100, 3_000);
pub(crate) const PAUSED_STALE: Figure = count("leader paused: stale responses (1 if there were any)", 100, 0);
pub(crate) const OFF: Figure =
    times("leader partitioned for 5 s: longest time without an acknowledged write", 100, 3_000);
pub(crate) const HEALED: Figure =
    times("leader partitioned, links restored: longest time without an acknowledged write", 100, 300);
pub(crate) const HELD: Figure = times(
    "leader cannot receive, cannot send, or has lost one follower, for 60 s: longest time without an \
        acknowledged write",
    150,
    3_000,
);
pub(crate) const HELD_TERMS: Figure =
    count("leader cannot receive, cannot send, or has lost one follower: most new terms in one partition", 150, 2);
pub(crate) const SMALL_MTU: Figure =
    times("leader loses large packets (MTU): longest time without an acknowledged write", 100, 10_000);
pub(crate) const MINORITY: Figure =
    times("five voters, leader reaches one follower, clients read: time until a write is acknowledged", 50, 7_000);
pub(crate) const LOST_HOST: Figure = times(
    "host with the floating address goes silent: time until its busy TCP agents are active on another node",
    100,
    5_000,
);
pub(crate) const FOLLOWER: Figure =
    times("follower killed and restarted: longest time without an acknowledged write", 200, 100);
pub(crate) const FOLLOWER_TERMS: Figure = count("follower killed and restarted: elections", 200, 0);
pub(crate) const TRANSFER: Figure = times("leadership transfer: longest time without an acknowledged write", 50, 300);
pub(crate) const TRANSFER_FAILED: Figure = count("leadership transfer: writes that failed twice", 50, 0);
pub(crate) const ROLLING: Figure = times("rolling restart: longest time without an acknowledged write", 150, 300);
pub(crate) const ROLLING_FAILED: Figure = count("rolling restart: writes that failed twice", 150, 0);
pub(crate) const LOST: Figure =
    count("random faults: acknowledged changes that were lost, duplicated, stale or out of order", 1_000, 0);
pub(crate) const RANDOM: Figure =
    times("random faults, except cuts of all links: longest time without an acknowledged write", 900, 7_000);
pub(crate) const CONTRADICTIONS: Figure =
    count("client operations during all faults: histories that are not linearizable", 1_000_000, 0);
pub(crate) const RESTARTS_LOST: Figure =
    count("agent restarts, leader killed meanwhile: reported as confirmed, but not executed", 10_000, 0);
pub(crate) const RESTARTS_DOUBLED: Figure = count("agent restarts, leader killed meanwhile: executed twice", 10_000, 0);
pub(crate) const RESTARTS_UNPROVEN: Figure =
    count("agent restarts, leader killed meanwhile: reported as unproven", 10_000, 100);
pub(crate) const RETRIES_DOUBLED: Figure =
    count("commands repeated with the same `Idempotency-Key`: executed twice", 10_000, 0);
pub(crate) const NOT_APPLIED: Figure =
    count("every kind of write, followers stopped (SIGSTOP): reported as not applied, but applied", 10_000, 0);
pub(crate) const ACKNOWLEDGED_MISSING: Figure =
    count("every kind of write, followers stopped: acknowledged, but not applied", 10_000, 0);
pub(crate) const REVOKED: Figure =
    count("tokens revoked on one node: accepted by any node after the acknowledgement", 1_000, 0);
pub(crate) const WRONG_CLOCK: Figure = count(
    "leader's clock wrong by 30 s to a year, also at a cold start: cluster clock moved, API key expired or audit record lost",
    120,
    0,
);
pub(crate) const ALL_KILLED: Figure =
    times("all nodes killed, 10,000 agents: time from the restart until the next acknowledged write", 20, 3_000);
pub(crate) const ALL_KILLED_MANY: Figure =
    times("all nodes killed, 100,000 agents: time from the restart until the next acknowledged write", 20, 5_000);
pub(crate) const BAD_DISK: Figure = times(
    "leader's disk fails, is full, or delays syncs by 200 ms: longest time without an acknowledged write",
    150,
    5_000,
);
pub(crate) const DAMAGE: Figure = count("interrupted writes or flipped bits on a disk: wrong state served", 200, 0);
pub(crate) const RESTORED: Figure = count("follower or leader restored from an older copy: not detected", 50, 0);
pub(crate) const BAD_ENTRY: Figure =
    times("an entry panics on all nodes (test build): time from the runbook's first command until a write", 20, 30_000);
pub(crate) const BAD_ENTRY_LOST: Figure =
    count("an entry panics on all nodes (test build): earlier agents and groups that were lost", 20, 0);
pub(crate) const JOIN: Figure =
    times("new node joins a cluster with 100,000 agents: time until it is a voter", 10, 30_000);
pub(crate) const JOIN_WRITES: Figure =
    count("new node joins: p99 latency of writes, in % of the value before", 5_000, 200);
pub(crate) const IDLE_JOIN_WRITES: Figure =
    count("new node joins at idle CPU priority: p99 latency of writes, in % of the value before", 5_000, 200);

/// All figures.
pub(crate) const PLAN: [Figure; 38] = [
    KILLED,
    KILLED_READ,
    PAUSED,
    PAUSED_STALE,
    OFF,
    HEALED,
    HELD,
    HELD_TERMS,
    SMALL_MTU,
    MINORITY,
    LOST_HOST,
    FOLLOWER,
    FOLLOWER_TERMS,
    TRANSFER,
    TRANSFER_FAILED,
    ROLLING,
    ROLLING_FAILED,
    LOST,
    RANDOM,
    CONTRADICTIONS,
    RESTARTS_LOST,
    RESTARTS_DOUBLED,
    RESTARTS_UNPROVEN,
    RETRIES_DOUBLED,
    NOT_APPLIED,
    ACKNOWLEDGED_MISSING,
    REVOKED,
    WRONG_CLOCK,
    ALL_KILLED,
    ALL_KILLED_MANY,
    BAD_DISK,
    DAMAGE,
    RESTORED,
    BAD_ENTRY,
    BAD_ENTRY_LOST,
    JOIN,
    JOIN_WRITES,
    IDLE_JOIN_WRITES,
];
