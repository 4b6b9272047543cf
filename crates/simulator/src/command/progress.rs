//! Output of a run: progress lines, and the totals at the end.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use muster_wazuh::v4::Cipher;
use serde_json::{Map, Value, json};

use crate::config::Transport;
use crate::fleet::Fleet;
use crate::fleet::spec::FleetMember;
use crate::stats::{Count, StatsSnapshot};

/// Interval between two progress lines.
pub(crate) const DISPLAY_INTERVAL: Duration = Duration::from_secs(5);

/// Data about a run for its summary.
pub(crate) struct Report {
    pub(crate) seed: u64,
    pub(crate) enrolled: usize,
    pub(crate) enroll_failures: usize,
    pub(crate) enroll_time: Duration,
    pub(crate) launched: Instant,
    /// Time from the start until all agents that can keep a session were connected.
    pub(crate) all_online_after: Option<Duration>,
    /// Smallest number of agents that were connected at the same time after that.
    pub(crate) fewest_online: Option<u64>,
}

impl Report {
    /// Creates the report of a run that has not started.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed,
            enrolled: 0,
            enroll_failures: 0,
            enroll_time: Duration::ZERO,
            launched: Instant::now(),
            all_online_after: None,
            fewest_online: None,
        }
    }

    /// Returns a progress line.
    pub(crate) fn line(&self, fleet: &Fleet) -> String {
        let stats = fleet.stats();
        let count = |count| stats.get(count);
        let mut line = format!(
            "{:>6.1}s  online {}/{}  keepalives {}  moves {}  restarts {}/{}  requests {}  reconnects {}  lost {}  refused {}",
            self.launched.elapsed().as_secs_f64(),
            stats.online(),
            fleet.agents().len(),
            count(Count::Keepalives),
            count(Count::Moves),
            count(Count::RestartsDone),
            count(Count::RestartsReceived),
            count(Count::Requests),
            count(Count::ReconnectsReceived),
            count(Count::ClosedByManager),
            count(Count::ConnectFailures) + count(Count::HandshakeFailures),
        );
        for (word, what) in [("events", Count::Events), ("files", Count::Pushes), ("DOUBLED", Count::RestartsDoubled)] {
            if count(what) > 0 {
                line.push_str(&format!("  {word} {}", count(what)));
            }
        }
        line
    }

    /// Returns the totals of all agents as a JSON object. Without agents, it contains only the enrollment.
    pub(crate) fn summary(&self, seen: Option<&[StatsSnapshot]>, roles: &[FleetMember]) -> Value {
        let seconds = |time: Duration| (time.as_secs_f64() * 1_000.0).round() / 1_000.0;
        let mut summary = Map::new();
        let mut put = |key: &str, value: Value| summary.insert(key.to_owned(), value);
        put("seed", json!(self.seed));
        put("enrolled", json!(self.enrolled));
        put("enroll_failures", json!(self.enroll_failures));
        put("enroll_seconds", json!(seconds(self.enroll_time)));
        if let Some(seen) = seen {
            put("agents", json!(seen.len()));
            put("kinds", tally(roles, |role| Some(kind(role))));
            put("behaviours", tally(roles, behaviour));
            put("run_seconds", json!(seconds(self.launched.elapsed())));
            put("all_online_seconds", json!(self.all_online_after.map(seconds)));
            put("fewest_online", json!(self.fewest_online));
            put("online_at_end", json!(seen.iter().map(StatsSnapshot::online).sum::<u64>()));
            for count in Count::ALL {
                put(count.name(), json!(seen.iter().map(|seen| seen.get(*count)).sum::<u64>()));
            }
        }
        Value::Object(summary)
    }
}

/// Writes the counters of each agent as one JSON object per line, without counters that are zero.
///
/// # Errors
/// Fails if the file is not writable.
pub(crate) fn write_each(file: &Path, seen: &[StatsSnapshot], roles: &[FleetMember]) -> anyhow::Result<()> {
    let write = || {
        let mut out = std::io::BufWriter::new(std::fs::File::create(file)?);
        seen.iter().zip(roles).try_for_each(|(seen, role)| writeln!(out, "{}", each(seen, role)))?;
        out.flush()
    };
    write().with_context(|| format!("cannot write {}", file.display()))
}

fn each(seen: &StatsSnapshot, role: &FleetMember) -> Value {
    let identity = &role.member.identity;
    let mut line = Map::new();
    line.insert("id".to_owned(), json!(identity.id));
    line.insert("name".to_owned(), json!(identity.name.as_str()));
    line.insert("kind".to_owned(), json!(kind(role)));
    line.insert("behaviour".to_owned(), json!(behaviour(role)));
    line.insert(
        "server".to_owned(),
        json!(seen.server.and_then(|server| role.member.config.own_servers().get(server))),
    );
    line.insert("online_at_end".to_owned(), json!(seen.online() > 0));
    line.insert("restart_numbers".to_owned(), json!(seen.restart_numbers));
    let counts = Count::ALL.iter().map(|count| (count.name().to_owned(), seen.get(*count)));
    line.extend(counts.filter(|(_, count)| *count > 0).map(|(name, count)| (name, json!(count))));
    Value::Object(line)
}

/// Returns version, transport and cipher of an agent.
fn kind(role: &FleetMember) -> String {
    let config = &role.member.config;
    if config.release.uses_https() {
        return format!("{} https", config.release.version());
    }
    let transport = match config.transport {
        Transport::Tcp => "tcp",
        Transport::Udp => "udp",
    };
    let cipher = match config.method {
        Cipher::Aes => "aes",
        Cipher::Blowfish => "blowfish",
    };
    format!("{} {transport} {cipher}", config.release.version())
}

fn behaviour(role: &FleetMember) -> Option<String> {
    let name = role.profile.map(|profile| profile.name());
    name.or(role.is_clone.then_some("clone")).map(str::to_owned)
}

fn tally(roles: &[FleetMember], of: impl Fn(&FleetMember) -> Option<String>) -> Value {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    roles.iter().filter_map(of).for_each(|name| *counts.entry(name).or_default() += 1);
    json!(counts)
}
