use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose, date_time_ymd};

use super::*;
use crate::testing::{Issued, authority, named};

fn verdict(root: &Issued, chain: &[CertificateDer<'_>]) -> Result<(), CertificateFault> {
    AgentVerifier::new(&root.pem).unwrap().verify(chain, UnixTime::now())
}

/// Returns a certificate of version 3, one of version 1, and one with `CA:TRUE`.
fn each_kind(issuer: &Issued, adapt: impl Fn(&mut CertificateParams)) -> [CertificateDer<'static>; 3] {
    let (plain, flagged) = (with(named("web-01"), &adapt), with(authority("web-01"), &adapt));
    [issuer.issue(plain.clone()).der, issuer.issue_version_1(plain).der, issuer.issue(flagged).der]
}

fn with(mut params: CertificateParams, adapt: impl Fn(&mut CertificateParams)) -> CertificateParams {
    adapt(&mut params);
    params
}

fn expire(params: &mut CertificateParams) {
    params.not_after = date_time_ymd(2020, 1, 1);
}

#[test]
fn certificate_is_accepted_only_while_valid() {
    let root = Issued::root(authority("root"));
    let verdicts = |adapt: fn(&mut CertificateParams)| each_kind(&root, adapt).map(|agent| verdict(&root, &[agent]));
    assert_eq!(verdicts(|_| {}), [Ok(()); 3]);
    assert_eq!(verdicts(expire), [Err(CertificateFault::Expired); 3]);
    let early = verdicts(|params| params.not_before = date_time_ymd(3000, 1, 1));
    assert_eq!(early, [Err(CertificateFault::NotValidYet); 3]);
    assert_eq!(verdict(&root, &[]), Err(CertificateFault::Missing));
}

#[test]
fn altered_certificate_is_refused() {
    let (root, same_name) = (Issued::root(authority("root")), Issued::root(authority("root")));
    for agent in each_kind(&root, |_| {}) {
        assert_eq!(verdict(&same_name, std::slice::from_ref(&agent)), Err(CertificateFault::UnknownIssuer));
        for position in 0..agent.len() {
            let mut forged = agent.to_vec();
            forged[position] ^= 1;
            assert!(verdict(&root, &[forged.into()]).is_err(), "byte {position}");
        }
    }
}

#[test]
fn stand_in_sent_by_an_agent_is_refused() {
    let root = Issued::root(authority("root"));
    let [_, version_1, flagged] = each_kind(&root, |_| {});
    for agent in [version_1, flagged] {
        assert_eq!(verdict(&root, &[stand_in(&agent)]), Err(CertificateFault::UnknownIssuer));
    }
}

#[test]
fn each_issuer_must_be_allowed_to_sign() {
    type Adapt = fn(&mut CertificateParams);
    let cases: [(Adapt, _); 6] = [
        (|_| {}, Ok(())),
        (expire, Err(CertificateFault::Expired)),
        (|params| params.is_ca = IsCa::ExplicitNoCa, Err(CertificateFault::InvalidIssuer)),
        (|params| params.is_ca = IsCa::NoCa, Err(CertificateFault::InvalidIssuer)),
        (|params| params.key_usages = vec![KeyUsagePurpose::CrlSign], Err(CertificateFault::InvalidIssuer)),
        (
            |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth],
            Err(CertificateFault::NotForClients),
        ),
    ];
    for (number, (adapt, expected)) in cases.into_iter().enumerate() {
        let root = Issued::root(authority("root"));
        let issuing = root.issue(with(authority("issuing"), adapt));
        for agent in each_kind(&issuing, |_| {}) {
            assert_eq!(verdict(&root, &[agent.clone(), issuing.der.clone()]), expected, "issuer {number}");
            assert_eq!(verdict(&root, &[agent]), Err(CertificateFault::UnknownIssuer));
        }
        let root = Issued::root(with(authority("root"), adapt));
        assert_eq!(each_kind(&root, |_| {}).map(|agent| verdict(&root, &[agent])), [expected; 3], "root {number}");
    }
}

#[test]
fn version_1_agent_certificate_cannot_be_an_issuer() {
    let root = Issued::root(authority("root"));
    let signer = root.issue_version_1(named("web-02"));
    for agent in each_kind(&signer, |_| {}) {
        for issuer in [signer.der.clone(), stand_in(&signer.der)] {
            assert_eq!(verdict(&root, &[agent.clone(), issuer]), Err(CertificateFault::InvalidIssuer));
        }
    }
}

#[test]
fn a_chain_of_another_authority_is_refused() {
    let (root, other) = (Issued::root(authority("root")), Issued::root(authority("root")));
    let (ours, theirs) = (root.issue(authority("issuing")), other.issue(authority("issuing")));
    for agent in each_kind(&theirs, |_| {}) {
        let chain = [agent, ours.der.clone(), theirs.der.clone(), other.der.clone()];
        assert_eq!(verdict(&root, &chain), Err(CertificateFault::UnknownIssuer));
    }
}

#[test]
fn path_length_of_each_issuer_is_enforced() {
    let limited =
        |name, limit| with(authority(name), |params| params.is_ca = IsCa::Ca(BasicConstraints::Constrained(limit)));
    let refused = Err(CertificateFault::InvalidIssuer);
    for (of_root, of_upper, expected) in [(2, 1, Ok(())), (1, 1, refused), (2, 0, refused)] {
        let root = Issued::root(limited("root", of_root));
        let upper = root.issue(limited("upper", of_upper));
        let lower = upper.issue(limited("lower", 0));
        for agent in each_kind(&lower, |_| {}) {
            assert_eq!(verdict(&root, &[agent, lower.der.clone(), upper.der.clone()]), expected);
        }
    }
}

#[test]
fn the_key_usage_of_an_agent_must_allow_tls_clients() {
    let root = Issued::root(authority("root"));
    for params in [named("web-01"), authority("web-01")] {
        // rcgen writes no extensions for a certificate that has only a key usage.
        let params = with(params, |params| params.use_authority_key_identifier_extension = true);
        let server =
            with(params.clone(), |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]);
        let signer = with(params, |params| params.key_usages = vec![KeyUsagePurpose::KeyCertSign]);
        for params in [server, signer] {
            assert_eq!(verdict(&root, &[root.issue(params).der]), Err(CertificateFault::NotForClients));
        }
    }
}

#[test]
fn self_signed_agent_certificate_can_be_trusted() {
    for agent in [named("web-01"), authority("web-01")].map(Issued::root) {
        assert_eq!(verdict(&agent, std::slice::from_ref(&agent.der)), Ok(()));
    }
}

#[test]
fn authority_pem_without_certificates_is_refused() {
    for bad in ["", "hello", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"] {
        assert!(AgentVerifier::new(bad).is_err(), "{bad:?}");
    }
}
