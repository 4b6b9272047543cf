//! Audit records, notifications and streams of changes.

mod audit;
mod audit_log;
mod backups;
mod notifications;
mod overview;
mod records;
mod watch;
