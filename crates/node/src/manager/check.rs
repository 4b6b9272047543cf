//! `muster manager check`: tests the manager, the node, and what is between them.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use muster_cli::output::{Format, OutputArgs, aligned, cell, print, structured};
use muster_manager::check::{self, Finding};
use muster_manager::setup::{Account, OssecConf, manager_version};
use tokio::net::TcpStream;

use super::host::{Host, HostArgs};
use super::{indexer, manager_api, passwords};
use crate::failure::{Exit, Failure};
use crate::health::local_state;

/// Start of the lines of the metric for interfaces.
const INTERFACE_UP: &str = "muster_manager_interface_up{interface=\"";

/// Timeout for the connection to the manager's API.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Arguments of `muster manager check`.
#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    #[command(flatten)]
    host: HostArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs the command.
///
/// # Errors
/// Fails if a test fails.
pub(super) async fn run(args: &CheckArgs) -> Result<(), Failure> {
    let report = async {
        let host = Host::load(&args.host)?;
        let mut findings = findings(&host).await?;
        if let Ok(conf) = OssecConf::read(&host.home) {
            findings.extend(indexer::check(&host.home, &conf).await);
        }
        let failed: Vec<_> = findings.iter().filter(|finding| finding.has_failed()).collect();
        print(&match args.output.format {
            Format::Table => table(&findings),
            Format::Name => failed.iter().map(|finding| format!("{}\n", finding.check)).collect(),
            format => structured(&findings, format)?,
        })?;
        ensure!(failed.is_empty(), "{} of {} checks failed", failed.len(), findings.len());
        Ok(())
    };
    report.await.map_err(|error: anyhow::Error| Failure::new(Exit::Other, error))
}

/// Tests what the node needs. It works without an indexer.
pub(super) async fn findings(host: &Host) -> anyhow::Result<Vec<Finding>> {
    let Host { config, home, .. } = host;
    let mut findings = vec![configuration(host, &manager_version(home)?)];
    let (account, upstream_port) = (Account::of_manager(home)?, manager_api::upstream_port(config));
    let disconnection_time = config.agents.disconnection_time;
    findings.extend(check::ossec_conf(home, host.identity(), host.ports(), disconnection_time));
    findings.push(check::internal_options(home));
    findings.push(check::api_yaml(home, upstream_port, &host.ports()));
    findings.push(check::permissions(&host.permissions(account.clone())));
    let (daemons, node) = tokio::join!(check::daemons(home), local_state(config));
    findings.extend(daemons);
    if let Some(port) = upstream_port {
        findings.push(api(host, port).await);
    }
    findings.push(passwords::check(home));
    findings.extend(check::node_sockets(home, &account, node.is_ok()).await);
    match node {
        Ok((metrics, reason)) => findings.extend(running_node(&metrics, reason)),
        Err(error) => {
            let detail = format!("the node does not answer at {}: {}", config.api.listen[0], error.root_cause());
            findings.push(Finding::failed("node", detail, "start muster; if it exits, read its log"));
        }
    }
    Ok(findings)
}

fn configuration(host: &Host, version: &str) -> Finding {
    let (check, configured) = ("muster.toml", host.config.agents.manager_version);
    if host.config.manager.is_none() {
        Finding::failed(check, "manager.home is not set", Finding::SET_UP)
    } else if !version.starts_with(&format!("v{}.{}.", configured.major, configured.minor)) {
        // The formats of the inventory change only with these two numbers.
        let detail = format!("agents.manager_version is {configured}, but the manager has {version}");
        Finding::failed(check, detail, format!("set agents.manager_version = \"{version}\", and restart muster"))
    } else {
        Finding::passed(check, format!("{} has Wazuh {version}", host.home.path().display()))
    }
}

async fn api(host: &Host, port: u16) -> Finding {
    let check = "manager API";
    match host.config.upstream.as_ref().map(|upstream| manager_api::accepts_login(&host.home, upstream)) {
        Some(Err(error)) => return Finding::failed(check, format!("{error:#}"), "correct the section [upstream]"),
        Some(Ok(Some(false))) => {
            let fix = "correct upstream.user or its password, and restart muster";
            return Finding::failed(check, "the manager's API rejects the node's user or password", fix);
        }
        _ => {}
    }
    match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect((Ipv4Addr::LOCALHOST, port))).await {
        Ok(Ok(_)) => Finding::passed(check, format!("it listens at 127.0.0.1:{port}")),
        _ => {
            let fix = format!(
                "restart the manager, and give its API a minute; see {}",
                host.home.join("logs/api.log").display()
            );
            Finding::failed(check, format!("nothing listens at 127.0.0.1:{port}"), fix)
        }
    }
}

/// Returns the name of the check for one of the node's interfaces.
pub(super) fn interface_check(interface: &str) -> String {
    format!("node: {interface}")
}

/// Returns what a node reports about itself and its interfaces. `reason` says why it is not ready.
fn running_node(metrics: &str, reason: Option<String>) -> Vec<Finding> {
    let interfaces = metrics.lines().filter_map(|line| line.strip_prefix(INTERFACE_UP)?.split_once("\"} "));
    let interface = |(name, value): (&str, &str)| match (interface_check(name), value) {
        (check, "1") => Finding::passed(&check, "the node reports no fault"),
        (check, _) => {
            Finding::failed(&check, "the node reports a fault", "`muster problems` shows the cause and the fix")
        }
    };
    let mut findings: Vec<_> = interfaces.map(interface).collect();
    findings.sort_by(|one, other| one.check.cmp(&other.check));
    let node = match reason {
        Some(reason) => {
            Finding::failed("node", format!("the node is not ready: {reason}"), "see `muster cluster status`")
        }
        None if findings.is_empty() => Finding::failed("node", "the node runs without manager.home", "restart muster"),
        None => Finding::passed("node", "the node is ready"),
    };
    [node].into_iter().chain(findings).collect()
}

/// Returns one line for each test, and a further one for its fix.
fn table(findings: &[Finding]) -> String {
    let mut rows = Vec::new();
    for Finding { check, ok, detail, fix, .. } in findings {
        let row = |result: &str, check: &str, text: String| [result.to_owned(), check.to_owned(), cell(&text)];
        let result = match ok {
            Some(true) => "ok",
            Some(false) => "FAILED",
            None => "not checked",
        };
        rows.push(row(result, check, detail.clone()));
        rows.extend(fix.iter().map(|fix| row("", "", format!("fix: {fix}"))));
    }
    aligned(&rows)
}

#[cfg(test)]
mod tests {
    use muster_manager::{Health, Interface};
    use prometheus_client::registry::Registry;

    use super::*;

    #[test]
    fn faults_of_the_running_node_fail_the_check() {
        assert_eq!(running_node("", None)[0].fix.as_deref(), Some("restart muster"));
        let (health, mut registry, mut metrics) = (Health::default(), Registry::default(), String::new());
        health.register(&mut registry);
        health.report(Interface::Keys, Ok(()));
        health.report(Interface::Router, Err("It is gone.".to_owned()));
        prometheus_client::encoding::text::encode(&mut metrics, &registry).unwrap();
        let expected = "\
ok      node          the node is ready
ok      node: keys    the node reports no fault
FAILED  node: router  the node reports a fault
                      fix: `muster problems` shows the cause and the fix
";
        assert_eq!(table(&running_node(&metrics, None)), expected);
    }
}
