//! Audit records, notifications and streams of changes.

mod audit;
mod audit_log;
mod notifications;
mod overview;
mod records;
mod watch;
