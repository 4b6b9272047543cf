//! Sets of files that are reloaded together.

use std::path::PathBuf;

use super::contents::Content;
use super::expiry::setting;
use super::reader::CertificateReader;
use crate::config::{Config, TlsFiles};
use crate::failure::Failure;

/// Purpose of a set of files. The node accepts or refuses each set as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Api,
    Enrollment,
    /// Authorities for the certificates of agents.
    AgentCa,
    HttpsAgents,
    Peers,
    Stream,
}

impl Role {
    pub(super) const ALL: [Self; 6] =
        [Self::Api, Self::Enrollment, Self::AgentCa, Self::HttpsAgents, Self::Peers, Self::Stream];

    /// Returns the name in metrics and in the log.
    pub(super) fn name(self) -> &'static str {
        self.names()[0]
    }

    /// Returns the names of the certificate and of the authorities in metrics. They are equal if the role has only one.
    pub(super) fn names(self) -> [&'static str; 2] {
        match self {
            Self::Api => ["api"; 2],
            Self::Enrollment => ["enrollment"; 2],
            Self::AgentCa => ["agent_ca"; 2],
            Self::HttpsAgents => ["https_agents", "https_agents_ca"],
            Self::Peers => ["peers", "ca"],
            Self::Stream => ["stream", "stream_ca"],
        }
    }
}

/// The files of a role.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) role: Role,
    pub(super) pair: Option<TlsFiles>,
    pub(super) authorities: Option<PathBuf>,
}

impl Source {
    /// Returns the files that the configuration names. Those of `[peers]` come first, because others can depend on them.
    pub(super) fn named(config: &Config) -> Vec<Self> {
        let (https, stream) = (&config.https_agents, config.stream.tls.as_ref());
        let all = [
            (Role::Peers, Some(config.peers.tls()), Some(config.peers.ca.clone())),
            (Role::Api, config.api_tls(), None),
            (Role::Enrollment, config.enrollment_tls(), None),
            (Role::AgentCa, None, config.enrollment.agent_ca.clone()),
            (Role::HttpsAgents, https.tls(), https.ca.clone()),
            (Role::Stream, stream.and_then(|tls| tls.certificate.clone()), stream.map(|tls| tls.ca.clone())),
        ];
        let all = all.into_iter().map(|(role, pair, authorities)| Self { role, pair, authorities });
        all.filter(|source| source.pair.is_some() || source.authorities.is_some()).collect()
    }

    /// Reads the files.
    ///
    /// # Errors
    /// Fails if a file is unreadable or contains something else, or if the key belongs to another certificate.
    pub(super) fn read(&self, reader: &mut CertificateReader) -> Result<Content, Failure> {
        let [name, authorities] = self.role.names();
        let pair = self.pair.as_ref().map(|files| reader.pair(name, files)).transpose()?;
        let authorities = self.authorities.as_ref().map(|path| reader.authorities(&setting(authorities), path));
        Ok(Content { pair, authorities: authorities.transpose()? })
    }

    /// Reads the files of all sources. Returns the content of each, or why it has none.
    pub(super) fn read_all(sources: &[Self]) -> Vec<(Role, Result<Content, String>)> {
        let mut reader = CertificateReader::default();
        let read = |source: &Self| (source.role, source.read(&mut reader).map_err(|failure| failure.to_string()));
        sources.iter().map(read).collect()
    }
}
