//! Checks the targets of the streams.

use std::path::Path;

use muster_net::host::host_and_port;

use super::{resolve, tls, value};
use crate::config::error::ConfigError;
use crate::config::stream::{DatagramAddress, RawStream, StreamConfig, StreamTarget, StreamTls};

pub(super) fn config(raw: &RawStream, base: &Path) -> Result<StreamConfig, ConfigError> {
    let audit = raw.audit.as_deref().map(|text| target("stream.audit", text, base)).transpose()?;
    let events = raw.events.as_deref().map(|text| target("stream.events", text, base)).transpose()?;
    if let (Some(StreamTarget::File(path)), true) = (&events, audit == events) {
        return Err(value("stream.events", path.display(), "must differ from stream.audit"));
    }
    let is_tls = |target: &StreamTarget| matches!(target, StreamTarget::Connection { uses_tls: true, .. });
    let needs_tls = audit.iter().chain(&events).any(is_tls);
    let ca = raw.ca.as_ref().map(|path| resolve("stream.ca", path, base)).transpose()?;
    let certificate = tls("stream.certificate", "stream.key", &raw.certificate, &raw.key, base)?;
    let tls = match ca {
        Some(ca) if needs_tls => Some(StreamTls { ca, certificate }),
        None if needs_tls => {
            return Err(value("stream.ca", "missing", "required with a target that begins with tls://"));
        }
        None if certificate.is_none() => None,
        // The connection would not be encrypted as expected.
        _ => return Err(value("stream.ca", "a file", "no target begins with tls://, so it would have no effect")),
    };
    Ok(StreamConfig { audit, events, tls })
}

/// Parses a target: a path, or the address of a syslog receiver.
fn target(key: &'static str, text: &str, base: &Path) -> Result<StreamTarget, ConfigError> {
    if let Some(path) = text.strip_prefix("unix:") {
        return Ok(StreamTarget::Datagrams(DatagramAddress::Unix(resolve(key, Path::new(path), base)?)));
    }
    let Some((scheme, address)) = text.split_once("://") else {
        return resolve(key, Path::new(text), base).map(StreamTarget::File);
    };
    let address = || host_and_port(address).map_err(|rule| value(key, format!("{text:?}"), rule.to_string()));
    match scheme {
        "udp" => Ok(StreamTarget::Datagrams(DatagramAddress::Udp(address()?))),
        "tcp" | "tls" => Ok(StreamTarget::Connection { address: address()?, uses_tls: scheme == "tls" }),
        _ => Err(value(key, format!("{text:?}"), "expected a path, or unix:, udp://, tcp:// or tls://")),
    }
}
