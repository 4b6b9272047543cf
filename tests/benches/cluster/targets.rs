//! The parts that `docs/reference/performance.md` reports. Each starts its own clusters, and compares the program with
//! the last release if its build is known.

pub(crate) mod comparison;
mod etcd;
pub(crate) mod events;
mod installation;
pub(crate) mod join;
mod manager;
pub(crate) mod memory;
pub(crate) mod million;
pub(crate) mod restart;
mod wazuh;
