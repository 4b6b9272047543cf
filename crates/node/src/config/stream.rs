//! Section `[stream]`: copies of the audit log and of all events for other systems.

use std::path::PathBuf;

use muster_net::host::host_and_port;
use muster_net::settings::{InvalidSetting, Key, Plain, Setting};
use muster_net::{section, setting};

use super::error::missing;
use super::tls_files::TlsFiles;

section! {
    pub(super) struct StreamSection {
        audit: Option<StreamTarget> as Target = None;
        events: Option<StreamTarget> as Target = None;
        ca: Option<PathBuf> = None;
        #[sharing = Local]
        certificate: Option<PathBuf> = None;
        #[sharing = Local]
        key: Option<PathBuf> = None;
    }
}

setting!(from StreamSection => StreamConfig);

impl StreamSection {
    fn convert(self) -> Result<StreamConfig, InvalidSetting> {
        let Self { audit, events, ca, certificate, key } = self;
        if let (Some(StreamTarget::File(path)), true) = (&events, audit == events) {
            return Err(InvalidSetting::new("stream.events", path.display(), "must differ from stream.audit"));
        }
        let is_tls = |target: &StreamTarget| matches!(target, StreamTarget::Connection { uses_tls: true, .. });
        let needs_tls = audit.iter().chain(&events).any(is_tls);
        TlsFiles::check("stream", &certificate, &key)?;
        let tls = match ca {
            Some(ca) if needs_tls => Some(StreamTls { ca, certificate: TlsFiles::of(&certificate, &key) }),
            None if needs_tls => return Err(missing("stream.ca", "a target that begins with tls://")),
            None if certificate.is_none() => None,
            // The connection would not be encrypted as expected.
            _ => return Err(missing("a target that begins with tls://", "stream.ca or stream.certificate")),
        };
        Ok(StreamConfig { audit, events, tls })
    }
}

/// The form of a target: a path, or the address of a syslog receiver. No target has a default.
enum Target {}

setting!([] Option<StreamTarget> as Target: Option<String>,
    |text, key| text.as_ref().map(|text| target(text, key)).transpose(),
    |_| None);

fn target(text: &str, key: &Key<'_>) -> Result<StreamTarget, InvalidSetting> {
    let resolve = |path: &str| <PathBuf as Setting<Plain>>::read(&PathBuf::from(path), key);
    if let Some(path) = text.strip_prefix("unix:") {
        return Ok(StreamTarget::Datagrams(DatagramAddress::Unix(resolve(path)?)));
    }
    let Some((scheme, address)) = text.split_once("://") else {
        return resolve(text).map(StreamTarget::File);
    };
    let address = || host_and_port(address).map_err(|rule| key.invalid(format!("{text:?}"), rule));
    match scheme {
        "udp" => Ok(StreamTarget::Datagrams(DatagramAddress::Udp(address()?))),
        "tcp" | "tls" => Ok(StreamTarget::Connection { address: address()?, uses_tls: scheme == "tls" }),
        _ => Err(key.invalid(format!("{text:?}"), "expected a path, or unix:, udp://, tcp:// or tls://")),
    }
}

/// Targets of the streams.
#[derive(Clone, Debug, Default)]
pub(crate) struct StreamConfig {
    /// Target of the audit log.
    pub(crate) audit: Option<StreamTarget>,
    /// Target of all events.
    pub(crate) events: Option<StreamTarget>,
    /// Certificates for targets with TLS.
    pub(crate) tls: Option<StreamTls>,
}

/// Target of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StreamTarget {
    /// File with one record per line.
    File(PathBuf),
    /// Syslog receiver that gets datagrams.
    Datagrams(DatagramAddress),
    /// Syslog receiver that gets a connection.
    Connection {
        /// Host and port.
        address: String,
        /// Whether the connection uses TLS.
        uses_tls: bool,
    },
}

/// Address for datagrams.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DatagramAddress {
    /// Path of a Unix socket.
    Unix(PathBuf),
    /// Host and port for UDP.
    Udp(String),
}

/// Files for targets with TLS.
#[derive(Clone, Debug)]
pub(crate) struct StreamTls {
    /// PEM file with the certificate of the receiver, or with authorities.
    pub(crate) ca: PathBuf,
    /// Certificate that the node presents.
    pub(crate) certificate: Option<TlsFiles>,
}
