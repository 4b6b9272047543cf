//! Tests of the behaviour of agents, with the minimal manager from `testing`.

mod enrolling;
mod fleets;
mod reconnecting;
mod restarting;
