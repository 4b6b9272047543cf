//! Raft replication for [`muster_control`]: log, vote, snapshots and connections between nodes.
//!
//! [`Replica`] is the entry point. It proposes changes, reads the state, reports applied changes and changes the
//! membership. [`NodeRpc`] sends requests between nodes without the log. The public interface does not expose openraft,
//! RocksDB or gRPC.
//!
//! `replica` starts the components. `engine` is openraft, which runs on `store` (log and vote), `state_machine` (applied
//! state and snapshots) and `peer` (connections). `peer_service` handles the requests of peers. `proposer`, `reads`,
//! `election`, `membership` and `backup` each implement one subject on top of these.

mod backup;
mod blocking;
mod clock;
mod config;
mod counters;
mod election;
mod encoding;
mod engine;
mod error;
mod fatal;
#[cfg(test)]
mod golden;
mod membership;
mod node_rpc;
mod peer;
mod peer_service;
mod proposer;
mod proto;
mod reads;
mod replica;
#[cfg(test)]
mod simulation;
mod state_machine;
mod status;
mod store;
mod types;

pub use backup::{RestoreError, Salvaged, SavedState, check_restore, cluster_of, restore};
pub use blocking::{keep_spare_thread, runtime_builder};
pub use clock::MAX_CLOCK_SKEW;
pub use config::{ClusterId, MemberConfig, NotAClusterId, PeerTls, Predecessor, ReplicaConfig, Tuning};
pub use counters::{Counter, Counters, Durations};
pub use error::{Fatal, NotApplied, ProposeError, ReadError, StartError};
pub use membership::{Group, HealthPeriod, MembersChange, MembersError};
pub use node_rpc::{NodeRpc, NodeRpcError, NodeRpcHandler, NodeRpcTopic};
pub use peer::listener::wait_for_peer;
pub use proposer::Proposed;
pub use replica::{Progress, Replica, SharedReads, has_data};
pub use state_machine::change_feed::{ChangeFeedReader, EntryChanges, FeedItem};
pub use state_machine::notices::{Notice, Notices};
pub use state_machine::view::View;
pub use status::{Member, NotReady, Role, Status};
