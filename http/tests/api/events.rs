//! Audit records, notifications and streams of changes.

mod audit;
mod audit_log;
mod notifications;
mod records;
mod watch;
