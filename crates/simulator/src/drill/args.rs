//! Arguments of `muster drill`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use clap::{Args, ValueEnum};
use muster_cli::ClusterArgs;
use muster_cli::input::{duration, password_file};
use muster_cli::output::ResultOutput;

use super::outage::Service;

/// Default limit for the interruption of each service.
const DEFAULT_LIMIT: Duration = Duration::from_secs(30);

/// Arguments of `muster drill`.
#[derive(Debug, Args)]
pub struct DrillArgs {
    /// Shell command that makes a node fail, such as 'docker kill {node}'.
    ///
    /// {node} is replaced by the node's name, and {address} by its address. Default: no real failure. The drill then
    /// transfers the leadership, and drains the node.
    #[arg(long, value_name = "COMMAND", requires = "recover")]
    pub(super) fail: Option<String>,
    /// Shell command that brings the node back. It also runs after Ctrl-C.
    #[arg(long, value_name = "COMMAND", requires = "fail")]
    pub(super) recover: Option<String>,
    /// Tell me when to switch the node off and on, instead of running commands.
    #[arg(long, conflicts_with = "fail")]
    manual: bool,
    /// Names of the nodes that fail in turn, comma separated.
    ///
    /// Default: the holder of a floating address, or the leader. In a Wazuh cluster, the default is a worker.
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    pub(super) node: Vec<String>,
    /// Let each node fail in turn.
    #[arg(long, conflicts_with = "node")]
    pub(super) each: bool,
    /// Longest acceptable interruption, such as 10s or writes=3s,agents=15s.
    ///
    /// The services are writes, enrollment, logins and agents. Default: 30s for each.
    #[arg(long, value_name = "[SERVICE=]TIME", value_delimiter = ',', value_parser = limit)]
    max_outage: Vec<(Option<Service>, Duration)>,
    /// Number of simulated agents that move between the nodes.
    #[arg(long, value_name = "N", default_value_t = 24, value_parser = clap::value_parser!(u16).range(6..=200))]
    pub(super) agents: u16,
    /// Time for a node to recover, and for you to act with --manual.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = duration::parse)]
    pub(super) recovery_timeout: Duration,
    /// Time for the last restarts to end. A restart that was lost in a move needs about 100 s.
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = duration::parse)]
    pub(super) restart_timeout: Duration,
    /// File with the enrollment password on its first line. Default: MUSTER_ENROLLMENT_PASSWORD.
    #[arg(long, value_name = "FILE")]
    enrollment_password_file: Option<PathBuf>,
    /// Show the plan and check the addresses, but change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(short = 'y', long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) output: ResultOutput,
    /// Agent address of each node, comma separated.
    ///
    /// The second port is for enrollment, and defaults to the first port plus 1. Default: the addresses that the
    /// cluster reports.
    #[arg(long, value_name = "[NODE=]HOST[:PORT[:PORT]]", value_delimiter = ',', value_parser = address)]
    #[arg(help_heading = "Addresses")]
    pub(super) agent_address: Vec<GivenAddress>,
    /// Load balancers or floating addresses that must survive the failure, comma separated.
    ///
    /// Some agents know only this address. Default: the floating addresses, and api.agent_addresses unless it lists
    /// the nodes.
    #[arg(long, value_name = "HOST[:PORT[:PORT]]", value_delimiter = ',', value_parser = address)]
    #[arg(help_heading = "Addresses")]
    pub(super) shared_address: Vec<GivenAddress>,
    /// API URL of each node, comma separated. Default: the URLs that the cluster reports, and those of the login.
    #[arg(long, value_name = "URL", value_delimiter = ',', value_parser = muster_cli::api_url)]
    #[arg(help_heading = "Addresses")]
    pub(super) node_api: Vec<String>,
    /// Accept exactly the certificate in --ca, whichever host it names. Wazuh's default certificate needs this.
    #[arg(long, help_heading = "Addresses")]
    pub(super) pin_certificate: bool,
    #[command(flatten)]
    pub(super) cluster: ClusterArgs,
}

/// How a node fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FaultKind {
    /// A leadership transfer and a drain.
    Planned,
    /// The commands of `--fail` and `--recover`.
    Commands,
    /// The operator acts.
    Manual,
}

/// An address for agents, from the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct GivenAddress {
    pub(super) node: Option<String>,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) enrollment_port: Option<u16>,
}

impl DrillArgs {
    pub(super) fn fault(&self) -> FaultKind {
        match self.fail {
            Some(_) => FaultKind::Commands,
            None if self.manual => FaultKind::Manual,
            None => FaultKind::Planned,
        }
    }

    /// Returns the longest acceptable interruption. A limit for one service takes precedence over a limit for all.
    pub(super) fn limit(&self, service: Service) -> Duration {
        let find = |wanted| self.max_outage.iter().rfind(|(service, _)| *service == wanted);
        find(Some(service)).or_else(|| find(None)).map_or(DEFAULT_LIMIT, |(_, limit)| *limit)
    }

    pub(super) fn enrollment_password(&self) -> anyhow::Result<Option<String>> {
        let Some(file) = &self.enrollment_password_file else {
            return Ok(std::env::var("MUSTER_ENROLLMENT_PASSWORD").ok().filter(|password| !password.is_empty()));
        };
        let password = password_file::read(file).with_context(|| format!("cannot read {}", file.display()))?;
        Ok(Some(password.reveal().to_owned()))
    }
}

fn limit(text: &str) -> Result<(Option<Service>, Duration), String> {
    let (service, time) = text.split_once('=').map_or((None, text), |(service, time)| (Some(service), time));
    let service = service.map(|name| Service::from_str(name, true)).transpose();
    let service = service.map_err(|_| "expected the service writes, enrollment, logins or agents")?;
    Ok((service, duration::parse(time).map_err(|error| error.to_string())?))
}

fn address(text: &str) -> Result<GivenAddress, &'static str> {
    const EXPECTED: &str = "expected HOST, HOST:PORT or HOST:PORT:PORT, with an IPv6 address in brackets";
    let (node, rest) = text.split_once('=').map_or((None, text), |(node, rest)| (Some(node.to_owned()), rest));
    let host_end = if rest.starts_with('[') { rest.find(']').map(|end| end + 1) } else { rest.find(':') };
    let (host, ports) = rest.split_at(host_end.unwrap_or(rest.len()));
    let host = muster_net::host::host(host).map_err(|_| EXPECTED)?;
    let port = |text: &str| text.parse().ok().filter(|port| (1..u16::MAX).contains(port)).ok_or(EXPECTED);
    let (port, enrollment_port) = match ports.split(':').collect::<Vec<_>>()[..] {
        [""] => (1514, None),
        ["", first] => (port(first)?, None),
        ["", first, second] => (port(first)?, Some(port(second)?)),
        _ => return Err(EXPECTED),
    };
    Ok(GivenAddress { node, host, port, enrollment_port })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_optional_node_and_ports() {
        let parsed = |text| address(text).map(|it| (it.node, it.host, it.port, it.enrollment_port));
        assert_eq!(parsed("lb.example"), Ok((None, "lb.example".to_owned(), 1514, None)));
        assert_eq!(parsed("w1=[::1]:24:25"), Ok((Some("w1".to_owned()), "::1".to_owned(), 24, Some(25))));
        for text in ["", "a b", "host:", "host:0", "host:65535", "host:1:2:3", "[::1]x"] {
            assert!(address(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_limit_names_one_service_or_none() {
        assert_eq!(limit("writes=3s"), Ok((Some(Service::Writes), Duration::from_secs(3))));
        assert_eq!(limit("1m"), Ok((None, Duration::from_secs(60))));
        assert!(limit("reads=3s").is_err() && limit("writes=").is_err());
    }
}
