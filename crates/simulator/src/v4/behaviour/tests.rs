//! Tests of the behaviour with virtual managers and a virtual clock, without sockets.

mod failover;
mod files;
mod injected_faults;
mod migration;
mod requests;
mod versions;
mod virtual_servers;
