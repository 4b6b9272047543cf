//! Requests of the web console and of the Wazuh dashboard.

mod console;
mod dashboard;
