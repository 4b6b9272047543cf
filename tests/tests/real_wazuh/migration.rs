//! The steps of `docs/reference/manual-setup.md` from Wazuh to muster, and back.

use std::fs;

use anyhow::{Result, ensure};

use crate::installation::Installation;
use crate::manager::Manager;
use crate::node::{self, CONFIG, Node};
use crate::wait::{for_all, until};

/// Values of `enrollment.listen`.
const CLOSED: &str = "127.0.0.1:1515";
const OPEN: &str = "0.0.0.0:1515";

/// Moves the managers to muster, one after the other. The first is the master. It calls `before_import` when the
/// master has stopped.
pub(crate) fn to_muster(managers: &[Manager], before_import: impl FnOnce() -> Result<()>) -> Result<()> {
    let hosts: Vec<_> = managers.iter().map(|manager| &manager.host).collect();
    let (master, first) = (&managers[0], Node(hosts[0]));
    let certificates = node::create_certificates(&hosts)?;
    for (id, host) in (1..).zip(&hosts) {
        Node(host).configure(id, hosts[0].address(), &certificates)?;
        Node(host).set_up(&["--dry-run"])?;
    }

    master.host.control("stop")?;
    before_import()?;
    first.set_up(&["--yes"])?;
    first.start()?;
    first.until_ready()?;
    fs::copy(master.host.path("../data/passwords.toml"), first.passwords())?;
    let home = master.host.home.display().to_string();
    first.command(&["import", "--manager", &home, "--reserved-passwords", "--dry-run"])?;
    first.command(&["import", "--manager", &home, "--reserved-passwords"])?;
    master.control("start")?;
    first.until_manager_check_passes()?;

    for (id, worker) in (2..).zip(&managers[1..]) {
        worker.host.control("stop")?;
        Node(&worker.host).set_up(&["--yes"])?;
        Node(&worker.host).start()?;
        let address = format!("{}:1516", worker.host.address());
        first.command(&["cluster", "add", "--node", &format!("{id}"), "--peer-address", &address])?;
        worker.control("start")?;
        Node(&worker.host).until_manager_check_passes()?;
    }
    for id in 2..=managers.len() {
        first.command(&["cluster", "promote", "--node", &id.to_string()])?;
    }
    change_enrollment(&hosts, CLOSED, OPEN)
}

/// Returns the managers to Wazuh, the master first.
pub(crate) fn to_wazuh(managers: &[Manager]) -> Result<()> {
    let hosts: Vec<_> = managers.iter().map(|manager| &manager.host).collect();
    change_enrollment(&hosts, OPEN, CLOSED)?;
    let (keys, groups) = (hosts[0].path("../client.keys"), hosts[0].path("../groups"));
    Node(hosts[0]).command(&["export", "--client-keys", &keys, "--groups", &groups])?;
    for (id, manager) in (1..).zip(managers) {
        let (host, node) = (&manager.host, Node(&manager.host));
        if id < managers.len() {
            remove(node, id)?;
        }
        node.end("TERM")?;
        host.control("stop")?;
        node.set_up(&["--undo", "--yes"])?;
        if id == 1 {
            let script = r#"cd "$0" && cp "$1" client.keys && rm -r shared/*/ && cp -r "$2"/* shared/ &&
                chown -R wazuh:wazuh shared/*/ && chmod -R ug=rwX,o= shared/*/"#;
            host.machine()?.run("sh", &["-c", script, &host.path("etc"), &keys, &groups])?;
        }
        manager.control("start")?;
    }
    until_workers_have_joined(managers)
}

/// Removes a node. The cluster refuses this until the node's spool has been empty for some seconds, also after a restart.
fn remove(node: Node<'_>, id: usize) -> Result<()> {
    let result = until(&format!("an empty spool on {}", node.0.name), || {
        match node.command(&["cluster", "remove", "--node", &id.to_string()]) {
            Err(error) if error.to_string().contains("no manager has received yet") => Err(error),
            result => Ok(result),
        }
    })?;
    result.map(drop)
}

/// Waits until the master of a Wazuh cluster lists all hosts.
pub(crate) fn until_workers_have_joined(managers: &[Manager]) -> Result<()> {
    until("all workers in the list of the master", || {
        let list = managers[0].host.run("cluster_control", &["-l"])?;
        ensure!(managers.iter().all(|manager| list.contains(&manager.host.name)), "{list}");
        Ok(())
    })
}

fn change_enrollment(hosts: &[&Installation], from: &str, to: &str) -> Result<()> {
    for host in hosts {
        fs::write(host.path(CONFIG), host.read(CONFIG).replace(from, to))?;
    }
    Node(hosts[0]).command(&["cluster", "restart"])?;
    let restarted = for_all(hosts, |host| {
        until(&format!("enrollment on {to} of {}", host.name), || {
            let sockets = host.machine()?.run("ss", &["-Hltn", "sport", "=", ":1515"])?;
            ensure!(sockets.contains(to), "the port has: {sockets}");
            Ok(())
        })?;
        Node(host).until_ready()
    });
    restarted.map(drop)
}
