//! Connections between nodes: identities, transport and messages.

mod append_stream;
mod certificate;
mod client;
mod handshake_limit;
pub(crate) mod listener;
mod network;
mod pace;
pub(crate) mod pre_vote_order;
mod probe;
pub(crate) mod replacement;
pub(crate) mod request_metadata;
mod request_stream;
pub(crate) mod restore_guard;
pub(crate) mod snapshot_transfer;
mod tls;

pub(crate) use client::{PeerClient, Peers, never_arrived};
pub(crate) use listener::{PeerStream, incoming};
pub(crate) use network::Network;
pub(crate) use probe::{Passes, probe, probe_sizes};
pub(crate) use request_stream::NoResponse;
#[cfg(test)]
pub(crate) use snapshot_transfer::receive_snapshot;

pub(crate) use tls::{ClientTls, ServerTls};

/// Size limit for messages between peers: 64 MiB. This is twice the largest change that can be configured, so every
/// entry fits.
pub(crate) const MESSAGE_BYTES_MAX: usize = 64 << 20;
