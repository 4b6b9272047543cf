//! The API and its clients, and what a cluster sends to other systems.

mod api_keys;
mod clients;
mod config;
mod console;
mod dashboard;
mod floods;
mod identical_responses;
mod notifications;
mod permissions;
mod revocation;
mod rsyslog;
mod single_sign_on;
mod streams;
mod terminal;
mod watch;
mod wazuh_fixtures;
mod write_outcomes;
