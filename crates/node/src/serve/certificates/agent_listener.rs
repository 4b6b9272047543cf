//! Certificate of the listener for agents of Wazuh 5.x, as agents check it during an upgrade from 4.x
//! (`docs/internals/agent-protocol-5.md`, sections 1.1 and 7).

use muster_cli::input::pem;
use muster_control::{AgentListener, ShortText, Timestamp};
use muster_gateway::v5::TlsIdentity;
use muster_wazuh::v5::DEFAULT_PREFIX;
use x509_parser::parse_x509_certificate;

use super::expiry::ends;
use crate::certs;

/// Largest number of names of a certificate that are reported to the cluster.
const MAX_HOSTS: usize = 256;

/// Returns the authority, in PEM, that agents trust after their upgrade.
///
/// # Errors
/// The reason why agents would not accept it, as text for the operator.
pub(super) fn authority(tls: &TlsIdentity) -> Result<String, String> {
    if tls.authority_pem.is_none() {
        return Err("https_agents.ca is missing".to_owned());
    }
    let signer = tls.signer().map_err(|error| error.to_string())?;
    let signer = signer.ok_or("https_agents.ca did not sign the certificate, or the certificate is out of date")?;
    let (_, certificate) = parse_x509_certificate(&signer).map_err(|error| error.to_string())?;
    let fault = if !certificate.is_ca() {
        "is not a CA certificate: it lacks CA:TRUE"
    } else if certificate.subject().as_raw() != certificate.issuer().as_raw() {
        "is not self-signed"
    } else if !certificate.validity().is_valid() {
        "is out of date"
    } else {
        return Ok(pem::of_certificate(&signer));
    };
    Err(format!("the certificate in https_agents.ca {fault}"))
}

/// Returns what the cluster has to know about the listener before it upgrades agents.
pub(super) fn facts(tls: &TlsIdentity, prefix: &str) -> AgentListener {
    let authority = authority(tls);
    let ends = ends(&tls.certificate_pem).chain(authority.iter().flat_map(|pem| ends(pem))).map(|one| one.end).min();
    let fault = match authority {
        Err(fault) => Some(fault),
        Ok(_) if prefix != DEFAULT_PREFIX => {
            Some(format!("https_agents.prefix is not {DEFAULT_PREFIX}, and upgraded agents use no other"))
        }
        Ok(_) => None,
    };
    AgentListener {
        hosts: tls.leaf().map(|certificate| hosts(&certificate)).unwrap_or_default(),
        expires_at: Timestamp::from_secs(ends.and_then(|end| u64::try_from(end).ok()).unwrap_or_default()),
        fault: fault.as_deref().map(ShortText::truncated),
    }
}

/// Returns the host names and IP addresses that a certificate names.
pub(super) fn hosts(certificate: &[u8]) -> Vec<ShortText> {
    certs::hosts(certificate).iter().take(MAX_HOSTS).map(|host| ShortText::truncated(host)).collect()
}

#[cfg(test)]
mod tests {
    use muster_control::NodeId;
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject;

    use super::*;
    use crate::certs::{Authority, Pair};

    fn der(pem: &str) -> CertificateDer<'static> {
        CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()
    }

    fn authority_of(cluster: &str) -> Authority {
        Authority::create(cluster.parse().unwrap()).unwrap()
    }

    fn identity(pair: Pair, authority_pem: Option<&str>) -> TlsIdentity {
        let Pair { certificate, key } = pair;
        TlsIdentity { certificate_pem: certificate, key_pem: key, authority_pem: authority_pem.map(str::to_owned) }
    }

    #[test]
    fn node_certificates_suffice_for_the_v5_listener() {
        let authority = authority_of("one");
        let hosts = ["wazuh.example.com", "10.0.0.5", "fd00::5"].map(str::to_owned);
        let tls = identity(authority.issue(NodeId::new(1), &hosts).unwrap(), Some(authority.certificate()));
        let facts = facts(&tls, DEFAULT_PREFIX);
        assert_eq!(facts.fault, None);
        assert!(hosts.iter().all(|host| facts.names(host)) && !facts.names("10.0.0.6"), "{facts:?}");
        assert!(facts.expires_at > Timestamp::from_secs(1_800_000_000), "{facts:?}");
        let sent = super::authority(&tls).unwrap();
        assert!(parse_x509_certificate(&der(&sent)).unwrap().1.is_ca(), "{sent}");
    }

    #[test]
    fn trap_22_listener_unusable_after_an_upgrade_is_reported() {
        let (authority, other) = (authority_of("one"), authority_of("other"));
        let issue = || authority.issue(NodeId::new(1), &["localhost".to_owned()]).unwrap();
        let own = Pair::self_signed(&["localhost".to_owned()]).unwrap();
        let fault = |tls: &TlsIdentity, prefix| facts(tls, prefix).fault.unwrap().to_string();
        for (tls, prefix, expected) in [
            (identity(issue(), None), DEFAULT_PREFIX, "https_agents.ca is missing"),
            (identity(issue(), Some(other.certificate())), DEFAULT_PREFIX, "did not sign"),
            (identity(issue(), Some(authority.certificate())), "/edge", "https_agents.prefix"),
        ] {
            let fault = fault(&tls, prefix);
            assert!(fault.contains(expected), "{fault}");
        }
        let certificate = own.certificate.clone();
        assert!(super::authority(&identity(own, Some(&certificate))).is_err(), "it is no authority");
    }
}
