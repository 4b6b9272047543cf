//! The Docker engine of this machine.

use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::cluster::nodes;
use crate::machine::commands::{ROOT, run, text};

/// Checks that a Docker engine responds. A test that calls this has `#[ignore = "needs docker"]`.
///
/// # Panics
/// If none responds, because a test that did not run must not count as passed.
pub(crate) fn require_engine() {
    match output(&["docker", "version"]) {
        Ok(output) => assert!(output.status.success(), "the Docker engine does not respond: {}", text(&output)),
        Err(error) => panic!("this test needs Docker: {error}"),
    }
}

/// Returns the command that starts Docker Compose.
///
/// # Panics
/// If no Docker engine responds, or if Docker Compose is not installed.
pub(crate) fn compose() -> &'static [&'static str] {
    require_engine();
    let commands: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];
    let works =
        |command: &&[&str]| output(&[*command, &["version"]].concat()).is_ok_and(|output| output.status.success());
    commands.into_iter().find(works).expect("Docker Compose is installed")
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
