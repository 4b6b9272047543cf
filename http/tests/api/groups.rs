//! Groups, their members and their files.

mod agent_conf;
mod changes;
mod files;
mod membership;
mod rules;
mod staging;
mod versions;
mod windows;
