//! Mistakes on the command line that clap cannot detect.

/// Mistake on the command line that only the command itself can detect. Its exit code is [`Exit::Usage`](crate::Exit::Usage).
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct UsageError(pub String);
