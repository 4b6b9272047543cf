//! Tests of what a connection proves: the certificate of an agent, and the address that a load balancer reports.

use std::io;
use std::sync::Arc;

use muster_control::{
    Change, EnrollmentTokenChange, EnrollmentTokenId, EnrollmentTokenSecret, Millis, NewEnrollmentToken,
};
use muster_net::{AgentVerifier, Authorities, ServerVerifier};
use muster_wazuh::v5::{Credential, EnrollmentBearer, EnrollmentKey};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::ring::sign::any_supported_type;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};

use crate::support::v5::{Reply, Request, Site};

const PASSWORD: &str = "open sesame";
const TOKEN: EnrollmentTokenId = EnrollmentTokenId::new([1; 16]);
const TOKEN_SECRET: [u8; 16] = [2; 16];

/// Authority that signs the certificates of agents.
struct Authority {
    issuer: Issuer<'static, KeyPair>,
    verifier: AgentVerifier,
}

impl Authority {
    fn new() -> Self {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let verifier = AgentVerifier::new(&params.self_signed(&key).unwrap().pem()).unwrap();
        Self { issuer: Issuer::new(params, key), verifier }
    }

    /// Returns a machine with a certificate for this address, valid until this year.
    fn certify(&self, address: &str, until: i32) -> Machine {
        let (mut params, key) = (CertificateParams::new([address.to_owned()]).unwrap(), KeyPair::generate().unwrap());
        params.not_after = date_time_ymd(until, 1, 1);
        let certificate = params.signed_by(&key, &self.issuer).unwrap().der().clone();
        let key = any_supported_type(&PrivateKeyDer::Pkcs8(key.serialize_der().into())).unwrap();
        Machine { certificate: Some(CertifiedKey::new(vec![certificate], key)), balanced_from: None }
    }
}

/// Client of the listener.
#[derive(Clone, Default)]
struct Machine {
    certificate: Option<CertifiedKey>,
    /// Address in its PROXY protocol header.
    balanced_from: Option<&'static str>,
}

impl Machine {
    fn behind_balancer(&self, address: &'static str) -> Self {
        Self { balanced_from: Some(address), ..self.clone() }
    }

    async fn connect(&self, site: &Site) -> io::Result<TlsStream<TcpStream>> {
        let builder = ServerVerifier::new(Authorities::from_pem(&site.tls.authority).unwrap()).client_config();
        let config = match self.certificate.clone() {
            Some(certificate) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(certificate))),
            None => builder.with_no_client_auth(),
        };
        let mut stream = TcpStream::connect(site.address()).await?;
        if let Some(address) = self.balanced_from {
            stream.write_all(format!("PROXY TCP4 {address} 192.0.2.1 40000 1517\r\n").as_bytes()).await?;
        }
        TlsConnector::from(Arc::new(config)).connect("localhost".try_into().unwrap(), stream).await
    }

    async fn send(&self, site: &Site, request: &Request) -> Reply {
        let mut stream = self.connect(site).await.unwrap();
        stream.write_all(&request.encode()).await.unwrap();
        Reply::read(&mut stream).await
    }

    async fn enroll(&self, site: &Site, name: &str, proof: Option<(Credential, EnrollmentKey)>) -> Reply {
        let now = site.replica().now().as_secs();
        let bearer = proof.map(|(credential, key)| EnrollmentBearer::create(credential, &key, now, [3; 16]));
        let header = bearer.map(|bearer| format!("Bearer {bearer}")).unwrap_or_default();
        let address = if self.balanced_from.is_some() { "src" } else { "any" };
        let body = json!({ "name": name, "version": "v5.0.0", "ip": address }).to_string();
        self.send(site, &Request::post("/wazuh-manager/enroll", "", body.as_bytes()).with("authorization", &header))
            .await
    }
}

fn password(text: &str) -> Option<(Credential, EnrollmentKey)> {
    Some((Credential::Password, EnrollmentKey::of_password(text)))
}

fn token(secret: [u8; 16]) -> Option<(Credential, EnrollmentKey)> {
    Some((Credential::Token(TOKEN), EnrollmentKey::of_token(&secret)))
}

/// Starts a cluster with an enrollment token. It trusts the address of this test as a balancer.
async fn start(authority: &Authority, has_password: bool, verify_host: bool) -> Site {
    let site = Site::start_with(1, |config| {
        config.balancers = vec!["127.0.0.1".parse().unwrap()];
        config.enrollment.verifier = Some(authority.verifier.clone().into());
        config.enrollment.password = has_password.then(|| EnrollmentKey::of_password(PASSWORD));
        config.enrollment.verify_host = verify_host;
    })
    .await;
    let secret = EnrollmentTokenSecret::new(TOKEN_SECRET);
    let new = NewEnrollmentToken { id: TOKEN, secret, valid_for: Millis::from_secs(3600), max_uses: None };
    site.propose(Change::EnrollmentToken(EnrollmentTokenChange::Create(new))).await;
    site
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_agent_needs_a_certificate_or_a_token() {
    let (ours, other) = (Authority::new(), Authority::new());
    for (has_password, verify_host) in [(false, false), (false, true), (true, false), (true, true)] {
        let site = start(&ours, has_password, verify_host).await;
        let machines = [
            ("none", Machine::default(), false),
            ("foreign", other.certify("127.0.0.1", 3000), false),
            ("expired", ours.certify("127.0.0.1", 2020), false),
            ("elsewhere", ours.certify("192.0.2.7", 3000), !verify_host),
            ("valid", ours.certify("127.0.0.1", 3000), true),
        ];
        let mut enrolled = 0;
        for (kind, machine, is_certified) in &machines {
            let if_certified = |status| if *is_certified { status } else { 403 };
            let without_password = if_certified(if has_password { 401 } else { 200 });
            let proofs = [
                ("nothing", None, without_password),
                ("wrong-password", password("guess"), without_password),
                ("password", password(PASSWORD), if_certified(200)),
                ("token", token(TOKEN_SECRET), 200),
                ("forged-token", token([9; 16]), 401),
            ];
            for (proof_kind, proof, status) in proofs {
                let name = format!("{kind}-{proof_kind}");
                let reply = machine.enroll(&site, &name, proof).await;
                assert_eq!(reply.status, status, "{name}, password {has_password}, host {verify_host}");
                enrolled += usize::from(status == 200);
            }
        }
        assert_eq!(site.replica().view().control.agents().len(), enrolled);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_enrolled_agent_needs_no_certificate() {
    let authority = Authority::new();
    let site = start(&authority, true, true).await;
    let agent = site.register("web-01").await;
    let identity = Machine::default().enroll(&site, "web-02", token(TOKEN_SECRET)).await.json();
    let renewal = |secret: &[u8; 32]| {
        let id = identity["id"].as_str().unwrap().parse().unwrap();
        Some((Credential::ReEnrollment(id), EnrollmentKey::of_reenrollment(secret)))
    };
    let secret = identity["reenroll_secret"].as_str().unwrap();
    let secret = hex::FromHex::from_hex(secret).unwrap();
    for machine in [Machine::default(), authority.certify("127.0.0.1", 2020)] {
        let notify = Request::post("/wazuh-manager/control", &agent.token(site.replica()), br#"{"type":"notify"}"#);
        assert_eq!(machine.send(&site, &notify).await.status, 200);
        assert_eq!(machine.enroll(&site, "web-02", renewal(&[9; 32])).await.status, 401);
        let renewed = machine.enroll(&site, "another-name", renewal(&secret)).await.json();
        assert_eq!((&renewed["id"], &renewed["name"]), (&identity["id"], &json!("web-02")), "{renewed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_without_its_key_ends_the_handshake() {
    let authority = Authority::new();
    let site = start(&authority, false, false).await;
    let [owner, thief] = [(); 2].map(|()| authority.certify("127.0.0.1", 3000).certificate.unwrap());
    let thief = Machine { certificate: Some(CertifiedKey::new(owner.cert, thief.key)), balanced_from: None };
    // With TLS 1.3, a client notices the refusal when it reads.
    let error = thief.connect(&site).await.unwrap().read(&mut [0]).await.unwrap_err();
    assert!(error.to_string().contains("DecryptError"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_and_keys_need_the_reported_address() {
    let authority = Authority::new();
    let site = start(&authority, false, true).await;
    let machine = authority.certify("192.0.2.7", 3000);
    assert_eq!(machine.behind_balancer("192.0.2.8").enroll(&site, "web-01", None).await.status, 403);
    assert_eq!(machine.behind_balancer("192.0.2.7").enroll(&site, "web-01", None).await.json()["ip"], "192.0.2.7");
    let agent = site.register_at("web-02", "192.0.2.9").await;
    for (address, status) in [("192.0.2.9", 200), ("192.0.2.10", 401)] {
        let notify = Request::post("/wazuh-manager/control", &agent.token(site.replica()), br#"{"type":"notify"}"#);
        assert_eq!(Machine::default().behind_balancer(address).send(&site, &notify).await.status, status);
    }
    let unlisted = Site::start().await;
    assert!(machine.behind_balancer("192.0.2.7").connect(&unlisted).await.is_err());
}
