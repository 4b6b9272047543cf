//! A cluster with gateways for Wazuh 4.x, and agents that connect to it.

mod agent;
mod release;
mod site;
mod tls;
mod transport;

pub(crate) use agent::{Agent, Dialect, Pushed};
pub(crate) use release::Release;
pub(crate) use site::Site;
pub(crate) use tls::{Authority, Credentials, Tls, records};
pub(crate) use transport::{Transport, Wire};
