//! Errors that end the process: one line on standard error, and an exit code that shows what to do.

use std::fmt;
use std::process::ExitCode;

use muster_api::client::is_unavailable;

use crate::input::UsageError;

/// Exit codes. They follow sysexits.h where it has a suitable code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    /// Any other error.
    Other = 1,
    /// `muster config diff` has found changes, `muster cluster impact` a host that must not fail, or `muster drill` a flaw.
    Drift = 2,
    /// Wrong usage or configuration. The user has to change it.
    Usage = 64,
    /// The data directory belongs to another node, is damaged, was erased or is an older copy. An operator has to put
    /// back the data or replace the node. `muster import` returns this code if a file is damaged, or its data conflicts
    /// with the cluster. Commands for groups return it if agents would reject a file, or if a change was rolled back.
    Data = 65,
    /// A port is in use, or an address does not belong to this machine. Commands for agents, groups and users return
    /// this code if no node answers.
    Port = 69,
    /// Internal error of the consensus or the protocol.
    Software = 70,
    /// The disk has failed or is full.
    Disk = 74,
    /// The certificate of the node is not valid at this time. A later start may work, after the clock has been set.
    Temporary = 75,
    /// The cluster has removed the node. A restart does not help.
    Removed = 77,
}

/// A staged change that the user has waited for was rolled back.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct RolledBack(pub(crate) String);

/// A check has run, and has found what it looks for.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Found(pub(crate) String);

/// Error message and exit code of the process.
#[derive(Debug)]
pub struct Failure {
    exit: Exit,
    message: String,
    /// Messages of another program, which follow on lines of their own.
    details: Vec<String>,
}

impl Failure {
    /// Creates a failure from an error. The message includes all causes.
    pub fn new(exit: Exit, cause: impl Into<anyhow::Error>) -> Self {
        let cause = cause.into();
        let exit = if cause.is::<UsageError>() {
            Exit::Usage
        } else if cause.is::<RolledBack>() {
            Exit::Data
        } else if cause.is::<Found>() {
            Exit::Drift
        } else {
            exit
        };
        Self { exit, message: format!("{cause:#}"), details: Vec::new() }
    }

    /// Creates the failure of a command that uses the API. The exit code shows whether the cluster can be used.
    pub fn of_request(cause: anyhow::Error) -> Self {
        Self::new(if is_unavailable(&cause) { Exit::Port } else { Exit::Other }, cause)
    }

    /// Creates a failure with this message.
    pub fn message(exit: Exit, message: impl fmt::Display) -> Self {
        Self { exit, message: message.to_string(), details: Vec::new() }
    }

    /// Adds messages of another program, each on a line of its own.
    pub(crate) fn with_details(self, details: Vec<String>) -> Self {
        Self { details, ..self }
    }

    /// Returns the exit code of the process.
    pub fn code(&self) -> ExitCode {
        ExitCode::from(self.exit as u8)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines = self.message.lines().map(str::trim).filter(|line| !line.is_empty());
        f.write_str(lines.next().unwrap_or("failed"))?;
        lines.try_for_each(|line| write!(f, "; {line}"))?;
        self.details.iter().try_for_each(|detail| write!(f, "\n  {detail}"))
    }
}

#[cfg(test)]
mod tests {
    use muster_api::client::Refusal;
    use reqwest::StatusCode;

    use super::*;

    #[test]
    fn usage_error_has_its_own_exit_code() {
        let mistake = || anyhow::Error::new(UsageError("no agents selected".to_owned())).context("restart");
        assert_eq!(Failure::new(Exit::Other, mistake()).exit, Exit::Usage);
        assert_eq!(Failure::of_request(mistake()).exit, Exit::Usage);
        assert_eq!(Failure::of_request(anyhow::Error::msg("refused")).exit, Exit::Other);
        let no_majority = Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "no majority");
        assert_eq!(Failure::of_request(anyhow::Error::new(no_majority).context("/agents")).exit, Exit::Port);
    }

    #[test]
    fn a_failure_is_one_line_and_its_details() {
        let failure = Failure::message(Exit::Usage, "first\n  second\n\nthird\n");
        assert_eq!(failure.to_string(), "first; second; third");
        assert_eq!(failure.with_details(vec!["cause".to_owned()]).to_string(), "first; second; third\n  cause");
    }
}
