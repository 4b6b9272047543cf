//! The Docker engine of this machine.

use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::cluster::nodes;
use crate::machine::commands::{ROOT, run, text};

/// Returns whether there is a Docker engine. If not, it prints the reason, and the test skips what needs the engine.
///
/// # Panics
/// With `CI=true` if the engine does not respond, because a skipped test must not count as passed there.
pub(crate) fn has_engine() -> bool {
    let has_socket = std::env::var_os("DOCKER_HOST").is_some() || Path::new("/var/run/docker.sock").exists();
    match output(&["docker", "version"]) {
        Ok(output) if output.status.success() => return true,
        Ok(output) if has_socket => skip(&format!("the Docker engine does not respond: {}", text(&output))),
        _ => eprintln!("skipped: there is no Docker engine"),
    }
    false
}

/// Returns the command that starts Docker Compose. If there is none, it prints the reason, like [`has_engine`].
///
/// # Panics
/// With `CI=true` if there is an engine without Docker Compose, or if the engine does not respond.
pub(crate) fn compose() -> Option<&'static [&'static str]> {
    if !has_engine() {
        return None;
    }
    let ways: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];
    let is_there = |way: &&[&str]| output(&[*way, &["version"]].concat()).is_ok_and(|output| output.status.success());
    let found = ways.into_iter().find(is_there);
    if found.is_none() {
        skip("Docker Compose is not installed");
    }
    found
}

/// Builds a container image with this program.
///
/// # Panics
/// If this fails.
pub(crate) fn build_image(name: &str, program: &Path) {
    run(Command::new("tools/image").current_dir(ROOT).arg(name).arg(program));
}

/// Prints the end of a container's log, and saves all of it in `directory`. The command `logs` returns the log.
pub(crate) fn keep_log(container: &str, logs: &mut Command, directory: &Path) {
    let log = logs.output().map_or_else(|error| error.to_string(), |output| text(&output));
    nodes::show(container, &log);
    fs::write(directory.join(container).with_extension("log"), log).ok();
}

fn output(command: &[&str]) -> std::io::Result<Output> {
    Command::new(command[0]).args(&command[1..]).stdin(Stdio::null()).output()
}

/// Prints why a test is skipped although there is a Docker engine.
fn skip(why: &str) {
    let is_ci = std::env::var_os("CI").is_some_and(|value| value == "true");
    assert!(!is_ci, "Docker does not work: {why}");
    eprintln!("skipped: {why}");
}
