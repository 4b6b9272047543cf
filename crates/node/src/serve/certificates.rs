//! The certificates of a node, and their reload while it runs.
//!
//! A [`Role`] is a set of files that only work together, such as a certificate and its key. [`Certificates::watch`] reads
//! the files of each role every second, and compares their content. So it does not matter how they were replaced: in
//! place, by a rename, or by a new symbolic link. `candidate` decides when a new content is tried, and `checks` refuses a
//! bad one. `ports` derives all that the parts of the node need, and these take it for each new connection.

mod agent_listener;
mod candidate;
mod checks;
mod contents;
mod enrollment_root;
mod expiry;
mod ports;
mod reader;
mod role;

use std::collections::BTreeMap;
use std::time::Duration;

use muster_control::{CertificateFact, RefusedCertificate, ShortText, Timestamp};
use muster_net::Reloadable;
use muster_raft::{PeerTls, Replica};
use prometheus_client::registry::Registry;
use time::OffsetDateTime;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::config::Config;
use crate::failure::{Exit, Failure};
use crate::join_signer::api_certificate_file;
use crate::metrics::CertificateMetrics;
use candidate::Candidate;
use contents::{Content, Contents};
use role::{Role, Source};

pub(super) use expiry::{Expiry, setting};
pub(super) use ports::Ports;

/// Interval for reading the files.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The certificates that a node uses, and the files that they come from.
pub(super) struct Certificates {
    sources: Vec<Source>,
    in_use: Contents,
    /// Roles whose files differ from what is in use.
    candidates: BTreeMap<Role, Candidate>,
    ports: Ports,
    facts: Reloadable<Vec<CertificateFact>>,
    metrics: CertificateMetrics,
}

/// The files that the configuration names, after their checks.
pub(super) struct NamedCertificates {
    sources: Vec<Source>,
    contents: Contents,
}

impl NamedCertificates {
    /// Reads and checks the files. Creates nothing.
    ///
    /// # Errors
    /// Returns the first error.
    pub(super) fn read(config: &Config) -> Result<Self, Failure> {
        let (sources, mut reader) = (Source::named(config), reader::CertificateReader::default());
        let contents = sources.iter().map(|source| Ok((source.role, source.read(&mut reader)?)));
        let contents = Contents(contents.collect::<Result<_, Failure>>()?);
        checks::at_start(config, &contents)?;
        Ok(Self { sources, contents })
    }

    /// Returns the certificates for connections between nodes.
    pub(super) fn peers(&self) -> PeerTls {
        self.contents.peers()
    }

    /// Checks that `peers.ca` signed `peers.certificate`.
    pub(super) fn check_authority(&self, config: &Config) -> anyhow::Result<()> {
        checks::own_authority(config, &self.peers())
    }

    /// Returns the name of each certificate, and when it expires.
    pub(super) fn expiry(&self) -> Vec<(&'static str, Expiry)> {
        Role::ALL.into_iter().flat_map(|role| self.contents.expiry(role)).collect()
    }

    /// Adds self-signed certificates for the ports that have none. They are in the data directory, and are created if
    /// they are missing.
    ///
    /// # Errors
    /// Fails if their files can neither be read nor created.
    pub(super) fn add_self_signed(&mut self, config: &Config) -> Result<(), Failure> {
        for role in [Role::Api, Role::Enrollment] {
            if self.contents.get(role).is_none() {
                let files = super::tls::self_signed(role.name(), &config.node)?;
                let source = Source { role, pair: Some(files), authorities: None };
                self.contents.0.insert(role, source.read(&mut reader::CertificateReader::default())?);
                self.sources.push(source);
            }
        }
        Ok(())
    }
}

impl Certificates {
    /// Begins to use the certificates. Those of the API and of enrollment must be among them.
    ///
    /// # Errors
    /// Fails if one of them cannot be used.
    pub(super) fn new(named: NamedCertificates, config: &Config) -> Result<Self, Failure> {
        let NamedCertificates { sources, contents } = named;
        let prefix = config.https_agents.listen.map(|_| config.https_agents.prefix.clone());
        // With a certificate of the operator, clients use a name in that certificate.
        let is_own = api_certificate_file(config) == config.peers.certificate;
        let addresses = if is_own { config.floating.addresses.clone() } else { Vec::new() };
        let ports = Ports::new(&contents, prefix.unwrap_or_default(), addresses)?;
        let (facts, metrics) = (Reloadable::default(), CertificateMetrics::default());
        let this = Self { sources, in_use: contents, candidates: BTreeMap::new(), ports, facts, metrics };
        this.report();
        Ok(this)
    }

    /// Returns what the parts of the node need. It follows each reload.
    pub(super) fn ports(&self) -> &Ports {
        &self.ports
    }

    /// Returns what the node tells the cluster about its certificates. It follows each reload.
    pub(super) fn facts(&self) -> Reloadable<Vec<CertificateFact>> {
        self.facts.clone()
    }

    /// Adds the metrics of the certificates to `registry`.
    pub(super) fn register_metrics(&self, registry: &mut Registry) {
        self.metrics.register(registry);
    }

    /// Reloads certificates whose files change.
    ///
    /// # Cancel safety
    /// A reload happens completely or not at all.
    pub(super) async fn watch(&mut self, replica: &Replica) -> ! {
        loop {
            sleep(POLL_INTERVAL).await;
            let sources = self.sources.clone();
            match spawn_blocking(move || Source::read_all(&sources)).await {
                Ok(found) => {
                    for (role, found) in found {
                        self.compare(role, found, replica).await;
                    }
                    self.report();
                }
                Err(error) => tracing::error!(%error, "reading the certificates failed"),
            }
        }
    }

    /// Handles the result of reading the files of a role.
    async fn compare(&mut self, role: Role, found: Result<Content, String>, replica: &Replica) {
        if self.in_use.get(role).is_some_and(|in_use| found.as_ref() == Ok(in_use)) {
            self.candidates.remove(&role);
            return;
        }
        if !self.candidates.entry(role).or_default().is_due(&found) || self.waits_for_peers(role) {
            return;
        }
        let loaded = match found {
            Ok(content) => self.load(role, content, replica).await.map_err(|failure| failure.to_string()),
            Err(reason) => Err(reason),
        };
        match loaded {
            Ok(()) => {
                self.candidates.remove(&role);
                tracing::info!(certificate = role.name(), "certificate reloaded");
            }
            Err(reason) => {
                if self.candidates.entry(role).or_default().refuse(&reason, replica.now()) {
                    tracing::warn!(
                        certificate = role.name(),
                        reason,
                        "certificate not reloaded, keeping the previous one"
                    );
                }
            }
        }
    }

    /// Returns whether a role uses the files of `[peers]`, and these are not accepted yet. They have the strictest
    /// checks, so the certificate of another node never reaches agents. And one bad file is one problem.
    fn waits_for_peers(&self, role: Role) -> bool {
        let pair = |role| self.sources.iter().find(|source| source.role == role).map(|source| &source.pair);
        role != Role::Peers && pair(role) == pair(Role::Peers) && self.candidates.contains_key(&Role::Peers)
    }

    /// Checks the new content of a role, and uses it for new connections.
    async fn load(&mut self, role: Role, content: Content, replica: &Replica) -> Result<(), Failure> {
        let refused = |reason| Failure::message(Exit::Usage, reason);
        checks::in_date(role, &content, OffsetDateTime::now_utc()).map_err(refused)?;
        let mut next = self.in_use.clone();
        next.0.insert(role, content);
        if let (Role::HttpsAgents, Some(authority), Some(listener)) =
            (role, self.ports.known_authority(), next.listener())
        {
            checks::agents_accept(authority, &listener).map_err(refused)?;
        }
        if role == Role::Peers {
            replica.check_certificates(&next.peers()).await?;
        }
        let ports = self.ports.with(&next)?;
        if role == Role::Peers {
            replica.set_certificates(&next.peers())?;
        }
        self.ports.replace(ports);
        self.in_use = next;
        Ok(())
    }

    /// Updates the metrics, and the facts for the cluster.
    fn report(&self) {
        let mut facts = Vec::new();
        for role in self.in_use.0.keys().copied() {
            let mut refused = self
                .candidates
                .get(&role)
                .and_then(Candidate::refusal)
                .map(|(reason, since)| RefusedCertificate { reason: ShortText::truncated(reason), since });
            self.metrics.set_refused(role.name(), refused.is_some());
            let expiry = if refused.is_some() { self.in_use.ends(role) } else { self.in_use.expiry(role) };
            for name in role.names() {
                let found = expiry.iter().find(|(known, _)| *known == name);
                self.metrics.set_expiry(name, found.map(|(_, expiry)| (expiry.end, expiry.lifetime)));
            }
            facts.extend(expiry.into_iter().map(|(name, Expiry { end, lifetime })| CertificateFact {
                name: ShortText::truncated(&setting(name)),
                expires_at: Timestamp::from_secs(u64::try_from(end).unwrap_or_default()),
                refused: refused.take(),
                lifetime: Some(lifetime),
            }));
        }
        if self.facts.get() != facts {
            self.facts.set(facts);
        }
    }
}
