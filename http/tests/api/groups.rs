//! Groups, their members and their files.

mod agent_conf;
mod audit_outcomes;
mod changes;
mod config;
mod files;
mod membership;
mod plans;
mod rules;
mod secrets;
mod staging;
mod versions;
mod windows;
