//! Tests of the parser and the validator for `agent.conf`.

mod docs;
mod findings;
mod hostile;
mod vectors;
