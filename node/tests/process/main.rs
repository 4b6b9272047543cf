//! Tests of the program: exit codes, output and files.

mod api_keys;
mod certificates;
mod command_line;
mod completion;
mod container_secrets;
mod contexts;
mod dev;
mod enrollment;
mod error_texts;
mod groups;
mod import;
mod json_output;
mod manager_host;
mod manager_setup;
mod mock_api;
mod permissions;
mod power_failure;
mod program;
mod released_data;
mod serve;
mod simulate;
mod staged_changes;
mod usage;
mod user;
