//! Checks that the configurations and examples in `deploy/` are valid.

use std::path::Path;
use std::time::Duration;

use clap::Parser;
use muster_control::Control;
use roxmltree::{Document, Node};

use crate::cli::{Cli, Command};
use crate::config::Config;
use crate::health::HealthArgs;

const MANUAL_SETUP: &str = include_str!("../../../../docs/reference/manual-setup.md");
const AGENT: &str = include_str!("../../../../deploy/agent-ossec.conf");
const CHART: &str = include_str!("../../../../deploy/helm/muster/templates/nodes.yaml");
const UNIT: &str = include_str!("../../../../deploy/packages/muster.service");
const ROTATION: &str = include_str!("../../../../deploy/packages/muster.logrotate");
const AUDIT: &str = include_str!("../../../../docs/operations/audit.md");

/// Returns the only code block of this kind in a text.
fn block<'a>(text: &'a str, kind: &str) -> &'a str {
    let fence = format!("\n```{kind}\n");
    let mut blocks = text.split(&fence).skip(1);
    let block = blocks.next().unwrap().split("\n```").next().unwrap();
    assert!(blocks.next().is_none(), "{kind}");
    block
}

fn recipient() -> String {
    age::pq::Identity::generate().to_public().to_string()
}

fn config_of_moved_master() -> Config {
    let text = block(MANUAL_SETUP, "toml").replace("age1...", &recipient());
    Config::parse(&text, Path::new("/etc/muster/muster.toml")).unwrap()
}

#[test]
fn first_manager_host_starts_alone_without_enrollment() {
    let config = config_of_moved_master();
    assert!(config.cluster.members.len() == 1 && config.enrollment.listen.ip().is_loopback());
    assert_eq!(config.api_tls().unwrap().key, Path::new("/etc/muster/server.key"));
}

#[test]
fn package_config_is_valid_and_allows_a_graceful_stop() {
    let (_, text) = MANUAL_SETUP.split_once("<<TOML\n").unwrap();
    let (text, _) = text.split_once("\nTOML\n").unwrap();
    let mut text = text.replace("$node", "1").replace("${hosts[node - 1]}", "192.0.2.1");
    for (host, address) in [("0", "192.0.2.1"), ("1", "192.0.2.2"), ("2", "192.0.2.3")] {
        text = text.replace(&format!("${{hosts[{host}]}}"), address);
    }
    let text = text.replace("$(age-keygen -y cluster/backup.key)", &recipient());
    assert!(!text.contains('$'), "{text}");
    let config = Config::parse(&text, Path::new("/etc/muster/muster.toml")).unwrap();
    let (_, directory) = UNIT.split_once("\nStateDirectory=").unwrap();
    assert_eq!(config.node.data_dir, Path::new("/var/lib").join(directory.lines().next().unwrap()));
    let (_, grace) = UNIT.split_once("\nTimeoutStopSec=").unwrap();
    let grace: u64 = grace.lines().next().unwrap().parse().unwrap();
    assert!(muster_gateway::v4::Gateway::MAX_HAND_OVER + config.node.stop_within < Duration::from_secs(grace));
}

#[test]
fn systemd_retries_every_failure_except_a_removal() {
    let option = |name: &str| UNIT.split_once(&format!("\n{name}=")).unwrap().1.lines().next().unwrap();
    assert_eq!([option("Restart"), option("StartLimitIntervalSec")], ["on-failure", "0"]);
    assert_eq!(option("RestartPreventExitStatus"), (muster_cli::Exit::Removed as u8).to_string());
}

#[test]
fn packaged_stream_file_is_writable_and_rotated() {
    let example: toml::Table = block(AUDIT, "toml").parse().unwrap();
    let path = Path::new(example["stream"]["audit"].as_str().unwrap());
    let option = |name: &str| UNIT.split_once(&format!("\n{name}=")).unwrap().1.lines().next().unwrap();
    assert_eq!(path.parent(), Some(&*Path::new("/var/log").join(option("LogsDirectory"))));
    let pattern = path.with_file_name("*").with_extension(path.extension().unwrap());
    assert!(ROTATION.contains(&format!("\n{} {{\n", pattern.display())), "{ROTATION}");
    assert!(ROTATION.contains(&format!("\n    su {} {}\n", option("User"), option("Group"))), "{ROTATION}");
    assert!(ROTATION.contains("\n    rotate 36500\n"), "the permanent archive of the audit log must stay");
}

#[test]
fn pod_grace_period_covers_the_agent_wait_and_the_stop() {
    let (_, hook) = CHART.split_once("preStop:\n").unwrap();
    let (_, command) = hook.split_once("command: [").unwrap();
    let command = Cli::try_parse_from(command.split_once(']').unwrap().0.split(", ")).unwrap().command;
    let Command::Health(HealthArgs { await_agents: Some(wait), .. }) = command else { panic!("{command:?}") };
    let (_, grace) = CHART.split_once("terminationGracePeriodSeconds: {{ ternary ").unwrap();
    // With and without a manager.
    let grace: u64 = grace.split(' ').take(2).map(|seconds| seconds.parse().unwrap()).min().unwrap();
    let stop_within = config_of_moved_master().node.stop_within;
    assert!(wait >= Duration::from(Control::RETURN_TIME) && wait + stop_within < Duration::from_secs(grace));
}

fn children<'a>(node: Node<'a, 'a>, name: &'a str) -> impl Iterator<Item = Node<'a, 'a>> {
    node.children().filter(move |child| child.has_tag_name(name))
}

fn text<'a>(node: Node<'a, 'a>, name: &'a str) -> &'a str {
    let mut found = children(node, name);
    let text = found.next().and_then(|child| child.text()).unwrap_or_else(|| panic!("<{name}>"));
    assert!(found.next().is_none(), "<{name}> twice");
    text
}

/// Returns the number after `key=` in the comments of the agent configuration.
fn number_of(key: &str) -> u32 {
    let (_, rest) = AGENT.split_once(&format!("{key}=")).unwrap();
    rest.lines().next().unwrap().parse().unwrap()
}

/// Checks the values of the table in `docs/internals/agent-protocol.md`, section 6.6.
#[test]
fn the_tuned_agent_has_the_values_that_were_measured() {
    let document = Document::parse(AGENT).unwrap();
    assert!(document.root_element().has_tag_name("ossec_config"));
    let client = children(document.root_element(), "client").next().unwrap();
    let servers: Vec<_> = children(client, "server").collect();
    assert_eq!(servers.len(), 3);
    for server in servers {
        assert_eq!((text(server, "max_retries"), text(server, "retry_interval")), ("1", "1"));
        assert!(text(server, "address").parse::<std::net::IpAddr>().is_ok());
    }
    assert_eq!((text(client, "notify_time"), text(client, "time-reconnect")), ("5", "15"));
    assert_eq!(text(children(client, "enrollment").next().unwrap(), "enabled"), "no");
    assert!((3..=10).contains(&number_of("agent.recv_timeout")));
    assert!((1..=2).contains(&number_of("net.ipv4.tcp_syn_retries")));
}

/// A node must not take a tuned agent for disconnected between its keepalives.
#[test]
fn trap_6_6_tuned_agent_timeouts_exceed_those_of_a_node() {
    let config = config_of_moved_master();
    let notify = Duration::from_secs(5);
    assert!(config.agents.disconnection_time > 3 * notify);
}

/// A dead node counts with its last report, so its removal would be refused for ever.
#[test]
fn replacement_of_a_lost_volume_discards_its_events() {
    for (text, command) in [
        (include_str!("../container/admin.rs"), r#""cluster", "remove""#),
        (include_str!("../container/pod.rs"), r#""cluster", "replace""#),
        (MANUAL_SETUP, "muster cluster replace"),
    ] {
        let line = text.lines().find(|line| line.contains(command)).unwrap();
        assert!(line.contains("--discard-events"), "{line}");
    }
}

#[test]
fn purge_keeps_backups_and_their_keys() {
    // With relative paths, the script reaches only the temporary directory.
    let script = include_str!("../../../../deploy/packages/purge.sh").replace("/etc/", "etc/").replace("/var/", "var/");
    assert!(![" /", "'/", "\"/"].iter().any(|start| script.contains(start)), "{script}");
    let root = tempfile::tempdir().unwrap();
    let files = [
        ("etc/muster/backup.key", true),
        ("etc/muster/backup-2027-01-01T000000Z.key", true),
        ("etc/muster/node.key", false),
        ("var/lib/muster/backup.key", true),
        ("var/lib/muster/backups/one.snapshot.age", true),
        ("var/lib/muster/raft/log", false),
        ("var/lib/muster-backups/one.snapshot.age", true),
        ("var/log/muster/audit.json", false),
    ];
    for (name, _) in files {
        let path = root.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).and_then(|()| std::fs::write(&path, "")).unwrap();
    }
    assert!(std::process::Command::new("sh").args(["-ec", &script]).current_dir(&root).status().unwrap().success());
    assert_eq!(files.map(|(name, _)| (name, root.path().join(name).exists())), files);
    assert!(!root.path().join("var/log/muster").exists());
}
