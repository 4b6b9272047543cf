//! Groups, their members and their files.

mod agent_conf;
mod changes;
mod config;
mod files;
mod membership;
mod rules;
mod staging;
mod versions;
mod windows;
