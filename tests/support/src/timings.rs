//! The timings of all test clusters. Elections have the timeouts of production. Deadlines are longer, so that a busy machine
//! causes no failed request. A test of a deadline asks for a shorter one.

use std::time::Duration;

use muster_raft::Tuning;

/// Timeout of a request, a proposal or a read in a node. It covers several elections.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// The timings as keys of `muster.toml`.
pub const KEYS: [(&str, Duration); 4] = [
    ("raft.propose_deadline", DEADLINE),
    ("raft.read_deadline", DEADLINE),
    ("api.request_timeout", DEADLINE),
    ("channel.identify_within", DEADLINE),
];

/// Returns the timings for a replica that runs inside a test. It needs no free disk space.
pub fn tuning() -> Tuning {
    Tuning { propose_deadline: DEADLINE, read_deadline: DEADLINE, disk_reserve_bytes: 0, ..Tuning::default() }
}

/// Returns the pause before the next poll of a test that has waited for this time. The pauses grow, because each poll
/// costs the nodes CPU time that other tests need.
pub fn poll_interval(waited: Duration) -> Duration {
    (waited / 10).clamp(Duration::from_millis(10), Duration::from_millis(250))
}
