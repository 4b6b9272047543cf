//! Messages of `muster dev`.

use std::net::TcpListener;
use std::path::Path;

use muster_simulator::Fleet;

use super::child::{Ended, Node};
use super::fleet::StartedFleet;
use super::layout::Layout;
use crate::failure::{Exit, Failure};

/// Adds a hint to the error for a port in use. An existing cluster cannot change its ports.
pub(super) fn taken(failure: Failure, layout: &Layout) -> Failure {
    let hint = if layout.is_founded() {
        "if you restarted a node of this cluster yourself, stop it first"
    } else {
        "use other ports, for example: muster dev --base-port 20000"
    };
    Failure::message(Exit::Port, format!("{failure}; {hint}"))
}

/// Reports that the processes run. They are not ready yet.
pub(super) fn started(nodes: &[Node]) {
    let pids: Vec<String> = nodes.iter().map(|node| format!("node-{} pid {}", node.number, node.pid)).collect();
    eprintln!("starting: {}", pids.join(", "));
}

/// Reports the result of the start, and how to use the cluster.
pub(super) fn ready(layout: &Layout, started: &anyhow::Result<Option<StartedFleet>>) {
    match started {
        Ok(Some(StartedFleet { fleet, has_settled: false })) => {
            println!(
                "\nThe nodes are running, but some agents are not connected or not synced. `muster problems` may show why."
            );
            println!("{}", greeting(layout, Some(fleet)));
        }
        Ok(started) => println!("\nThe cluster is ready.\n{}", greeting(layout, started.as_ref().map(|it| &it.fleet))),
        Err(error) => println!("{}\nThe simulated agents could not start: {error:#}", greeting(layout, None)),
    }
}

/// Reports that a node has ended unexpectedly.
pub(super) fn died(end: &Ended, program: &Path, layout: &Layout) {
    let place = layout.node(end.number);
    eprintln!("node-{} exited: {}; see its log: {}", end.number, end.status, place.log.display());
    if let Some(line) = last_line(&place.log) {
        eprintln!("  last line: {line}");
    }
    eprintln!("  restart it: {} serve --config {}", program.display(), place.config.display());
    eprintln!("  you then have to stop that node yourself");
}

/// Reports the nodes that still run after all others have stopped, because the user restarted them.
pub(super) fn left(layout: &Layout) {
    for node in layout.nodes().filter(|node| TcpListener::bind(node.peers).is_err()) {
        eprintln!(
            "node-{} is still running, because you restarted it yourself; stop it with Ctrl-C in its terminal",
            node.number
        );
    }
}

fn last_line(log: &Path) -> Option<String> {
    let text = std::fs::read(log).ok()?;
    let tail = String::from_utf8_lossy(&text[text.len().saturating_sub(4096)..]).into_owned();
    tail.lines().rfind(|line| !line.is_empty()).map(str::to_owned)
}

fn greeting(layout: &Layout, fleet: Option<&Fleet>) -> String {
    let nodes: Vec<_> = layout.nodes().collect();
    let mut text = String::from("\n  NODE  API                      AGENTS           ENROLLMENT\n");
    for node in &nodes {
        let [api, channel, enrollment] = [node.api, node.channel, node.enrollment];
        text += &format!("  {:<5} https://{api:<16} {channel:<16} {enrollment}\n", node.number);
    }
    let join = |address: fn(&super::layout::NodeLayout) -> std::net::SocketAddr| {
        nodes.iter().map(|node| address(node).to_string()).collect::<Vec<_>>().join(",")
    };
    // The defaults of `muster simulate` are the default ports of a development cluster.
    let servers = if layout.has_default_ports() {
        String::new()
    } else {
        format!(" --nodes {} --enroll {}", join(|node| node.channel), join(|node| node.enrollment))
    };
    let add_agents = if let Some(fleet) = fleet {
        let (all, online) = (fleet.agents().len(), fleet.stats().online());
        text += &format!("\n  simulated agents: {all}; connected: {online}");
        "cluster status".to_owned()
    } else {
        format!("simulate --agents 100{servers} &")
    };
    let password = layout.password();
    let certificate = layout.server_certificate();
    let logs = layout.dir().join("node-*/muster.log");
    text += &format!(
        "\n  web console https://{first}/ (accept the browser's warning about the self-signed certificate)\n  \
         user wazuh, password in {password}, certificate {certificate}, logs {logs}\n\
         \nTry, in another terminal:\n\
         \n  {program} login {first} --ca {certificate} --password-file {password}\n  \
         {program} {add_agents}\n  \
         {program} agents list\n  \
         {program} agents restart --all\n  \
         {program} drill    # tests the failover, and says PASS or FAIL\n\
         \nOr use the API:\n\
         \n  TOKEN=$(curl -s --cacert {certificate} -u \"wazuh:$(cat {password})\" -X POST \
         \"https://{first}/security/user/authenticate?raw=true\")\n  \
         curl -s --cacert {certificate} -H \"Authorization: Bearer $TOKEN\" \"https://{second}/agents?pretty=true\"\n  \
         curl -s --cacert {certificate} -H \"Authorization: Bearer $TOKEN\" -X PUT \
         \"https://{last}/agents/restart?pretty=true\"\n\
         \nTo see a failover, kill a node (kill -9 PID) and keep working. Ctrl-C stops all nodes, except \
         those that you restarted yourself. The data is kept.\n",
        password = password.display(),
        certificate = certificate.display(),
        logs = logs.display(),
        first = nodes[0].api,
        second = nodes[1].api,
        last = nodes[2].api,
        program = program(),
    );
    text
}

/// Returns the shortest path by which the user can run this program.
fn program() -> String {
    let Ok(program) = std::env::current_exe() else { return "muster".to_owned() };
    let here = std::env::current_dir().unwrap_or_default();
    program.strip_prefix(here).unwrap_or(&program).display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn greeting_shows_addresses_password_and_examples() {
        let text = greeting(&Layout::new(".muster".into(), None), None);
        for piece in [
            "https://127.0.0.1:55020",
            "web console https://127.0.0.1:55000/ ",
            "127.0.0.1:1534",
            ".muster/password",
            "security/user/authenticate?raw=true",
            " login 127.0.0.1:55000 --ca .muster/server.pem ",
            "simulate --agents 100 &\n",
            " drill ",
            "-X PUT \"https://127.0.0.1:55020/agents/restart",
        ] {
            assert!(text.contains(piece), "{piece} in {text}");
        }
    }

    #[test]
    fn simulate_example_names_non_default_ports() {
        let text = greeting(&Layout::new(".muster".into(), Some(20000)), None);
        let servers = "--nodes 127.0.0.1:20004,127.0.0.1:20014,127.0.0.1:20024 --enroll 127.0.0.1:20005,";
        assert!(text.contains(servers), "{text}");
    }
}
