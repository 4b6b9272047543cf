//! Exit codes for the errors of the parts of a node.

use std::fmt;
use std::process::ExitCode;

use muster_raft::{Fatal, RestoreError, StartError};

pub(crate) use muster_cli::Exit;

use crate::config::ConfigError;

/// Start of the line with which the program reports a failure.
pub(crate) const PREFIX: &str = "muster: ";

/// Returns a line of another muster process without [`PREFIX`], so that it can be part of an error of this process.
pub(crate) fn without_prefix(line: &str) -> &str {
    line.strip_prefix(PREFIX).unwrap_or(line)
}

/// Error message and exit code of the process. It adds conversions from the errors of the server crates to
/// [`muster_cli::Failure`], which does not know these crates.
#[derive(Debug)]
pub(crate) struct Failure(muster_cli::Failure);

impl Failure {
    /// Creates a failure from an error. The message includes all causes.
    pub(crate) fn new(exit: Exit, cause: impl Into<anyhow::Error>) -> Self {
        Self(muster_cli::Failure::new(exit, cause))
    }

    /// Creates the failure of a command that uses the API. The exit code shows whether the cluster can be used.
    pub(crate) fn of_request(cause: anyhow::Error) -> Self {
        Self(muster_cli::Failure::of_request(cause))
    }

    /// Creates a failure with this message.
    pub(crate) fn message(exit: Exit, message: impl fmt::Display) -> Self {
        Self(muster_cli::Failure::message(exit, message))
    }

    /// Returns whether the cluster has removed this node.
    pub(crate) fn is_removal(&self) -> bool {
        self.code() == ExitCode::from(Exit::Removed as u8)
    }

    /// Returns the exit code of the process.
    pub(crate) fn code(&self) -> ExitCode {
        self.0.code()
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl From<muster_cli::Failure> for Failure {
    fn from(failure: muster_cli::Failure) -> Self {
        Self(failure)
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Self::message(Exit::Usage, error)
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        let exit = match &error {
            StartError::Config(_) | StartError::Tls(_) | StartError::NotAMember { .. } => Exit::Usage,
            StartError::CertificateTime(_) => Exit::Temporary,
            StartError::Listen { .. } => Exit::Port,
            StartError::InUse(_)
            | StartError::OtherCluster { .. }
            | StartError::OtherNode { .. }
            | StartError::UnknownFormat { .. }
            | StartError::WipedDisk { .. }
            | StartError::SecondCluster { .. }
            | StartError::RestoredDisk { .. }
            | StartError::Damaged(_) => Exit::Data,
            StartError::Disk { .. } => Exit::Disk,
            StartError::Removed { .. } => Exit::Removed,
            StartError::Threads(_) | StartError::Stopped => Exit::Other,
            StartError::Consensus(_) => Exit::Software,
            StartError::Failed(fatal) => return fatal.clone().into(),
        };
        Self::new(exit, error)
    }
}

impl From<RestoreError> for Failure {
    fn from(error: RestoreError) -> Self {
        let exit = match &error {
            RestoreError::SameCluster(_) | RestoreError::UnknownCluster => Exit::Usage,
            RestoreError::Exists(_) => Exit::Data,
            RestoreError::Disk { .. } => Exit::Disk,
        };
        Self::new(exit, error)
    }
}

impl From<Fatal> for Failure {
    fn from(fatal: Fatal) -> Self {
        let exit = match &fatal {
            Fatal::Disk(_) => Exit::Disk,
            Fatal::Data(_) => Exit::Data,
            Fatal::Config(_) | Fatal::NotAMember(_) => Exit::Usage,
            Fatal::Removed(_) => Exit::Removed,
            Fatal::Software(_) => Exit::Software,
        };
        Self::new(exit, fatal)
    }
}

impl From<muster_gateway::v4::StartError> for Failure {
    fn from(error: muster_gateway::v4::StartError) -> Self {
        let exit = match &error {
            muster_gateway::v4::StartError::Listen { .. } | muster_gateway::v4::StartError::Answers { .. } => {
                Exit::Port
            }
            muster_gateway::v4::StartError::Thread(_) => Exit::Other,
        };
        Self::new(exit, error)
    }
}

impl From<muster_gateway::v5::StartError> for Failure {
    fn from(error: muster_gateway::v5::StartError) -> Self {
        let exit = match &error {
            muster_gateway::v5::StartError::Listen { .. } => Exit::Port,
            muster_gateway::v5::StartError::Tls(_) => Exit::Usage,
            muster_gateway::v5::StartError::Spool(_) => Exit::Other,
        };
        Self::new(exit, error)
    }
}

impl From<muster_notify::ReceiverError> for Failure {
    fn from(error: muster_notify::ReceiverError) -> Self {
        Self::new(Exit::Usage, error)
    }
}

impl From<muster_http::StartError> for Failure {
    fn from(error: muster_http::StartError) -> Self {
        let exit = match &error {
            muster_http::StartError::Tls(_)
            | muster_http::StartError::Upstream(_)
            | muster_http::StartError::Oidc(_) => Exit::Usage,
            muster_http::StartError::Listen { .. } => Exit::Port,
            muster_http::StartError::Passwords(_) => Exit::Other,
        };
        Self::new(exit, error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fatal_error_decides_the_exit_code() {
        let why = || "why".to_owned();
        for (fatal, exit) in [
            (Fatal::Disk(why()), Exit::Disk),
            (Fatal::Data(why()), Exit::Data),
            (Fatal::Config(why()), Exit::Usage),
            (Fatal::NotAMember(why()), Exit::Usage),
            (Fatal::Removed(why()), Exit::Removed),
            (Fatal::Software(why()), Exit::Software),
        ] {
            assert_eq!(Failure::from(fatal).code(), ExitCode::from(exit as u8));
        }
    }
}
