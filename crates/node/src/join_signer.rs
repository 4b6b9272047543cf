//! What the node with `peers.ca_key` hands to a host that joins: a certificate, shared files and shared settings.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use muster_api::cluster::join::AuthorityProof;
use muster_cli::input::pem;
use muster_control::NodeId;
use muster_http::JoinSigner;
use toml::{Table, Value};

use crate::certs::{Authority, with_port};
use crate::config::Config;
use crate::config::host_files::{AGENT_AUTHORITY, AUTHORITY, CERTIFICATE, ENROLLMENT_PASSWORD};
use crate::config::shared_settings::accepted_keys::{self, ALL_KEYS, UNSHARED};
use crate::config::shared_settings::node_sections::take_section;
use crate::manager::safe_input;

/// Reads the key of the authority for each request, so an operator can keep it elsewhere between joins.
pub(crate) struct FileSigner {
    config: Config,
    key: PathBuf,
    enrollment_password: Option<String>,
}

impl fmt::Debug for FileSigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FileSigner { .. }")
    }
}

impl FileSigner {
    /// Returns the signer of a node that has `peers.ca_key`.
    pub(crate) fn of(config: &Config, enrollment_password: Option<String>) -> Option<Arc<dyn JoinSigner>> {
        Some(Arc::new(Self { key: config.peers.ca_key.clone()?, config: config.clone(), enrollment_password }))
    }

    fn with_authority<T>(&self, work: impl FnOnce(Authority) -> anyhow::Result<T>) -> Result<T, String> {
        let read = || -> anyhow::Result<Authority> {
            let trusted = certificates(&self.config.peers.ca)?;
            Authority::among(&trusted, pem::private_key(&self.key)?, self.config.cluster.id.clone())
        };
        let authority = read().with_context(|| format!("cannot use peers.ca_key = {}", self.key.display()));
        authority.and_then(work).map_err(|error| format!("{error:#}"))
    }
}

impl JoinSigner for FileSigner {
    fn token(&self, secret: &str) -> Result<String, String> {
        self.with_authority(|authority| Ok(authority.join_token(secret, api_address(&self.config))?.to_string()))
    }

    fn proof(&self) -> Result<AuthorityProof, String> {
        self.with_authority(|authority| Ok(authority.vouch_for(api_certificate(&self.config)?)?))
    }

    fn settings(&self) -> (String, Vec<String>) {
        let config = &self.config;
        let mut shared = config.changed_keys();
        let unshared = UNSHARED.into_iter().filter(|name| take_section(&mut shared, name).is_some());
        let unshared = unshared.map(str::to_owned).collect();
        if config.manager.is_some()
            && let Some(Value::Table(agents)) = shared.get_mut("agents")
        {
            agents.remove("manager_version"); // each host takes it from its own manager
        }
        accepted_keys::retain(&mut shared, ALL_KEYS, accepted_keys::is_for_new_host);
        let password = self.enrollment_password.as_ref().map(|_| ("password_file", ENROLLMENT_PASSWORD));
        let authority = config.enrollment.agent_ca.as_ref().map(|_| ("ssl_agent_ca", AGENT_AUTHORITY));
        for (key, file) in password.into_iter().chain(authority) {
            if let Value::Table(enrollment) = shared.entry("enrollment").or_insert(Table::new().into()) {
                enrollment.insert(key.to_owned(), file.into());
            }
        }
        let cluster = [("id", config.cluster.id.to_string()), ("name", config.cluster.name.clone())];
        shared.insert("cluster".to_owned(), BTreeMap::from(cluster).into());
        (shared.to_string(), unshared)
    }

    fn extend(&self, certificate: &str) -> Result<(NodeId, String), String> {
        self.with_authority(|authority| authority.extend(certificate, self.config.certified_hosts(None)))
    }

    fn files(&self, node: NodeId, host: &str, public_key: &[u8]) -> Result<BTreeMap<String, String>, String> {
        self.with_authority(|authority| {
            let files = [
                (CERTIFICATE, Some(authority.certify(node, &self.config.certified_hosts(Some(host)), public_key)?)),
                (AUTHORITY, Some(certificates(&self.config.peers.ca)?)),
                (ENROLLMENT_PASSWORD, self.enrollment_password.as_ref().map(|password| format!("{password}\n"))),
                (AGENT_AUTHORITY, self.config.enrollment.agent_ca.as_deref().map(certificates).transpose()?),
            ];
            Ok(files.into_iter().filter_map(|(name, content)| Some((name.to_owned(), content?))).collect())
        })
    }
}

/// Returns the host and port at which other hosts reach the API of a node.
pub(crate) fn api_address(config: &Config) -> String {
    with_port(&config.node.address, config.api.listen[0].port())
}

/// Returns the file with the certificate of a node's API.
pub(crate) fn api_certificate_file(config: &Config) -> PathBuf {
    config.api_tls().as_ref().map_or_else(|| config.node.data_dir.join("tls/api.pem"), |tls| tls.certificate.clone())
}

/// Returns the certificate of a node's API without its issuers, which may also have signed those of other servers.
///
/// # Errors
/// Fails if the certificate or its key is unusable.
pub(crate) fn api_certificate(config: &Config) -> anyhow::Result<String> {
    // The host commands call this as root, and the node's user may own these files.
    let (path, is_root) = (api_certificate_file(config), rustix::process::geteuid().is_root());
    let [read_chain, read_key] = if is_root {
        [safe_input::certificates, safe_input::private_key]
    } else {
        [pem::certificates, pem::private_key]
    };
    let chain = read_chain(&path).with_context(|| path.display().to_string())?;
    let Some(tls) = &config.api_tls() else { return Ok(chain) };
    let identity = muster_net::Identity::from_pem(&chain, &read_key(&tls.key)?)?;
    Ok(pem::of_certificate(&identity.chain()[0]))
}

fn certificates(path: &Path) -> anyhow::Result<String> {
    pem::certificates(path).with_context(|| path.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::MINIMAL;

    #[test]
    fn shared_settings_have_no_secret_and_no_local_key() {
        let own = "enrollment = { password = 's3cr3t', listen = '127.0.0.1:1', force = { enabled = false } }\n\
                   backup = { directory = '/backups' }";
        let config = Config::parse(&format!("{MINIMAL}{own}"), Path::new("/etc/muster/muster.toml")).unwrap();
        let signer = FileSigner { config, key: PathBuf::new(), enrollment_password: Some("s3cr3t".to_owned()) };
        let (settings, unshared) = signer.settings();
        let expected = "cluster = { id = 'a', name = 'wazuh' }\n\
                        enrollment = { password_file = 'enrollment-password', force = { enabled = false } }";
        assert_eq!(settings.parse::<Table>().unwrap(), expected.parse::<Table>().unwrap());
        assert_eq!(unshared, ["backup"]);
    }
}
