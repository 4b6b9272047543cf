//! The encoding of stored data and of peer messages. `proto/` has the message definitions.

pub(crate) mod convert;
pub(crate) mod envelope;
