//! Checks relations between values. A message names both keys, because either value may be the wrong one.

use std::net::SocketAddr;
use std::time::Duration;

use super::error::ConfigError;
use super::raw::RawConfig;
use super::unit::DurationValue;

/// Half of the time for which the state machine remembers outcomes, to detect repeated changes. It remembers them for
/// two minutes of the cluster clock. The other half allows for clock corrections.
const OUTCOME_LIFETIME: DurationValue = DurationValue(Duration::from_secs(60));

/// Time in which a sent restart must be proven. The next restart of the same agent waits for it. If `api.send_within`
/// were shorter, the waiting restart could expire first.
const EVIDENCE_TIMEOUT: DurationValue = DurationValue(Duration::from_secs(120));

/// Heartbeat intervals that a new leader has, in addition to the longest election, before leases may expire.
const LEASE_HEARTBEATS: u32 = 4;

/// Checks all relations.
///
/// # Errors
/// Returns the first violation.
pub(super) fn check(raw: &RawConfig) -> Result<(), ConfigError> {
    let RawConfig { node, raft, api, agents, enrollment, channel, .. } = raw;
    // First the lease of the old leader expires, then a candidate waits. Each takes at most `election_max`.
    let change_of_leader = DurationValue(raft.election_max.0 * 2 + raft.heartbeat.0 * LEASE_HEARTBEATS);

    let heartbeats = ("2.5 times raft.heartbeat", DurationValue(raft.heartbeat.0 * 5 / 2));
    let election_min = ("raft.election_min", raft.election_min);
    let election_max = ("raft.election_max", raft.election_max);
    let propose_deadline = ("raft.propose_deadline", raft.propose_deadline);
    let read_deadline = ("raft.read_deadline", raft.read_deadline);
    let request_timeout = ("api.request_timeout", api.request_timeout);
    let longest_change = ("twice raft.election_max plus 4 raft.heartbeat", change_of_leader);
    let remembered = ("the time outcomes are remembered", OUTCOME_LIFETIME);

    less(heartbeats, election_min, "one late heartbeat would start an election")?;
    less(election_min, election_max, "all candidates would start at the same time")?;
    less(longest_change, ("node.session_lease", node.session_lease), "an election would end all sessions")?;
    less(longest_change, propose_deadline, "every write would fail during an election")?;
    less(longest_change, read_deadline, "every read would fail during an election")?;
    less(propose_deadline, remembered, "a repeated write could take effect twice")?;
    for commit_within in
        [("enrollment.commit_within", enrollment.commit_within), ("agents.commit_within", agents.commit_within)]
    {
        less(commit_within, remembered, "a repeated write could take effect twice")?;
    }
    less(longest_change, request_timeout, "every request would fail during an election")?;
    less(request_timeout, remembered, "a repeated write could take effect twice")?;
    less(
        ("agents.seen_interval", agents.seen_interval),
        ("agents.disconnection_time", agents.disconnection_time),
        "agents would become disconnected before their keepalives are committed",
    )?;
    if api.send_within < EVIDENCE_TIMEOUT {
        return Err(relation(
            ("api.send_within", api.send_within),
            "at least",
            ("the time limit for the proof of a restart", EVIDENCE_TIMEOUT),
            "a second command for an agent would expire while it waits for the first one",
        ));
    }
    at_most(
        ("enrollment.max_per_peer", enrollment.max_per_peer),
        ("enrollment.max_in_flight", enrollment.max_in_flight),
        "a limit per address has no effect above the total limit",
    )?;
    at_most(
        ("channel.max_strangers", channel.max_strangers),
        ("channel.max_connections", channel.max_connections),
        "a limit for unauthenticated connections has no effect above the total limit",
    )?;
    distinct_ports(raw)
}

/// Checks that no two servers use the same port, also if one of them listens on all addresses.
fn distinct_ports(raw: &RawConfig) -> Result<(), ConfigError> {
    let mut listens = vec![
        ("peers.listen", raw.peers.listen),
        ("enrollment.listen", raw.enrollment.listen),
        ("channel.listen", raw.channel.listen),
    ];
    listens.extend(raw.https_agents.listen.map(|address| ("https_agents.listen", address)));
    listens.extend(raw.api.listen.iter().map(|address| ("api.listen", *address)));
    for (position, left) in listens.iter().enumerate() {
        for right in &listens[position + 1..] {
            if collide(left.1, right.1) {
                return Err(relation(*left, "another port than", *right, "each server needs its own port"));
            }
        }
    }
    Ok(())
}

fn collide(left: SocketAddr, right: SocketAddr) -> bool {
    let everywhere = left.ip().is_unspecified() || right.ip().is_unspecified();
    let same_family = left.is_ipv4() == right.is_ipv4();
    left.port() != 0 && left.port() == right.port() && (left.ip() == right.ip() || (everywhere && same_family))
}

type Named<T> = (&'static str, T);

fn less(left: Named<DurationValue>, right: Named<DurationValue>, why: &'static str) -> Result<(), ConfigError> {
    if left.1 < right.1 { Ok(()) } else { Err(relation(left, "less than", right, why)) }
}

fn at_most(left: Named<usize>, right: Named<usize>, why: &'static str) -> Result<(), ConfigError> {
    if left.1 <= right.1 { Ok(()) } else { Err(relation(left, "at most", right, why)) }
}

fn relation<T: ToString>(left: Named<T>, relation: &'static str, right: Named<T>, why: &'static str) -> ConfigError {
    ConfigError::Relation {
        left: left.0,
        left_value: left.1.to_string(),
        relation,
        right: right.0,
        right_value: right.1.to_string(),
        why,
    }
}
