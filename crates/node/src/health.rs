//! `muster health`: checks whether the node on this machine is ready. Containers can use it, because they may have no
//! HTTP client.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use muster_api::Operation;
use muster_api::client::error_detail;
use muster_api::probes::{CheckReadiness, GetMetrics};
use muster_cli::cluster::check_reconnected;
use muster_cli::input::duration;
use muster_cli::output::ResultOutput;
use reqwest::{Client, Response};
use serde_json::json;

use crate::config::Config;
use crate::failure::{Exit, Failure};

/// Timeout for the response. A node that takes longer counts as not ready.
const READY_TIMEOUT: Duration = Duration::from_secs(4);

/// Interval for checking whether all agents are connected again.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Number of successive checks after which the wait for agents ends because the node is not ready. An election takes
/// less time. If the node stops, or the cluster has no majority, a longer wait does not help the agents.
const NOT_READY_CHECKS: usize = 15;

/// Metric with the number of agents that have to connect again.
const RETURNING: &str = "muster_agents_returning ";

/// Metric that also counts the agents that are no longer expected. It does not fall with time, so a repeated command fails again.
const LOST: &str = "muster_agents_lost ";

/// Metric with the number of active agents.
const ACTIVE: &str = "muster_agents{status=\"active\"} ";

/// Arguments of `muster health`.
#[derive(Debug, Args)]
pub(crate) struct HealthArgs {
    /// Configuration file of the node.
    #[arg(long, value_name = "FILE", default_value = "/etc/muster/muster.toml")]
    pub(crate) config: PathBuf,
    /// Also wait up to this long for agents to reconnect after a node restart. Use this option before you restart the
    /// next node. The command gives up on an agent after three minutes, but fails if more than a third of all agents
    /// have not reconnected. It stops waiting if the node is not ready for 15 seconds.
    #[arg(long, value_parser = duration::parse, value_name = "TIME")]
    pub(crate) await_agents: Option<Duration>,
    #[command(flatten)]
    output: ResultOutput,
}

/// Runs `muster health`.
///
/// # Errors
/// Fails if the node does not respond, or returns a reason why it is not ready, or if agents are missing after the time
/// limit.
pub(crate) async fn run(args: &HealthArgs) -> Result<(), Failure> {
    let config = Config::load(&args.config)?;
    let address = on_this_machine(config.api.listen[0]); // the configuration has at least one
    let node = LocalNode::new(format!("https://{address}"), POLL_INTERVAL);
    let node = node.map_err(|error| Failure::new(Exit::Other, error))?;
    let result = match args.await_agents {
        None => node.check_ready().await,
        Some(within) => node.await_agents(within).await,
    };
    let result = result.map_err(|reason| Failure::new(Exit::Other, reason));
    let value = json!({ "ready": result.is_ok(), "reason": result.as_ref().err().map(ToString::to_string) });
    args.output.print(&value, "").map_err(|error| Failure::new(Exit::Other, error))?;
    result
}

/// Returns the metrics of the node on this machine, and the reason if it is not ready.
///
/// # Errors
/// Fails if the node does not respond.
pub(crate) async fn local_state(config: &Config) -> anyhow::Result<(String, Option<String>)> {
    let node = LocalNode::new(format!("https://{}", on_this_machine(config.api.listen[0])), POLL_INTERVAL)?;
    let metrics = node.get::<GetMetrics>().await?.error_for_status()?.text().await?;
    Ok((metrics, node.check_ready().await.err().map(|reason| reason.to_string())))
}

/// Returns when the node with this API address is ready. There is no timeout.
pub(crate) async fn until_ready(api: SocketAddr) -> anyhow::Result<()> {
    let node = LocalNode::new(format!("https://{api}"), POLL_INTERVAL / 10)?;
    while node.check_ready().await.is_err() {
        tokio::time::sleep(node.poll_interval).await;
    }
    Ok(())
}

/// Reason why a check fails.
#[derive(Debug, thiserror::Error)]
enum NotReadyReason {
    /// The node is not ready, for the reason that it returned.
    #[error("{0}")]
    NotReady(String),
    /// The request failed, or the response is an error.
    #[error("no valid response from the node")]
    NoResponse(#[source] reqwest::Error),
    /// The metrics do not contain the number of missing agents.
    #[error("the node does not report how many agents are missing")]
    NoNumber,
    /// Number of agents that have to connect again.
    #[error("{0} agents are not connected again yet")]
    MissingAgents(usize),
    /// Too many agents have not connected again in time.
    #[error(
        "{0}; `muster agents list --status pending,disconnected` shows them: repair them, or remove those that are gone"
    )]
    LostAgents(String),
}

impl NotReadyReason {
    /// Whether the node is not ready. Its API is closed while it starts and at the end of its stop.
    fn is_not_ready(&self) -> bool {
        match self {
            Self::NotReady(_) => true,
            Self::NoResponse(error) => error.is_connect(),
            Self::NoNumber | Self::MissingAgents(_) | Self::LostAgents(_) => false,
        }
    }
}

impl From<reqwest::Error> for NotReadyReason {
    fn from(error: reqwest::Error) -> Self {
        Self::NoResponse(error.without_url())
    }
}

/// Client for the node on this machine.
struct LocalNode {
    client: Client,
    url: String,
    poll_interval: Duration,
}

impl LocalNode {
    fn new(url: String, poll_interval: Duration) -> reqwest::Result<Self> {
        // The certificate needs no check: the request contains no secrets, and only this machine can own the port.
        let client = Client::builder().tls_danger_accept_invalid_certs(true).no_proxy().timeout(READY_TIMEOUT);
        Ok(Self { client: client.build()?, url, poll_interval })
    }

    /// Waits until the agents of other nodes are connected again. A failed request does not end the wait, because a
    /// node to which many agents return can be slow. After the time limit, the error is that of the last check.
    async fn await_agents(&self, within: Duration) -> Result<(), NotReadyReason> {
        let deadline = Instant::now() + within;
        let mut not_ready = 0;
        loop {
            let Err(reason) = self.check_agents().await else { return Ok(()) };
            not_ready = if reason.is_not_ready() { not_ready + 1 } else { 0 };
            if not_ready == NOT_READY_CHECKS || Instant::now() >= deadline {
                return Err(reason);
            }
            tokio::time::sleep(self.poll_interval).await;
        }
    }

    /// Checks that no agents are missing. The number of a node that is not ready can be too low.
    async fn check_agents(&self) -> Result<(), NotReadyReason> {
        self.check_ready().await?;
        let metrics = self.get::<GetMetrics>().await?.error_for_status()?.text().await?;
        let number = |name| metric(&metrics, name).ok_or(NotReadyReason::NoNumber);
        let returning = number(RETURNING)?;
        if returning > 0 {
            return Err(NotReadyReason::MissingAgents(returning));
        }
        let (lost, active) = (number(LOST)?, number(ACTIVE)?);
        check_reconnected(active + lost, active).map_err(|error| NotReadyReason::LostAgents(error.to_string()))
    }

    async fn check_ready(&self) -> Result<(), NotReadyReason> {
        let response = self.get::<CheckReadiness>().await?;
        if response.status().is_success() {
            return Ok(());
        }
        let detail = error_detail(&response.text().await.unwrap_or_default());
        Err(NotReadyReason::NotReady(detail.unwrap_or_else(|| "not ready".to_owned())))
    }

    async fn get<O: Operation>(&self) -> reqwest::Result<Response> {
        self.client.get(format!("{}{}", self.url, O::DECLARATION.path)).send().await
    }
}

/// Returns the value of one metric of a node.
fn metric(metrics: &str, name: &str) -> Option<usize> {
    metrics.lines().find_map(|line| line.strip_prefix(name)?.parse().ok())
}

/// Returns the address at which this machine reaches its own server.
pub(crate) fn on_this_machine(listen: SocketAddr) -> SocketAddr {
    let address = match listen.ip() {
        IpAddr::V4(address) if address.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(address) if address.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        address => address,
    };
    SocketAddr::new(address, listen.port())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::task::JoinHandle;
    use tokio::time::timeout;

    use super::*;

    const DEADLINE: Duration = Duration::from_secs(60);

    /// Status and body of a response.
    type MockResponse = (u16, &'static str);

    const READY: MockResponse = (200, "");
    const NO_LEADER: MockResponse = (503, r#"{"detail": "not ready: no leader"}"#);
    /// The node closes the connection.
    const NO_RESPONSE: MockResponse = (0, "");

    const FEW_LOST: MockResponse =
        (200, "muster_agents_returning 0\nmuster_agents_lost 3\nmuster_agents{status=\"active\"} 6\n");
    const MANY_LOST: MockResponse =
        (200, "muster_agents_returning 0\nmuster_agents_lost 4\nmuster_agents{status=\"active\"} 5\n");

    /// Replies for one check, and the error after the time limit.
    const FAILED_CHECKS: [(&[MockResponse], &str); 7] = [
        (&[NO_RESPONSE], "no valid response from the node: "),
        (&[NO_LEADER], "not ready: no leader"),
        (&[READY, NO_RESPONSE], "no valid response from the node: "),
        (&[READY, (503, "muster_agents_returning 0\n")], "no valid response from the node: "),
        (&[READY, (200, "muster_raft_term 1\n")], "the node does not report how many agents are missing"),
        (&[READY, (200, "muster_agents_returning 2\n")], "2 agents are not connected again yet"),
        (&[READY, MANY_LOST], "4 of 9 agents did not reconnect"),
    ];

    /// Starts a node that sends one reply per connection. The task ends after the last one and keeps the port.
    async fn node(responses: Vec<MockResponse>) -> (LocalNode, JoinHandle<TcpListener>) {
        muster_net::install_crypto_provider();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let served = tokio::spawn(async move {
            for (status, body) in responses {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") {
                    request.push(stream.read_u8().await.unwrap());
                }
                if (status, body) != NO_RESPONSE {
                    let head = format!("HTTP/1.1 {status} Test\r\ncontent-length: {}\r\n", body.len());
                    let reply = format!("{head}connection: close\r\n\r\n{body}");
                    stream.write_all(reply.as_bytes()).await.unwrap();
                }
            }
            listener
        });
        (LocalNode::new(url, Duration::from_millis(1)).unwrap(), served)
    }

    #[tokio::test]
    async fn the_wait_for_agents_continues_after_failed_checks() {
        let mut responses = FAILED_CHECKS.map(|(responses, _)| responses).concat();
        responses.extend([READY, FEW_LOST]);
        let (node, served) = node(responses).await;
        node.await_agents(DEADLINE).await.unwrap();
        timeout(DEADLINE, served).await.expect("the wait did not end early").unwrap();
    }

    #[tokio::test]
    async fn timeout_reports_the_error_of_the_last_check() {
        for (responses, expected) in FAILED_CHECKS {
            let (node, _served) = node(responses.to_vec()).await;
            let reason = node.await_agents(Duration::ZERO).await.unwrap_err();
            let text = Failure::new(Exit::Other, reason).to_string();
            assert!(text.starts_with(expected), "{text}");
        }
    }

    #[tokio::test]
    async fn the_wait_for_agents_ends_early_if_the_node_stays_not_ready() {
        let (node, _served) = node(vec![NO_LEADER; NOT_READY_CHECKS]).await;
        let reason = node.await_agents(DEADLINE).await.unwrap_err();
        assert_eq!(reason.to_string(), "not ready: no leader");
    }

    #[test]
    fn the_number_of_missing_agents_is_read_from_the_metrics() {
        let metrics =
            "# TYPE muster_agents_returning gauge\nmuster_agents_returning 12\nmuster_agents{status=\"active\"} 7\n";
        assert_eq!((metric(metrics, RETURNING), metric("", RETURNING)), (Some(12), None));
    }
}
