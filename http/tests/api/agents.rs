//! Agents: registration, lists, counts and what they report.

mod add_command;
mod enrollment_tokens;
mod import;
mod inventory;
mod labels;
mod lifecycle;
mod names;
mod queries;
mod runtime_info;
mod scans;
mod summary;
