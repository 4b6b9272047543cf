//! The timings of all test clusters. They are longer than those of production, so that a busy machine causes no election
//! and no failed request. A test of an election or a timeout asks for shorter ones.

use std::time::Duration;

use muster_raft::Tuning;

/// Timeout of a request, a proposal or a read in a node. It covers several elections.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// Followers wait for the sum of both times before they replace a silent leader. If the leader's process ends, they
/// replace it as fast as in production.
const ELECTION_MIN: Duration = Duration::from_secs(1);
const ELECTION_MAX: Duration = Duration::from_secs(2);

/// The timings as keys of `muster.toml`.
pub const KEYS: [(&str, Duration); 7] = [
    ("raft.election_min", ELECTION_MIN),
    ("raft.election_max", ELECTION_MAX),
    ("raft.propose_deadline", DEADLINE),
    ("raft.read_deadline", DEADLINE),
    ("api.request_timeout", DEADLINE),
    ("enrollment.commit_within", DEADLINE),
    ("channel.identify_within", DEADLINE),
];

/// Returns the timings for a replica that runs inside a test. It needs no free disk space.
pub fn tuning() -> Tuning {
    Tuning {
        election_min: ELECTION_MIN,
        election_max: ELECTION_MAX,
        propose_deadline: DEADLINE,
        read_deadline: DEADLINE,
        disk_reserve_bytes: 0,
        ..Tuning::default()
    }
}

/// Returns the pause before the next poll of a test that has waited for this time. The pauses grow, because each poll
/// costs the nodes CPU time that other tests need.
pub fn poll_interval(waited: Duration) -> Duration {
    (waited / 10).clamp(Duration::from_millis(10), Duration::from_millis(250))
}
