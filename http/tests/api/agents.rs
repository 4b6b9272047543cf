//! Agents: registration, lists, counts and what they report.

mod enrollment_tokens;
mod import;
mod inventory;
mod lifecycle;
mod queries;
mod runtime_info;
mod scans;
mod summary;
