//! A cluster with a gateway for Wazuh 5.x, and requests to it.

mod client;
mod manager;
mod site;

pub(crate) use client::{Reply, Request, Tls};
pub(crate) use manager::StandIn;
pub(crate) use site::{Identity, SharedConfig, Site};
