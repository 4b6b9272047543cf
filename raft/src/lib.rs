//! Raft replication for [`muster_control`]: log, vote, snapshots and connections between nodes.
//!
//! [`Replica`] is the entry point. It proposes changes, reads the state, reports applied changes and changes the
//! membership. [`NodeRpc`] sends requests between nodes without the log. The public interface does not expose openraft,
//! RocksDB or gRPC.

mod backup;
mod bootstrap;
mod change_feed;
mod clock;
mod config;
mod convert;
mod counters;
mod disk_space;
mod engine;
mod envelope;
mod error;
mod fatal;
mod first_election;
#[cfg(test)]
mod golden;
mod key_replacement;
mod leader_contact;
mod leader_failure;
mod leadership_transfer;
mod linearizable_reads;
mod log_retention;
mod membership;
mod node_rpc;
mod notices;
mod openraft_config;
mod peer;
mod peer_service;
mod periodic_tasks;
mod pre_vote_order;
mod proposer;
mod proto;
mod raft_monitor;
mod replica;
mod replica_status;
mod restore_guard;
mod shared_reads;
#[cfg(test)]
mod simulation;
mod start;
mod state_hash;
mod state_machine;
mod status;
mod store;
mod types;
mod view;

pub use backup::{RestoreError, SavedState, check_restore, restore};
pub use change_feed::{ChangeFeedReader, EntryChanges, FeedItem};
pub use config::{ClusterId, MemberConfig, NotAClusterId, PeerTls, ReplicaConfig, Tuning};
pub use counters::{Counter, Counters, Durations};
pub use error::{Fatal, NotApplied, ProposeError, ReadError, StartError};
pub use membership::{Group, MembersChange, MembersError};
pub use node_rpc::{NodeRpc, NodeRpcError, NodeRpcHandler, NodeRpcTopic};
pub use notices::{Notice, Notices};
pub use proposer::Proposed;
pub use replica::Replica;
pub use shared_reads::SharedReads;
pub use status::{Member, NotReady, Role, Status};
pub use view::View;
