//! Servers that receive the notifications of a cluster.

pub(crate) mod certificate;
pub(crate) mod mail;
pub(crate) mod tinyproxy;
pub(crate) mod webhook;
