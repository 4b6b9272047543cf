//! Tests of the parser and the validator for `agent.conf`.

mod daemon_stops;
mod docs;
mod findings;
mod invalid_input;
mod options;
mod vectors;
