//! Runs the commands of the runbook. `runbook/machines.sh` has the stand-ins for SSH and systemd.

mod bad_entry;

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use muster_node::Authority;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;
use toml::{Table, Value};

use crate::{Cluster, Nodes, Settings};
pub use bad_entry::{BadEntry, Recovery};

const DEADLINE: Duration = Duration::from_secs(60);

const LOST_NODE: &str = include_str!("../../docs/operations/lost-node.md");
const MANUAL_SETUP: &str = include_str!("../../docs/reference/manual-setup.md");
const MACHINES: &str = include_str!("runbook/machines.sh");

/// Returns the commands that restore three nodes which were set up by hand. The node `first` gets the backup.
///
/// # Panics
/// If the manual has no such section.
pub fn restore_steps(first: usize) -> String {
    let steps = blocks(MANUAL_SETUP, "## Restore a backup");
    let rejoin = |node: usize| on_host(node, &steps[1].replace("node-2", &format!("rejoin/node-{node}")));
    (1..=3).filter(|node| *node != first).fold(on_host(first, &steps[0]), |all, node| all + &rejoin(node))
}

/// Returns a command that runs a script on the host of a node. All hosts share the working directory.
fn on_host(node: usize, script: &str) -> String {
    format!("ssh root@127.0.0.{node} 'set -e\n{script}'\n")
}

/// Returns the blocks of commands in a section of a page, with loopback addresses in place of its examples.
fn blocks(page: &str, heading: &str) -> Vec<String> {
    let (_, section) = page.split_once(heading).expect("the page has the section");
    let (section, _) = section.split_once("\n##").expect("another section follows");
    let blocks = section.split("```sh\n").skip(1).filter_map(|block| block.split("```").next());
    blocks.map(|block| block.replace("192.0.2.", "127.0.0.")).collect()
}

/// Prepares nodes like those of the installation: each has its own address, and certificates with its id in their names.
///
/// # Panics
/// If a file cannot be created.
pub fn install(program: &Path, settings: Settings) -> Cluster {
    let cluster = Cluster::prepare(program, settings);
    let authority = Authority::keep(cluster.directory(), "tests".parse().expect("the id is valid"));
    let authority = authority.expect("the authority exists");
    let host = |number: usize| format!("127.0.0.{}", number + 1);
    let peer = |number: usize| format!("{}:{}", host(number), cluster.node(number).layout().peers.port());
    let member = |number: usize| {
        let keys = [("id", Value::from(number as i64 + 1)), ("address", peer(number).into())];
        Table::from_iter(keys.map(|(key, value)| (key.to_owned(), value)))
    };
    for (number, layout) in cluster.layouts().enumerate() {
        let pair = authority.issue(layout.id(), &[host(number)]).expect("the certificate can be created");
        pair.save(&layout.dir, &layout.name()).expect("the directory is writable");
        cluster.configure(number, None, |settings| {
            settings
                .with("cluster.members", (0..3).map(|number| Value::Table(member(number))).collect::<Vec<_>>())
                .with("peers.listen", peer(number))
                .with("peers.certificate", format!("{}.pem", layout.name()))
                .with("peers.key", format!("{}.key", layout.name()))
                .with("node.data_dir", format!("../data-{}", number + 1))
                .with("backup.directory", format!("../data-{}-backups", number + 1))
        });
    }
    cluster
}

/// Runs commands in Bash, and starts or stops the nodes for `systemctl`. Returns their standard error.
///
/// # Panics
/// If a command fails, or does not end within 60 s.
pub async fn operate(cluster: &mut Cluster, program: &Path, work: &Path, commands: &str) -> String {
    fs::create_dir(work.join("bin")).expect("the directory is writable");
    symlink(program, work.join("bin/muster")).expect("the directory is writable");
    let mut bash = Command::new("bash");
    bash.arg("-c").arg(format!("{MACHINES}\n{commands}")).current_dir(work).env("MACHINES", cluster.directory());
    let bash = bash.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true).spawn();
    let mut bash = bash.expect("Bash starts");
    let mut lines = BufReader::new(bash.stderr.take().expect("the stream is piped")).lines();
    let mut printed = String::new();
    while let Some(line) = timeout(DEADLINE, lines.next_line()).await.expect("the commands end").expect("UTF-8") {
        let Some((node, action)) = line.strip_prefix("systemctl on node ").and_then(|rest| rest.split_once(": "))
        else {
            printed.extend([&line, "\n"]);
            continue;
        };
        let node = cluster.node_mut(node.parse::<usize>().expect("the id is a number") - 1);
        match action {
            "stop muster" if node.runs() => node.terminate().await,
            "stop muster" => {}
            "start --no-block muster" => node.start(),
            _ => panic!("no stand-in for systemctl {action}"),
        }
        tokio::fs::write(cluster.directory().join("done"), "\n").await.expect("the pipe is open");
    }
    assert!(bash.wait().await.expect("Bash ends").success(), "a command of the runbook failed: {printed}");
    printed
}
