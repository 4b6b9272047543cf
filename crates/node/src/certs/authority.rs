//! Certificate authority for the nodes of a cluster.
//!
//! An authority is named after the cluster for which it was created. It keeps that name when it signs for a restored cluster.

use std::path::Path;

use anyhow::Context as _;
use muster_api::cluster::join::AuthorityProof;
use muster_cli::input::pem;
use muster_control::NodeId;
use muster_raft::{ClusterId, PeerTls};
use rcgen::{
    BasicConstraints, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData, SanType,
    SignatureAlgorithm, SigningKey as _,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::join_token::{JoinToken, PROOF_PREFIX, fingerprint};
use super::pair::params;
use super::{CertError, Pair, new_key};

/// Name of the authority's files, without the extension.
const NAME: &str = "ca";

/// Start of the common name of each authority that muster creates.
const NAME_PREFIX: &str = "muster ";

/// Certificate authority of one cluster.
pub struct Authority {
    pub(super) cluster: ClusterId,
    /// Common name in the certificate.
    name: String,
    issuer: Issuer<'static, KeyPair>,
    pair: Pair,
}

impl Authority {
    /// Creates an authority with a new key.
    ///
    /// # Errors
    /// Fails if the system has no random numbers.
    pub fn create(cluster: ClusterId) -> Result<Self, CertError> {
        Self::self_signed(format!("{NAME_PREFIX}{cluster}"), new_key()?, cluster)
    }

    /// Returns this authority with a new certificate. It has the same name and key, so clients accept either one. Its
    /// fingerprint differs, and so join tokens tell a restored cluster from the previous one.
    pub(crate) fn with_new_certificate(self) -> Result<Self, CertError> {
        Self::self_signed(self.name, KeyPair::from_pem(&self.pair.key)?, self.cluster)
    }

    fn self_signed(name: String, key: KeyPair, cluster: ClusterId) -> Result<Self, CertError> {
        let mut params = authority_params(&name)?;
        // The default depends only on the key, and browsers refuse a second certificate with the same number.
        params.serial_number = Some(rand::random::<u64>().max(1).into());
        let pair = Pair { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() };
        Ok(Self { cluster, name, issuer: Issuer::new(params, key), pair })
    }

    /// Loads `ca.pem` and `ca.key` from `directory`. Creates and saves a new authority if both are missing.
    ///
    /// # Errors
    /// Fails if only one of the files exists, or the files can neither be read nor created.
    pub fn keep(directory: &Path, cluster: ClusterId) -> Result<Self, CertError> {
        if let Some(authority) = Self::load(directory, cluster.clone())? {
            return Ok(authority);
        }
        // The key may sign certificates of a running cluster, so it is never replaced.
        let [missing, present] = ["pem", "key"].map(|extension| directory.join(NAME).with_extension(extension));
        if present.exists() {
            return Err(CertError::IncompletePair { present, missing });
        }
        let authority = Self::create(cluster)?;
        authority.pair.save(directory, NAME)?;
        Ok(authority)
    }

    /// Loads `ca.pem` and `ca.key` from `directory`. Returns `None` if `ca.pem` is missing.
    ///
    /// # Errors
    /// Fails if only the key is missing, or a file cannot be read.
    pub(super) fn load(directory: &Path, cluster: ClusterId) -> Result<Option<Self>, CertError> {
        let Some(pair) = Pair::load(directory, NAME)? else { return Ok(None) };
        let key = KeyPair::from_pem(&pair.key)?;
        let name = find(&pair.certificate, &key).map_or_else(|| format!("{NAME_PREFIX}{cluster}"), |(_, name)| name);
        Ok(Some(Self { issuer: Issuer::new(authority_params(&name)?, key), cluster, name, pair }))
    }

    /// Returns the authority with this key. `trusted` has several certificates while an authority is being replaced.
    ///
    /// # Errors
    /// Fails unless one of them has this key, and muster has created it.
    pub(crate) fn among(trusted: &str, key: String, cluster: ClusterId) -> anyhow::Result<Self> {
        let parsed = KeyPair::from_pem(&key)?;
        let (own, name) =
            find(trusted, &parsed).context("it is not the key of an authority in peers.ca that muster created")?;
        let pair = Pair { certificate: pem::of_certificate(&own), key };
        Ok(Self { issuer: Issuer::new(authority_params(&name)?, parsed), cluster, name, pair })
    }

    /// Returns whether a pair is a valid certificate of this authority for a node of its cluster.
    pub(crate) fn has_issued(&self, pair: &Pair, node: NodeId) -> bool {
        let Pair { certificate: certificate_pem, key: key_pem } = pair.clone();
        let tls = PeerTls { ca_pem: self.pair.certificate.clone(), certificate_pem, key_pem };
        tls.check(&self.cluster, node).and_then(|()| tls.check_authority()).is_ok()
    }

    /// Returns the private key in PEM format.
    pub(crate) fn key(&self) -> &str {
        &self.pair.key
    }

    /// Returns a join token that pins this authority.
    pub(crate) fn join_token(&self, secret: &str, address: String) -> anyhow::Result<JoinToken> {
        Ok(JoinToken { fingerprint: fingerprint(self.certificate())?, secret: secret.to_owned(), address })
    }

    /// Signs the API's certificate, regardless of its issuer, so that a new host can trust the API with its join token.
    pub(crate) fn vouch_for(&self, api_certificate: String) -> Result<AuthorityProof, CertError> {
        let signature = hex::encode(self.issuer.key().sign(format!("{PROOF_PREFIX}{api_certificate}").as_bytes())?);
        Ok(AuthorityProof { authority: self.pair.certificate.clone(), api_certificate, signature })
    }

    /// Returns the certificate in PEM format. All nodes trust it.
    pub fn certificate(&self) -> &str {
        &self.pair.certificate
    }

    /// Issues a certificate for a node that other nodes reach at `hosts`. The node uses it as server and as client.
    ///
    /// # Errors
    /// Fails if a host is neither a host name nor an IP address.
    pub fn issue(&self, node: NodeId, hosts: &[String]) -> Result<Pair, CertError> {
        let key = new_key()?;
        Ok(Pair { certificate: self.certify(node, hosts, key.der_bytes())?, key: key.serialize_pem() })
    }

    /// Like [`Authority::issue`], for a node that has created its own key on the curve P-256.
    pub(crate) fn certify(&self, node: NodeId, hosts: &[String], public_key: &[u8]) -> Result<String, CertError> {
        let identity = format!("raft://{}/{node}", self.cluster);
        let mut params = params(hosts, &format!("muster {} node {node}", self.cluster))?;
        params.subject_alt_names.push(SanType::URI(identity.try_into()?));
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        Ok(params.signed_by(&PublicKey(public_key), &self.issuer)?.pem())
    }
}

/// An uncompressed point on the curve P-256.
struct PublicKey<'a>(&'a [u8]);

impl PublicKeyData for PublicKey<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

/// Returns the certificate that muster has created for this key, and its common name.
fn find(trusted: &str, key: &KeyPair) -> Option<(CertificateDer<'static>, String)> {
    CertificateDer::pem_slice_iter(trusted.as_bytes()).flatten().find_map(|der| {
        let name = {
            let (_, certificate) = x509_parser::parse_x509_certificate(&der).ok()?;
            let has_key = *certificate.public_key().subject_public_key.data == *key.der_bytes();
            certificate.subject().to_string().strip_prefix("CN=").filter(|_| has_key)?.to_owned()
        };
        name.starts_with(NAME_PREFIX).then_some((der, name))
    })
}

fn authority_params(name: &str) -> Result<rcgen::CertificateParams, CertError> {
    let mut params = params(&[], name)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authority_of_a_restored_cluster_is_trusted_but_refuses_old_nodes() {
        let (node, hosts) = (NodeId::new(1), ["localhost".to_owned()]);
        let old = Authority::create("old".parse().unwrap()).unwrap();
        let with_key_of_old =
            || Authority::among(old.certificate(), old.key().to_owned(), "new".parse().unwrap()).unwrap();
        let new = with_key_of_old().with_new_certificate().unwrap();
        assert_ne!(fingerprint(new.certificate()).unwrap(), fingerprint(old.certificate()).unwrap());
        assert!(
            with_key_of_old().has_issued(&new.issue(node, &hosts).unwrap(), node),
            "the old ca.pem verifies new nodes"
        );

        let old_node = old.issue(node, &hosts).unwrap();
        assert!(old.has_issued(&old_node, node) && !new.has_issued(&old_node, node));
        let refusal = new.extend(&old_node.certificate, Vec::new()).unwrap_err();
        assert_eq!(refusal.to_string(), "the certificate is from the cluster old");
    }

    #[test]
    fn the_key_of_an_authority_is_never_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let cluster: ClusterId = "one".parse().unwrap();
        let key = directory.path().join("ca.key");
        Authority::keep(directory.path(), cluster.clone()).unwrap();
        let text = std::fs::read_to_string(&key).unwrap();
        std::fs::remove_file(directory.path().join("ca.pem")).unwrap();
        assert!(matches!(Authority::keep(directory.path(), cluster), Err(CertError::IncompletePair { .. })));
        assert_eq!(std::fs::read_to_string(&key).unwrap(), text);
    }
}
