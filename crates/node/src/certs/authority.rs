//! Certificate authority for the nodes of one cluster.

use std::path::Path;

use anyhow::Context as _;
use muster_api::cluster::join::AuthorityProof;
use muster_cli::input::pem;
use muster_control::NodeId;
use muster_raft::ClusterId;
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

/// Certificate authority of one cluster.
pub struct Authority {
    cluster: ClusterId,
    issuer: Issuer<'static, KeyPair>,
    pair: Pair,
}

impl Authority {
    /// Creates an authority with a new key.
    ///
    /// # Errors
    /// Fails if the system has no random numbers.
    pub fn create(cluster: ClusterId) -> Result<Self, CertError> {
        let key = new_key()?;
        let params = authority_params(&cluster)?;
        let pair = Pair { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() };
        Ok(Self { cluster, issuer: Issuer::new(params, key), pair })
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
        // Signed certificates contain only the name and the key of the authority. Therefore `ca.pem` is not parsed.
        let issuer = Issuer::new(authority_params(&cluster)?, KeyPair::from_pem(&pair.key)?);
        Ok(Some(Self { cluster, issuer, pair }))
    }

    /// Returns the authority with this key. `trusted` has several certificates while an authority is being replaced.
    ///
    /// # Errors
    /// Fails unless one of them has this key, and `muster certs` has created it for this cluster.
    pub(crate) fn among(trusted: &str, key: String, cluster: ClusterId) -> anyhow::Result<Self> {
        let (parsed, subject) = (KeyPair::from_pem(&key)?, format!("CN=muster {cluster}"));
        let is_own = |der: &CertificateDer<'_>| {
            x509_parser::parse_x509_certificate(der).is_ok_and(|(_, certificate)| {
                *certificate.public_key().subject_public_key.data == *parsed.der_bytes()
                    && certificate.subject().to_string() == subject
            })
        };
        let own = CertificateDer::pem_slice_iter(trusted.as_bytes()).flatten().find(is_own);
        let own = own.context("it is not the key of an authority in peers.ca that muster created for this cluster")?;
        let pair = Pair { certificate: pem::of_certificate(&own), key };
        Ok(Self { issuer: Issuer::new(authority_params(&cluster)?, parsed), cluster, pair })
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

fn authority_params(cluster: &ClusterId) -> Result<rcgen::CertificateParams, CertError> {
    let mut params = params(&[], &format!("muster {cluster}"))?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

#[cfg(test)]
mod tests {
    use super::*;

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
