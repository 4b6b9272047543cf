//! Command line of `muster simulate`.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::{Args, ValueEnum};
use muster_cli::input::duration;
use muster_net::host::host_and_port;
use muster_wazuh::v4::{Cipher, MAX_PAYLOAD};
use muster_wazuh::v5::{EnrollmentToken, InvalidEnrollmentToken};

use super::help::help;
use crate::config::{AgentConfig, AgentTimings, Transport};
use crate::enroll::Enroller;
use crate::fleet::fault_profile::Share;
use crate::fleet::spec::FleetSpec;
use crate::https::HttpsNodes;
use crate::release::Release;

/// Runs simulated agents that use the real agent protocol.
#[derive(Clone, Debug, Args)]
#[command(after_long_help = help())]
pub struct SimulateArgs {
    /// Format of the summary at the end.
    #[arg(short = 'o', long, value_name = "FORMAT", value_parser = ["json"], default_value = "json")]
    pub output: String,

    /// Agent port (1514) of each node, comma separated. The agents are distributed evenly. Default: the nodes of
    /// `muster dev`.
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT", value_parser = host_and_port)]
    pub nodes: Vec<String>,

    /// Enrollment port of each node, comma separated, in the order of --nodes. Default without --nodes: the ports of
    /// `muster dev`. Not needed if --keys already contains all identities and agents need no new keys.
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT", value_parser = host_and_port)]
    pub enroll: Vec<String>,

    /// HTTPS port (1517) of each node for 5.x agents, comma separated. Default: the address in the enrollment token;
    /// without --nodes, the ports of `muster dev`. Older agents need this port to upgrade to 5.0.
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT", value_parser = host_and_port)]
    pub https: Vec<String>,

    /// Number of agents.
    #[arg(long, default_value_t = 10, value_name = "N")]
    pub agents: usize,

    /// Agent versions, comma separated and assigned in turn, for example 4.14, 4.12.0 or 5.0. `mix` means 3.13, 4.1,
    /// 4.3, 4.12 and 4.14, which differ in the protocol.
    #[arg(long, value_delimiter = ',', default_value = "4.14", value_name = "VERSION", value_parser = parse_version)]
    agent_version: Vec<Versions>,

    /// Transport protocols, comma separated and assigned in turn.
    #[arg(long, value_delimiter = ',', default_value = "tcp", value_name = "TRANSPORT")]
    transport: Vec<Transport>,

    /// Ciphers, comma separated and assigned in turn.
    #[arg(long, value_delimiter = ',', default_value = "aes", value_name = "CIPHER")]
    cipher: Vec<CipherName>,

    /// Configure agents to leave a failed node within seconds, with one retry after one second and a keepalive every
    /// five seconds. With default settings they need at least 50 s.
    #[arg(long)]
    pub tuned: bool,

    /// Give agents an ar.conf from the start. Without it, restarts by active response have no effect. Group files can
    /// also contain it.
    #[arg(long)]
    pub ar_conf: bool,

    /// Total events per second across all agents.
    #[arg(long, default_value_t = 0.0, value_name = "PER SECOND")]
    pub events: f64,

    /// Size of each event in bytes.
    #[arg(long, default_value_t = 300, value_name = "BYTES")]
    pub event_bytes: usize,

    /// Fault profiles and the percentage of agents with each, comma separated, for example flaps=5,never-answers=2.5.
    /// An agent has at most one profile. --seed selects the agents.
    #[arg(long, value_delimiter = ',', value_name = "NAME=PERCENT")]
    behave: Vec<Share>,

    /// Reply delay for agents with the answers-late fault profile.
    #[arg(long, value_parser = duration::parse, default_value = "3s", value_name = "TIME")]
    pub late: Duration,

    /// Interval of repeated faults.
    #[arg(long, value_parser = duration::parse, default_value = "10s", value_name = "TIME")]
    pub every: Duration,

    /// Number of agents per second that move to another random node. 0: none.
    #[arg(long, default_value_t = 0.0, value_name = "PER SECOND")]
    pub move_rate: f64,

    /// Duration of the run after all agents are enrolled: 90s, 10m, 2h. Default: until Ctrl-C.
    #[arg(long, value_parser = duration::parse, value_name = "TIME")]
    pub duration: Option<Duration>,

    /// Ramp-up time over which the agents start. With 0s, all start at once.
    #[arg(long, value_parser = duration::parse, default_value = "0s", value_name = "TIME")]
    pub ramp: Duration,

    /// Enrollment password of the cluster. Empty: no password.
    #[arg(long, env = "MUSTER_ENROLLMENT_PASSWORD", hide_env_values = true)]
    pub password: Option<String>,

    /// File with the enrollment password on its first line, in place of --password.
    #[arg(long = "enrollment-password-file", value_name = "FILE", value_parser = first_line_of)]
    password_from_file: Option<String>,

    /// Enrollment token from `muster agents tokens create`, for agents of version 5.0 or later. With it, they check the
    /// certificates of the nodes. Empty: they enroll with the password.
    #[arg(long, env = "WAZUH_ENROLLMENT_TOKEN", hide_env_values = true, value_parser = parse_token)]
    enrollment_token: Option<Token>,

    /// Groups for the new agents, comma separated. They must exist.
    #[arg(long, value_name = "GROUPS")]
    pub groups: Option<String>,

    /// Do not enroll again after repeated refusals by a node. Real agents request a new key.
    #[arg(long)]
    pub no_renewal: bool,

    /// How long an agent takes to restart. The agent then waits just as long before its next restart.
    #[arg(long, value_parser = duration::parse, default_value = "5s", value_name = "TIME")]
    pub restart_gap: Duration,

    /// Keepalive interval. Default: 20s, or 10s for agents older than 4.13, or 5s with --tuned.
    #[arg(long, value_parser = duration::parse, value_name = "TIME")]
    pub notify: Option<Duration>,

    /// Delay before an agent connects again to a node that refuses it. Default: 10s, with --tuned 1s.
    #[arg(long, value_parser = duration::parse, value_name = "TIME")]
    pub retry: Option<Duration>,

    /// Source addresses of this machine, comma separated and assigned in turn. Default: selected by the system. On
    /// loopback, every ten thousand agents use a separate address.
    #[arg(long, value_delimiter = ',', value_name = "ADDRESS")]
    pub source: Vec<IpAddr>,

    /// Seed for random decisions, to repeat a run. Default: random, printed at the start.
    #[arg(long, value_name = "NUMBER")]
    pub seed: Option<u64>,

    /// Prefix for the names of the agents. Default: random, so that names of different runs do not conflict.
    #[arg(long, value_name = "PREFIX")]
    pub name: Option<String>,

    /// File with agent keys, in client.keys format. If the file exists, its agents are reused. Otherwise, the newly
    /// enrolled agents are saved to it.
    #[arg(long, value_name = "FILE")]
    pub keys: Option<PathBuf>,

    /// New file with the counters of each agent, one JSON object per line. It is written at the end.
    #[arg(long, value_name = "FILE")]
    pub each: Option<PathBuf>,

    /// Number of agents that enroll at the same time.
    #[arg(long, default_value_t = 64, value_name = "N")]
    pub parallel: usize,
}

/// Value of --agent-version.
#[derive(Clone, Debug)]
enum Versions {
    Mix,
    One(Release),
}

fn parse_version(text: &str) -> Result<Versions, String> {
    if text == "mix" {
        return Ok(Versions::Mix);
    }
    text.parse().map(Versions::One).map_err(|error| error.to_string())
}

/// Value of --enrollment-token.
#[derive(Clone, Debug)]
struct Token(Option<EnrollmentToken>);

fn first_line_of(file: &str) -> std::io::Result<String> {
    Ok(muster_cli::input::text_file::read(file.as_ref())?.lines().next().unwrap_or_default().to_owned())
}

fn parse_token(text: &str) -> Result<Token, InvalidEnrollmentToken> {
    let text = text.trim();
    if text.is_empty() { Ok(Token(None)) } else { text.parse().map(|token| Token(Some(token))) }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum CipherName {
    Aes,
    Blowfish,
}

/// Addresses of the cluster of `muster dev`.
const DEV_NODES: [&str; 3] = ["127.0.0.1:1514", "127.0.0.1:1524", "127.0.0.1:1534"];
const DEV_ENROLLMENT: [&str; 3] = ["127.0.0.1:1515", "127.0.0.1:1525", "127.0.0.1:1535"];
const DEV_HTTPS: [&str; 3] = ["127.0.0.1:1517", "127.0.0.1:1527", "127.0.0.1:1537"];

impl SimulateArgs {
    /// Returns the settings of all agents.
    pub(crate) fn spec(&self, seed: u64) -> FleetSpec {
        let releases = self.releases();
        let timings = if self.tuned { AgentTimings::tuned() } else { AgentTimings::real() };
        let timings = AgentTimings {
            gap: self.restart_gap,
            settle: self.restart_gap,
            retry: self.retry.unwrap_or(timings.retry),
            ..timings
        };
        let nodes = if self.nodes.is_empty() { DEV_NODES.map(str::to_owned).to_vec() } else { self.nodes.clone() };
        let https = self.https_nodes();
        let enroller = self.enroller(https.as_ref());
        let method = |name: &CipherName| match name {
            CipherName::Aes => Cipher::Aes,
            CipherName::Blowfish => Cipher::Blowfish,
        };
        FleetSpec {
            base: AgentConfig {
                timings,
                has_ar_conf: self.ar_conf,
                enroller: enroller.clone().filter(|_| !self.no_renewal),
                https,
                ..AgentConfig::new(nodes)
            },
            enroller,
            is_tuned: self.tuned,
            notify: self.notify,
            releases,
            transports: self.transport.clone(),
            methods: self.cipher.iter().map(method).collect(),
            shares: self.behave.clone(),
            late: self.late,
            every: self.every,
            events: self.events,
            event_bytes: self.event_bytes,
            sources: self.source.clone(),
            ramp: self.ramp,
            seed,
        }
    }

    fn token(&self) -> Option<&EnrollmentToken> {
        self.enrollment_token.as_ref()?.0.as_ref()
    }

    /// Returns the listeners for agents of version 5.0 or later, if they are known.
    fn https_nodes(&self) -> Option<HttpsNodes> {
        match (&self.https[..], self.token()) {
            ([], Some(token)) => Some(HttpsNodes::at(&token.address)),
            ([], None) if self.nodes.is_empty() => Some(HttpsNodes::new(DEV_HTTPS.map(str::to_owned).to_vec())),
            ([], None) => None,
            (servers, _) => Some(HttpsNodes::new(servers.to_vec())),
        }
    }

    /// Returns the client for enrollment. `None` if not all agents have a port for it.
    fn enroller(&self, https: Option<&HttpsNodes>) -> Option<Enroller> {
        let (servers, releases) = (self.enrollment_servers(), self.releases());
        let token = || self.token().cloned();
        let enroller = match https {
            Some(nodes) if releases.iter().all(|release| release.uses_https()) => {
                Enroller::over_https(nodes.clone(), token())
            }
            _ if servers.is_empty() => return None,
            Some(nodes) => Enroller::new(servers).with_https(nodes.clone(), token()),
            None => Enroller::new(servers),
        };
        let password = self.password_from_file.clone().or_else(|| self.password.clone());
        Some(enroller.with_password(password).with_releases(releases).with_groups(self.groups.clone()))
    }

    fn enrollment_servers(&self) -> Vec<String> {
        if self.enroll.is_empty() && self.nodes.is_empty() {
            return DEV_ENROLLMENT.map(str::to_owned).to_vec();
        }
        self.enroll.clone()
    }

    fn releases(&self) -> Vec<Release> {
        let releases = |versions: &Versions| match versions {
            Versions::Mix => Release::REFERENCE_VERSIONS.to_vec(),
            Versions::One(release) => vec![*release],
        };
        self.agent_version.iter().flat_map(releases).collect()
    }

    /// Checks the arguments.
    ///
    /// # Errors
    /// Returns the first invalid argument.
    pub(crate) fn check(&self) -> anyhow::Result<()> {
        ensure!(self.agents > 0, "--agents must be at least 1");
        for (name, rate) in [("--move-rate", self.move_rate), ("--events", self.events)] {
            ensure!(rate >= 0.0 && rate.is_finite(), "{name} must be at least 0");
        }
        ensure!(self.event_bytes <= MAX_PAYLOAD, "--event-bytes must be at most {MAX_PAYLOAD}");
        ensure!(!self.every.is_zero(), "--every must be greater than 0");
        ensure!(self.notify != Some(Duration::ZERO), "--notify must be greater than 0");
        let needs_https = self.releases().iter().any(|release| release.uses_https());
        ensure!(
            !needs_https || self.https_nodes().is_some(),
            "--nodes requires --https, because agents of version 5.0 or later use another port"
        );
        let shared: f64 = self.behave.iter().map(|share| share.percent).sum();
        ensure!(shared <= 100.0, "the sum of the percentages in --behave is {shared} %, expected at most 100 %");
        Ok(())
    }
}

#[cfg(test)]
mod tests;
