//! Checks relations between values. A message names both keys, because either value may be the wrong one.

use std::net::SocketAddr;
use std::time::Duration;

use muster_net::settings::{DurationValue, InvalidSetting};

use super::Config;
use super::error::relation;

/// Half of the time for which the state machine remembers outcomes, to detect repeated changes. It remembers them for
/// two minutes of the cluster clock. The other half allows for clock corrections.
const OUTCOME_LIFETIME: Duration = Duration::from_secs(60);

/// Time in which a sent restart must be proven. The next restart of the same agent waits for it. If `api.send_within`
/// were shorter, the waiting restart could expire first.
const EVIDENCE_TIMEOUT: Duration = Duration::from_secs(120);

/// Heartbeat intervals that a new leader has, in addition to the longest election, before leases may expire.
const LEASE_HEARTBEATS: u32 = 4;

/// Value of an unset `raft.election_max` if another timeout is too short for its default.
const SHORT_LEADER_LEASE: &str = "600ms";

/// Returns a configuration with [`SHORT_LEADER_LEASE`], unless it sets `raft.election_max` itself.
pub(super) fn with_short_leader_lease(text: &str) -> Option<String> {
    let mut config: toml::Table = text.parse().ok()?;
    let raft = config.entry("raft").or_insert_with(|| toml::Table::new().into()).as_table_mut()?;
    raft.insert("election_max".to_owned(), SHORT_LEADER_LEASE.into()).is_none().then(|| config.to_string())
}

/// Checks all relations.
///
/// # Errors
/// Returns all violations in one message.
pub(super) fn check(config: &Config) -> Result<(), InvalidSetting> {
    let Config { node, raft, api, agents, enrollment, channel, .. } = config;
    // First the lease of the old leader expires, then a candidate waits. Each takes at most `election_max`.
    let change_of_leader = raft.election_max * 2 + raft.heartbeat * LEASE_HEARTBEATS;

    let heartbeats = ("2.5 times raft.heartbeat", raft.heartbeat * 5 / 2);
    let election_min = ("raft.election_min", raft.election_min);
    let election_max = ("raft.election_max", raft.election_max);
    let propose_deadline = ("raft.propose_deadline", raft.propose_deadline);
    let read_deadline = ("raft.read_deadline", raft.read_deadline);
    let request_timeout = ("api.request_timeout", api.request_timeout);
    let longest_change = ("twice raft.election_max plus 4 raft.heartbeat", change_of_leader);
    let remembered = ("the time for which writes are remembered", OUTCOME_LIFETIME);

    let mut violations = Vec::new();
    let mut note = |checked: Result<(), InvalidSetting>| violations.extend(checked.err().map(|violation| violation.0));
    note(less(heartbeats, election_min, "one late heartbeat would start an election"));
    note(less(election_min, election_max, "all candidates would start at the same time"));
    note(less(longest_change, ("node.session_lease", node.session_lease), "an election would end all sessions"));
    note(less(longest_change, propose_deadline, "every write would fail during an election"));
    note(less(longest_change, read_deadline, "every read would fail during an election"));
    note(less(propose_deadline, remembered, "a repeated write could take effect twice"));
    for commit_within in
        [("enrollment.commit_within", enrollment.commit_within), ("agents.commit_within", agents.commit_within)]
    {
        note(less(commit_within, remembered, "a repeated write could take effect twice"));
    }
    note(less(longest_change, request_timeout, "every request would fail during an election"));
    note(less(request_timeout, remembered, "a repeated write could take effect twice"));
    note(less(
        ("agents.seen_interval", agents.seen_interval),
        ("agents.disconnection_time", agents.disconnection_time),
        "agents would become disconnected before their keepalives are committed",
    ));
    if api.send_within < EVIDENCE_TIMEOUT {
        note(Err(relation(
            shown(("api.send_within", api.send_within)),
            "at least",
            shown(("the time that an agent has to confirm a restart", EVIDENCE_TIMEOUT)),
            "a second command for an agent would expire while it waits for the first one",
        )));
    }
    note(at_most(
        ("enrollment.max_per_peer", enrollment.max_per_peer),
        ("enrollment.max_in_flight", enrollment.max_in_flight),
        "a limit per address has no effect above the total limit",
    ));
    note(at_most(
        ("channel.max_strangers", channel.max_unauthenticated),
        ("channel.max_connections", channel.max_connections),
        "a limit for unauthenticated connections has no effect above the total limit",
    ));
    note(distinct_ports(config));
    if violations.is_empty() { Ok(()) } else { Err(InvalidSetting(violations.join("; "))) }
}

/// Checks that no two servers use the same port, also if one of them listens on all addresses.
fn distinct_ports(config: &Config) -> Result<(), InvalidSetting> {
    let mut listens = vec![("peers.listen", config.peers.listen)];
    if !config.node.witness {
        listens.extend([("enrollment.listen", config.enrollment.listen), ("channel.listen", config.channel.listen)]);
    }
    listens.extend(config.https_agents.listen.map(|address| ("https_agents.listen", address)));
    listens.extend(config.api.listen.iter().map(|address| ("api.listen", *address)));
    for (position, left) in listens.iter().enumerate() {
        for right in &listens[position + 1..] {
            if collide(left.1, right.1) {
                return Err(relation(*left, "on a different port from", *right, "each server needs its own port"));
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

fn shown((name, duration): Named<Duration>) -> Named<DurationValue> {
    (name, DurationValue(duration))
}

fn less(left: Named<Duration>, right: Named<Duration>, why: &'static str) -> Result<(), InvalidSetting> {
    if left.1 < right.1 { Ok(()) } else { Err(relation(shown(left), "less than", shown(right), why)) }
}

fn at_most(left: Named<usize>, right: Named<usize>, why: &'static str) -> Result<(), InvalidSetting> {
    if left.1 <= right.1 { Ok(()) } else { Err(relation(left, "at most", right, why)) }
}
