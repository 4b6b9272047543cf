//! The deployments of `deploy/`.

mod chart;
pub(crate) mod containers;
mod trial;
