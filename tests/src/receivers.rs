//! Servers that receive the events and notifications of a cluster.

pub(crate) mod analysis_daemon;
pub(crate) mod certificate;
pub(crate) mod mail;
pub(crate) mod tinyproxy;
pub(crate) mod webhook;
