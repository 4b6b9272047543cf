//! Tests of the behaviour of agents, with the minimal manager from `testing`.

mod enrollment;
mod fleets;
mod reconnects;
mod restarts;
