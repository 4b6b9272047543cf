//! The commands for daily work at a terminal.

mod sso;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use muster_simulator::Agent;
use muster_tests::{Cluster, PASSWORD, PseudoTerminal, QUICK, Settings, enroll, fleet_config, until};

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

/// Width of a narrow terminal.
const COLUMNS: u16 = 40;

/// Begins a line again: the cursor returns, and the terminal clears the row.
const OVERWRITE: &str = "\r\x1b[K";

/// Returns a command of a user whose login is in this directory.
fn muster(home: &Path, line: &str) -> Command {
    let mut command = Command::new(PROGRAM);
    command.args(line.split(' ')).env("XDG_CONFIG_HOME", home).env("TERM", "xterm");
    for name in ["MUSTER_PASSWORD", "MUSTER_CONTEXT", "NO_COLOR", "CLICOLOR", "CLICOLOR_FORCE", "CI"] {
        command.env_remove(name);
    }
    command
}

/// Logs in with a password that the user types.
async fn log_in(cluster: &Cluster, home: &Path) {
    let (api, certificate) = (cluster.node(0).layout().api, cluster.server_certificate());
    let line = format!("login https://{api} --ca {}", certificate.display());
    let mut terminal = PseudoTerminal::start(COLUMNS, &muster(home, &line));
    terminal.shows("Password for wazuh: ").await;
    terminal.hides_keys().await;
    terminal.type_keys(&format!("{PASSWORD}\n"));
    let (code, output) = terminal.ended().await;
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("logged in as wazuh") && !output.contains(PASSWORD), "{output}");
}

async fn active(cluster: &Cluster, agents: u64) {
    until("the agents are active", DEADLINE, async || {
        let response = cluster.api(0).get("/agents/summary/status").await.map_err(|error| format!("{error:?}"))?;
        let is_active = response.body["data"]["connection"]["active"] == agents;
        if is_active { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_progress_fits_one_line_of_a_narrow_terminal() {
    let home = tempfile::tempdir().expect("the directory is accessible");
    let cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    log_in(&cluster, home.path()).await;
    let config = fleet_config(&cluster, QUICK);
    let identities = enroll(&cluster, "web", 2).await;
    let _agents: Vec<Agent> =
        identities.into_iter().map(|identity| Agent::start(config.clone(), identity, 0, None)).collect();
    let response = async |columns: u16, keys: &str| {
        active(&cluster, 2).await;
        let mut terminal = PseudoTerminal::start(columns, &muster(home.path(), "agents restart --all"));
        terminal.shows("ID   NAME\r\n001  web").await;
        terminal.shows("restart 2 agents? [y/N] ").await;
        terminal.type_keys(keys);
        terminal.ended().await
    };
    let (code, output) = response(COLUMNS, "n\n").await;
    assert_eq!((code, output.contains("nothing was changed")), (Some(1), true), "{output}");
    assert!(cluster.api(0).commands().await.is_empty());

    let (code, output) = response(COLUMNS, "y\n").await;
    assert_eq!(code, Some(0), "{output}");
    assert!(output.ends_with(&format!("{OVERWRITE}finished: 2 confirmed\r\n")), "{output:?}");
    let rows: Vec<&str> = output.split(OVERWRITE).skip(1).collect();
    assert!(rows.len() > 1 && rows.iter().all(|row| row.trim_end().len() < usize::from(COLUMNS)), "{output:?}");

    // This terminal is too narrow for the progress, but the last line is whole.
    let (code, output) = response(20, "y\n").await;
    assert_eq!(code, Some(0), "{output}");
    assert!(
        output.contains(&format!("{OVERWRITE}finished: 2 conf...{OVERWRITE}finished: 2 confirmed\r\n")),
        "{output:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_c_ends_the_display_and_the_command_continues() {
    let home = tempfile::tempdir().expect("the directory is accessible");
    let cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    log_in(&cluster, home.path()).await;
    enroll(&cluster, "offline", 1).await;

    let interrupt = async |command: &Command| {
        let mut terminal = PseudoTerminal::start(COLUMNS, command);
        terminal.shows("waiting for agents: 1 ").await;
        terminal.type_keys("\x03");
        let (code, output) = terminal.ended().await;
        assert_eq!(code, Some(1), "{output}");
        output
    };
    let output = interrupt(&muster(home.path(), "agents restart 1 --wait-for-offline")).await;
    let ids = cluster.api(0).commands().await;
    let [id] = ids[..] else { panic!("{ids:?}: {output}") };
    let resume = format!("commands show {id} --follow");
    assert!(output.contains(&format!("muster {resume}")), "{output}");
    assert_eq!(cluster.api(0).commands_open().await, Ok(1));

    // A terminal without control sequences gets whole lines.
    let mut command = muster(home.path(), &resume);
    let output = interrupt(command.env("TERM", "dumb")).await;
    assert!(!output.contains('\x1b') && output.contains("waiting for agents: 1 "), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_file_cannot_control_the_terminal() {
    let home = tempfile::tempdir().expect("the directory is accessible");
    let cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    log_in(&cluster, home.path()).await;
    let run = async |line: &str| PseudoTerminal::start(COLUMNS, &muster(home.path(), line)).ended().await;
    let file = home.path().join("agent.conf");
    std::fs::write(&file, "<agent_config>\n\t<!-- \x1b[2J\u{9b}\u{202e} -->\n</agent_config>\n").expect("a file");
    let (code, output) = run(&format!("groups configure default {}", file.display())).await;
    assert_eq!(code, Some(0), "{output}");
    let (_, output) = run("groups show default agent.conf").await;
    assert_eq!(output, "<agent_config>\r\n\t<!-- \\u001b[2J\\u009b\\u202e -->\r\n</agent_config>\r\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_fits_the_terminal_and_a_pipe_gets_all() {
    let home = tempfile::tempdir().expect("the directory is accessible");
    let cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    log_in(&cluster, home.path()).await;
    let run = async |line: &str| PseudoTerminal::start(COLUMNS, &muster(home.path(), line)).ended().await.1;
    let name = "web".repeat(40);
    run(&format!("agents register {name}")).await;
    let fitted = run("agents list").await;
    assert!(fitted.lines().all(|line| line.chars().count() <= usize::from(COLUMNS)), "{fitted}");
    assert!(fitted.contains("webweb") && fitted.contains("--wide shows"), "{fitted}");
    assert!(run("agents list --wide").await.contains(&name));
    let piped = muster(home.path(), "agents list").output().expect("the program runs");
    assert!(String::from_utf8_lossy(&piped.stdout).contains(&name), "{piped:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_or_removal_of_nodes_asks_at_a_terminal() {
    let home = tempfile::tempdir().expect("the directory is accessible");
    let cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    cluster.at_newest_level().await;
    log_in(&cluster, home.path()).await;
    for (line, question) in [
        ("cluster restart", "restart all nodes, one at a time? [y/N] "),
        ("cluster restart --node 1", "restart node-1?"),
        ("cluster remove --node 1", "), which can never join again? [y/N] "),
    ] {
        let mut terminal = PseudoTerminal::start(COLUMNS, &muster(home.path(), line));
        terminal.shows(question).await;
        terminal.type_keys("n\n");
        let (code, output) = terminal.ended().await;
        assert_eq!((code, output.contains("nothing was changed")), (Some(1), true), "{output}");
    }
}

#[tokio::test]
async fn colours_are_used_only_if_the_terminal_supports_them() {
    let home = tempfile::tempdir().expect("the directory is accessible");
    for (name, value, has_colours) in [("TERM", "xterm", true), ("NO_COLOR", "1", false), ("TERM", "dumb", false)] {
        let mut command = muster(home.path(), "agents --help");
        let (code, output) = PseudoTerminal::start(COLUMNS, command.env(name, value)).ended().await;
        assert_eq!((code, output.contains('\x1b')), (Some(0), has_colours), "{name}={value}: {output}");
    }
}
