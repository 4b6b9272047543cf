//! Tools for tests of the whole system: node processes on loopback addresses, faults, clients and agents.
//!
//! Start with [`Cluster`]. The tests are in `tests/system`. Each test has its own ports and directory. It waits for
//! conditions with [`until()`], never for a fixed time.
//!
//! A test that is slow, or needs root or another program, says so in its `#[ignore]` attribute: see `tools/test`.

mod clients;
mod cluster;
mod consistency;
mod deployment;
mod faults;
mod growth;
pub mod identity_provider;
mod machine;
mod measurements;
mod receivers;
pub mod runbook;
mod until;

pub use clients::agents::{
    QUICK, enroll, enroll_with, fleet_config, https_fleet_config, light_logging_config, logging_config, until_counted,
};
pub use clients::api::{Api, Delivery};
pub use clients::constant_load::ConstantLoad;
pub use clients::response::{ApiResponse, RequestError};
pub use clients::watch::{Watch, WatchEvent};
pub use cluster::Cluster;
pub use cluster::node::Node;
pub use cluster::node_layout::{NodeLayout, PASSWORD};
pub use cluster::nodes::Nodes;
pub use cluster::ports::Ports;
pub use cluster::settings::Settings;
pub use consistency::checker::ConsistencyChecker;
pub use consistency::every_write::EveryWrite;
pub use consistency::write_outcomes::{WriteOutcome, WriteOutcomes};
pub use deployment::containers::Containers;
pub use deployment::keepalived::Keepalived;
pub use deployment::pods::Pods;
pub use deployment::single_address::SingleAddress;
pub use faults::port_forwarder::{is_port_forwarder, run_port_forwarder};
pub use faults::random::Fault;
pub use faults::restarted_firewall::RestartedFirewall;
pub use faults::test_network::{Host, TestNetwork};
pub use faults::tmpfs::Tmpfs;
pub use faults::wrong_clocks::WrongClocks;
pub use faults::{CpuLimit, Cut, CutMode, Links, SlowDisk};
pub use growth::{Growth, Tolerance};
pub use machine::limits::{limit_file_size, limit_memory_growth, memory_bytes, most_open_files, raise_open_files};
pub use machine::pseudo_terminal::PseudoTerminal;
pub use machine::root::require_root;
pub use measurements::report_duration;
pub use receivers::mail::MailReceiver;
pub use receivers::tinyproxy::Tinyproxy;
pub use receivers::webhook::{WebhookReceiver, WebhookRequest};
pub use until::until;

/// Newest feature level of the last release, which `tools/previous` builds.
pub const RELEASED_LEVEL: muster_control::FeatureLevel = muster_control::FeatureLevel::V0_7;
