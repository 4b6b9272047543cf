//! Tests of enrollment with client certificates (`docs/internals/agent-protocol.md`, section 1.1).

use std::io;

use muster_gateway::v4::GatewayConfig;
use muster_wazuh::v4::enrollment::EnrollmentResponse;
use tokio_rustls::rustls::ALL_VERSIONS;
use tokio_rustls::rustls::version::{TLS12, TLS13};

use crate::support::v4::{Authority, Credentials, Site, Tls, records};

async fn site(authority: &Authority, adapt: impl Fn(&mut GatewayConfig)) -> Site {
    Site::start_under(Tls::demanding(&authority.certificate), 1, 1, adapt).await
}

/// Returns the response to an agent with this certificate.
async fn request(site: &Site, name: &str, credentials: Option<&Credentials>) -> io::Result<EnrollmentResponse> {
    let client = site.tls.client_as(ALL_VERSIONS, credentials);
    let line = format!("OSSEC A:'{name}'\n");
    let records = records(site.gateway(1).enrollment_address(), client, &line).await?;
    records
        .first()
        .map(|record| EnrollmentResponse::parse(record).unwrap().unwrap())
        .ok_or(io::ErrorKind::UnexpectedEof.into())
}

async fn is_enrolled(site: &Site, name: &str, credentials: &Credentials) -> bool {
    matches!(request(site, name, Some(credentials)).await.unwrap(), EnrollmentResponse::Enrolled(_))
}

#[tokio::test(flavor = "multi_thread")]
async fn untrusted_certificate_is_refused_in_the_handshake() {
    let (ours, other) = (Authority::new(), Authority::new());
    let site = site(&ours, |_| {}).await;
    assert!(request(&site, "web-01", None).await.is_err());
    assert!(request(&site, "web-01", Some(&other.issue("web-01", &["127.0.0.1"]))).await.is_err());
    site.until_count("muster_enrollments_total{result=\"no_handshake\"}", 2).await;
    assert!(site.replica().view().control.agents().is_empty());
    assert!(is_enrolled(&site, "web-01", &ours.issue("whoever", &[])).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn verify_host_checks_the_address_in_the_certificate() {
    let authority = Authority::new();
    let site = site(&authority, |config| config.enrollment.verify_host = true).await;
    for (name, common_name, names) in [
        ("by-name", "web-01", &["web-01", "127.0.0.1"][..]),
        ("by-cn", "127.0.0.1", &["10.0.0.1"]),
        ("bare", "127.0.0.1", &[]),
    ] {
        assert!(is_enrolled(&site, name, &authority.issue(common_name, names)).await, "{name}");
    }
    for (common_name, names) in
        [("web-01", &["localhost"][..]), ("localhost", &[]), ("10.0.0.1", &["10.0.0.1", "::1"]), ("127.0.0.10", &[])]
    {
        let response = request(&site, "web-01", Some(&authority.issue(common_name, names))).await.unwrap();
        let refusal = "Certificate is not for the address of the agent. Unable to add agent".to_owned();
        assert_eq!(response, EnrollmentResponse::Refused(refusal), "{common_name} {names:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_1_1_x509_v1_certificate_works_with_tls_1_2_and_1_3() {
    let site = Site::start_under(Tls::demanding(include_str!("../../certificates/authority.pem")), 1, 1, |config| {
        config.enrollment.verify_host = true;
    })
    .await;
    let (certificate, key) =
        (include_str!("../../certificates/version-1.pem"), include_str!("../../certificates/version-1.key"));
    for (name, version) in [("old-tls", &TLS12), ("new-tls", &TLS13)] {
        let client = site.tls.client_as(&[version], Some(&Credentials::new(certificate, key)));
        let line = format!("OSSEC A:'{name}'\n");
        let records = records(site.gateway(1).enrollment_address(), client, &line).await.unwrap();
        assert!(matches!(EnrollmentResponse::parse(&records[0]), Ok(Some(EnrollmentResponse::Enrolled(_)))), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copied_certificate_is_useless_without_its_key() {
    let site = Site::start_under(Tls::demanding(include_str!("../../certificates/authority.pem")), 1, 1, |_| {}).await;
    let other_key = rcgen::KeyPair::generate().unwrap().serialize_pem();
    let copied = Credentials::new(include_str!("../../certificates/version-1.pem"), &other_key);
    for version in [&TLS12, &TLS13] {
        let client = site.tls.client_as(&[version], Some(&copied));
        assert!(records(site.gateway(1).enrollment_address(), client, "OSSEC A:'web-01'\n").await.is_err());
    }
    site.until_count("muster_enrollments_total{result=\"no_handshake\"}", 2).await;
    assert!(site.replica().view().control.agents().is_empty());
}
