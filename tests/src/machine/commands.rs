//! Commands that tests run on this machine.

use std::process::{Command, Output, Stdio};

/// Root directory of the repository.
pub(crate) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Runs a command and returns its output.
///
/// # Panics
/// If the command fails.
pub(crate) fn run(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {}", text(&output));
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// Runs a command at the end of a test. It prints an error and does not panic, because the test may have failed before.
pub(crate) fn clean_up(command: &mut Command) {
    match command.output() {
        Ok(output) if output.status.success() => {}
        other => eprintln!("{command:?}: {other:?}"),
    }
}

/// Returns the output of a command with its errors.
pub(crate) fn text(output: &Output) -> String {
    [&output.stdout, &output.stderr].map(|printed| String::from_utf8_lossy(printed).into_owned()).concat()
}
