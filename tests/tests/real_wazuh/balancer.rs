//! HAProxy in front of port 1514, with the configuration that users get.

use std::net::Ipv4Addr;

use anyhow::Result;

use crate::machine::Machine;

const CONFIG: &str = include_str!("../../../deploy/haproxy.cfg");

/// The sections of that file that serve port 1514.
const SECTIONS: [&str; 4] = ["defaults", "resolvers", "backend wazuh-agents", "listen agents"];

/// Returns the configuration for up to three nodes. It ends inside the section for agents.
pub(crate) fn config(nodes: impl IntoIterator<Item = Ipv4Addr>) -> String {
    let sections = SECTIONS.iter().filter_map(|name| CONFIG.split("\n\n").find(|section| section.starts_with(name)));
    let mut config = sections.collect::<Vec<_>>().join("\n\n");
    for (id, address) in (1..).zip(nodes) {
        config = config.replace(&format!("node-{id}:"), &format!("{address}:"));
    }
    let is_unused_server = |line: &str| line.split(' ').any(|word| word.starts_with("node-") && word.contains(':'));
    config.lines().filter(|line| !is_unused_server(line)).flat_map(|line| [line, "\n"]).collect()
}

/// Writes the configuration to `path`, and returns when the ports are open.
pub(crate) fn start(machine: &Machine, path: &str, config: &str) -> Result<()> {
    std::fs::write(path, config)?;
    // By default, it reserves memory for as many connections as the host allows.
    machine.run("haproxy", &["-D", "-n", "100", "-f", path]).map(drop)
}
