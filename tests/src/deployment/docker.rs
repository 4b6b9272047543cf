//! The Docker engine of this machine.

use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::cluster::nodes;
use crate::machine::commands::{ROOT, run, text};

/// Script that builds the image `$0` in the directory `$1`. A static BusyBox has no libraries.
const BUSYBOX_IMAGE: &str = r#"
busybox=$(command -v busybox) || { echo "this test needs the package busybox" >&2; exit 1; }
umask 022
mkdir -p "$1/bin"
for program in $(busybox --list); do ln -s busybox "$1/bin/$program"; done
cp --remove-destination "$busybox" "$1/bin/busybox"
for library in $(ldd "$busybox" | grep -o '/[^ ]*'); do cp --dereference --parents "$library" "$1"; done
tar -c -C "$1" . | docker import --change 'ENV PATH=/bin' - "$0"
"#;

/// Checks that a Docker engine responds. A test that calls this belongs in a module `needs_docker`.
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

/// Builds an image with the BusyBox of this machine, because tests use no registry. It fills the new directory `root`.
///
/// # Panics
/// If BusyBox is not installed.
pub(crate) fn build_busybox_image(name: &str, root: &Path) {
    run(Command::new("bash").args(["-euo", "pipefail", "-c", BUSYBOX_IMAGE, name]).arg(root));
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
