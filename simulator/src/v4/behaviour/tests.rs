//! Tests of the behaviour with virtual managers and a virtual clock, without sockets.

mod failing_over;
mod files;
mod migrating;
mod offending;
mod requests;
mod versions;
mod virtual_servers;
