//! Mutual TLS 1.3 between peers.

use std::sync::Arc;

use muster_control::{NodeId, Timestamp};
use muster_net::Reloadable;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, ClientConfig, ClientConnection, DigitallySignedStruct, Error, RootCertStore, ServerConfig,
    SignatureScheme,
};

use super::certificate::{check_time, expired_on, node_in};
use super::replacement;
use crate::config::{ClusterId, PeerTls};
use crate::error::StartError;

const ALPN: &[u8] = b"h2";

fn unusable(what: &str, error: impl std::fmt::Display) -> StartError {
    StartError::Tls(format!("{what}: {error}"))
}

impl PeerTls {
    /// Checks that this node can use the certificates. [`Replica::start_until`](crate::Replica::start_until) does this
    /// too, but later.
    ///
    /// # Errors
    /// If a certificate or the key is not usable, or the certificate is not for this node.
    pub fn check(&self, cluster: &ClusterId, node: NodeId) -> Result<(), StartError> {
        ServerTls::new(self, cluster, node)?;
        ClientTls::new(self, cluster).map(drop)
    }

    /// Checks that another node with the same authorities accepts the certificate of this node, as client and as server.
    /// If the other nodes have more authorities, they may accept it all the same.
    ///
    /// # Errors
    /// If another node would refuse the certificate.
    pub fn check_authority(&self) -> Result<(), StartError> {
        Material::read(self)?.check_chain(UnixTime::now())
    }
}

/// Trusted authorities and the identity of this node, for both ends.
struct Material {
    provider: Arc<CryptoProvider>,
    roots: Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl Material {
    fn read(tls: &PeerTls) -> Result<Self, StartError> {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(tls.ca_pem.as_bytes()) {
            let certificate = certificate.map_err(|error| unusable("authority", error))?;
            roots.add(certificate).map_err(|error| unusable("authority", error))?;
        }
        if roots.is_empty() {
            return Err(unusable("authority", "it contains no certificate"));
        }
        let chain = CertificateDer::pem_slice_iter(tls.certificate_pem.as_bytes())
            .collect::<Result<Vec<_>, _>>()
            .map_err(|error| unusable("certificate", error))?;
        let key = PrivateKeyDer::from_pem_slice(tls.key_pem.as_bytes()).map_err(|error| unusable("key", error))?;
        Ok(Self { provider: muster_net::crypto_provider(), roots: Arc::new(roots), chain, key })
    }

    fn check_chain(&self, now: UnixTime) -> Result<(), StartError> {
        let Some((certificate, intermediates)) = self.chain.split_first() else {
            return Err(unusable("certificate", "it is missing"));
        };
        let as_client = WebPkiClientVerifier::builder_with_provider(self.roots.clone(), self.provider.clone())
            .build()
            .map_err(|error| unusable("authority", error))?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        let accepted = ParsedCertificate::try_from(certificate)
            .and_then(|parsed| {
                verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, algorithms)
            })
            .and_then(|()| as_client.verify_client_cert(certificate, intermediates, now));
        match accepted {
            Ok(_) => Ok(()),
            // The second error means that an authority has the right name, but another key.
            Err(Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)) => {
                Err(unusable("certificate", "the authority did not sign it, so other nodes would refuse it"))
            }
            Err(error) => Err(unusable("certificate", format_args!("other nodes would refuse it: {error}"))),
        }
    }
}

/// TLS configuration for incoming connections. Clones share it.
#[derive(Clone)]
pub(crate) struct ServerTls(pub(super) Reloadable<Arc<ServerConfig>>);

impl ServerTls {
    /// # Errors
    /// If the certificate does not name this node as `node`, or does not match the key or the authority.
    pub(crate) fn new(tls: &PeerTls, cluster: &ClusterId, node: NodeId) -> Result<Self, StartError> {
        let Material { provider, roots, chain, key } = Material::read(tls)?;
        let named = chain.first().and_then(|certificate| node_in(certificate, cluster));
        if named != Some(node) {
            let expected = super::certificate::uri_of(cluster, node);
            return Err(unusable("certificate", format_args!("it does not have the URI {expected}")));
        }
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider))
            .build()
            .map_err(|error| unusable("authority", error))?;
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(|error| unusable("TLS 1.3", error))?
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain, key)
            .map_err(|error| unusable("certificate", error))?;
        config.alpn_protocols = vec![ALPN.to_vec()];
        Ok(Self(Arc::new(config).into()))
    }

    /// Uses the certificates of `new` for later connections. These cannot resume an earlier session.
    pub(crate) fn replace(&self, new: &Self) {
        self.0.set(new.0.get());
    }
}

/// TLS configuration for outgoing connections. Clones share it.
#[derive(Clone)]
pub(crate) struct ClientTls {
    tls: Reloadable<PeerTls>,
    cluster: ClusterId,
}

impl ClientTls {
    /// # Errors
    /// If the certificates or the key are not usable, or not valid at this time. All peers would refuse them.
    pub(crate) fn new(tls: &PeerTls, cluster: &ClusterId) -> Result<Self, StartError> {
        let this = Self { tls: tls.clone().into(), cluster: cluster.clone() };
        this.towards(NodeId::new(0))?;
        if let Some(certificate) = Material::read(tls)?.chain.first() {
            check_time(certificate, UnixTime::now()).map_err(StartError::CertificateTime)?;
        }
        Ok(this)
    }

    /// Uses the certificates of `new` for later connections.
    pub(crate) fn replace(&self, new: &Self) {
        self.tls.set(new.tls.get());
    }

    /// Returns the date on which the certificate in use expired, or `None` if it is still valid at this time.
    pub(crate) fn expired_on(&self, now: Timestamp) -> Option<String> {
        expired_on(&CertificateDer::from_pem_slice(self.tls.get().certificate_pem.as_bytes()).ok()?, now)
    }

    /// Returns a TLS configuration that accepts only `node` as the other end.
    ///
    /// # Errors
    /// If the certificates or the key are not usable. [`ClientTls::new`] has already checked this.
    pub(crate) fn towards(&self, node: NodeId) -> Result<Arc<ClientConfig>, StartError> {
        let Material { provider, roots, chain, key } = Material::read(&self.tls.get())?;
        let verifier =
            Arc::new(PeerVerifier { provider: Arc::clone(&provider), roots, cluster: self.cluster.clone(), node });
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(|error| unusable("TLS 1.3", error))?
            .dangerous() // the verifier checks the chain like rustls, and the node id instead of the host name
            .with_custom_certificate_verifier(verifier)
            .with_client_auth_cert(chain, key)
            .map_err(|error| unusable("certificate", error))?;
        config.alpn_protocols = vec![ALPN.to_vec(), replacement::protocol(&self.cluster)];
        Ok(Arc::new(config))
    }

    /// Checks whether the other end of a connection has said that a restore has replaced this cluster.
    pub(super) fn is_replaced(&self, connection: &ClientConnection) -> bool {
        connection.alpn_protocol() == Some(&replacement::protocol(&self.cluster))
    }
}

/// Accepts the certificate of one node of one cluster at any address.
#[derive(Debug)]
struct PeerVerifier {
    provider: Arc<CryptoProvider>,
    roots: Arc<RootCertStore>,
    cluster: ClusterId,
    node: NodeId,
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let certificate = ParsedCertificate::try_from(end_entity)?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&certificate, &self.roots, intermediates, now, algorithms)?;
        if node_in(end_entity, &self.cluster) == Some(self.node) {
            Ok(ServerCertVerified::assertion())
        } else {
            Err(CertificateError::NotValidForName.into())
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, Issuer, KeyPair, SanType, date_time_ymd};
    use tokio_rustls::{TlsAcceptor, TlsConnector};

    use super::*;

    pub(in crate::peer) fn cluster() -> ClusterId {
        "test".parse().expect("valid")
    }

    /// Returns certificates of node 1 that are valid in these years. Each call creates an authority with the same name.
    pub(in crate::peer) fn certified<const COUNT: usize>(years: [(i32, i32); COUNT]) -> [PeerTls; COUNT] {
        certified_for(&[], years)
    }

    /// Returns certificates with these extended key usages.
    fn certified_for<const COUNT: usize>(
        usages: &[ExtendedKeyUsagePurpose],
        years: [(i32, i32); COUNT],
    ) -> [PeerTls; COUNT] {
        let key = KeyPair::generate().expect("a key");
        let mut authority = CertificateParams::default();
        authority.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let ca_pem = authority.self_signed(&key).expect("signed").pem();
        let issuer = Issuer::new(authority, key);
        years.map(|(from, to)| {
            let key = KeyPair::generate().expect("a key");
            let mut params = CertificateParams::default();
            params.subject_alt_names = vec![SanType::URI("raft://test/1".try_into().expect("ascii"))];
            params.extended_key_usages = usages.to_vec();
            (params.not_before, params.not_after) = (date_time_ymd(from, 1, 1), date_time_ymd(to, 1, 1));
            let certificate = params.signed_by(&key, &issuer).expect("signed");
            PeerTls { ca_pem: ca_pem.clone(), certificate_pem: certificate.pem(), key_pem: key.serialize_pem() }
        })
    }

    /// Returns for each end whether it accepts the other.
    async fn shake_hands(server: &PeerTls, client: &PeerTls) -> [bool; 2] {
        let server = ServerTls::new(server, &cluster(), NodeId::new(1)).expect("usable");
        let client =
            ClientTls { tls: client.clone().into(), cluster: cluster() }.towards(NodeId::new(1)).expect("usable");
        let (near, far) = tokio::io::duplex(64 << 10);
        let name = ServerName::try_from("peer").expect("valid");
        let accepting = TlsAcceptor::from(server.0.get()).accept(far);
        let (accepted, connected) = tokio::join!(accepting, TlsConnector::from(client).connect(name, near));
        [accepted.is_ok(), connected.is_ok()]
    }

    #[test]
    fn expired_or_future_certificate_is_reported_at_start() {
        let [sound, expired, early] = certified([(2000, 3000), (2000, 2001), (2900, 3000)]);
        ClientTls::new(&sound, &cluster()).map(drop).expect("the certificate is valid");
        for (tls, words) in [(expired, "expired on"), (early, "not valid before")] {
            let refused = ClientTls::new(&tls, &cluster()).map(drop).expect_err("refused").to_string();
            assert!(refused.contains(words) && refused.lines().count() == 1, "{refused}");
        }
    }

    #[test]
    fn certificate_that_peers_would_refuse_is_detected() {
        let [sound] = certified([(2000, 3000)]);
        let [other] = certified([(2000, 3000)]);
        let [only_server] = certified_for(&[ExtendedKeyUsagePurpose::ServerAuth], [(2000, 3000)]);
        let both = PeerTls { ca_pem: format!("{}{}", other.ca_pem, sound.ca_pem), ..sound.clone() };
        both.check_authority().expect("one of the authorities signed the certificate");
        let unsigned = PeerTls { ca_pem: other.ca_pem, ..sound };
        for (tls, words) in [(unsigned, "the authority did not sign it"), (only_server, "would refuse it: ")] {
            let refused = tls.check_authority().expect_err("refused").to_string();
            assert!(refused.contains(words) && refused.lines().count() == 1, "{refused}");
        }
    }

    #[tokio::test]
    async fn peers_refuse_a_certificate_that_expired() {
        let [sound, expired] = certified([(2000, 3000), (2000, 2001)]);
        assert_eq!(shake_hands(&sound, &sound).await, [true, true]);
        assert!(!shake_hands(&sound, &expired).await[0], "the server accepted an expired certificate");
        assert!(!shake_hands(&expired, &sound).await[1], "the client accepted an expired certificate");
    }
}
