//! A certificate authority for replicas.

use std::time::{Duration, SystemTime};

use muster_raft::{ClusterId, PeerTls};
use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType};

/// Signs node certificates.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

impl Authority {
    /// Creates an authority with a new key.
    pub fn generate() -> Self {
        let key = KeyPair::generate().expect("a key can be generated");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "peers");
        let pem = params.self_signed(&key).expect("the certificate can be signed").pem();
        Self { issuer: Issuer::new(params, key), pem }
    }

    /// Issues the certificate of a node.
    pub fn certificate(&self, cluster: &ClusterId, node: u64) -> PeerTls {
        self.certificate_for(cluster, node, Duration::from_secs(10 * 365 * 86_400))
    }

    /// Issues a certificate that expires after `lifetime`.
    pub fn certificate_for(&self, cluster: &ClusterId, node: u64, lifetime: Duration) -> PeerTls {
        let key = KeyPair::generate().expect("a key can be generated");
        let mut params = CertificateParams::default();
        params.not_after = (SystemTime::now() + lifetime).into();
        let uri = format!("raft://{cluster}/{node}");
        params.subject_alt_names = vec![SanType::URI(uri.try_into().expect("the URI is ASCII"))];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let certificate = params.signed_by(&key, &self.issuer).expect("the certificate can be signed");
        PeerTls { ca_pem: self.pem.clone(), certificate_pem: certificate.pem(), key_pem: key.serialize_pem() }
    }
}
