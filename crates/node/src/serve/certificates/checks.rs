//! Checks of certificates. A reload is stricter than a start, because the node has working certificates to keep.

use anyhow::Context;
use muster_cli::input::pem;
use muster_gateway::v5::{StartError, TlsIdentity};
use muster_net::AgentVerifier;
use muster_raft::PeerTls;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use time::OffsetDateTime;
use x509_parser::parse_x509_certificate;

use super::contents::{Content, Contents};
use super::expiry::setting;
use super::role::Role;
use crate::config::Config;
use crate::failure::{Exit, Failure};
use crate::serve::stream::tls::client_config;

/// Checks that a node can start with these certificates.
///
/// # Errors
/// Returns the first error. It names the file.
pub(super) fn at_start(config: &Config, contents: &Contents) -> Result<(), Failure> {
    let usage = |error: anyhow::Error| Failure::new(Exit::Usage, error);
    contents.peers().check(&config.cluster.id, config.node.id).map_err(|error| {
        let may_pass = matches!(error, muster_raft::StartError::CertificateTime(_));
        Failure::new(
            if may_pass { Exit::Temporary } else { Exit::Usage },
            anyhow::Error::new(error).context(names(config)),
        )
    })?;
    if let Some((pem, path)) = contents.authorities(Role::AgentCa).zip(config.enrollment.agent_ca.as_ref()) {
        let context = || format!("enrollment.ssl_agent_ca = {} is not usable", path.display());
        AgentVerifier::new(pem).with_context(context).map_err(usage)?;
    }
    if let Some(listener) = contents.listener() {
        listener.signer().map_err(StartError::Tls)?;
    }
    if let Some((pem, files)) = contents.authorities(Role::Stream).zip(config.stream.tls.as_ref()) {
        let context = || format!("stream.ca = {} is not usable", files.ca.display());
        client_config(pem, contents.pair(Role::Stream)).with_context(context).map_err(usage)?;
    }
    Ok(())
}

/// Checks that `peers.ca` signed `peers.certificate`.
pub(super) fn own_authority(config: &Config, tls: &PeerTls) -> anyhow::Result<()> {
    tls.check_authority().with_context(|| names(config))
}

fn names(config: &Config) -> String {
    let peers = &config.peers;
    format!("peers.certificate = {}, peers.ca = {}", peers.certificate.display(), peers.ca.display())
}

/// Checks that the certificate of a role, and at least one of its authorities, is valid at this time.
///
/// # Errors
/// The reason, as text for the operator.
pub(super) fn in_date(role: Role, content: &Content, now: OffsetDateTime) -> Result<(), String> {
    let [name, authorities] = role.names();
    let own = content.pair.as_ref().map(|pair| (name, pair.certificate.as_str(), 1));
    let trusted = content.authorities.as_deref().map(|pem| (authorities, pem, usize::MAX));
    for (name, pem, count) in own.into_iter().chain(trusted) {
        let certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().take(count);
        let faults: Option<Vec<String>> = certificates.map(|certificate| date_fault(&certificate, now)).collect();
        if let Some(fault) = faults.unwrap_or_default().first() {
            return Err(format!("{} {fault}", setting(name)));
        }
    }
    Ok(())
}

fn date_fault(certificate: &[u8], now: OffsetDateTime) -> Option<String> {
    let Ok((_, certificate)) = parse_x509_certificate(certificate) else { return Some("is damaged".to_owned()) };
    let (start, end) = (certificate.validity().not_before, certificate.validity().not_after);
    if now.unix_timestamp() < start.timestamp() {
        Some(format!("is not valid before {start}"))
    } else {
        (now.unix_timestamp() > end.timestamp()).then(|| format!("expired on {end}"))
    }
}

/// Checks that agents of Wazuh 5.x accept a new certificate of the listener. They keep the authority that they got at
/// their enrollment, which is `known`.
///
/// # Errors
/// The reason, as text for the operator.
pub(super) fn agents_accept(known: &CertificateDer<'_>, listener: &TlsIdentity) -> Result<(), String> {
    let is_signed = |tls: &TlsIdentity| tls.signer().map(|signer| signer.is_some()).map_err(|error| error.to_string());
    if !is_signed(&TlsIdentity { authority_pem: Some(pem::of_certificate(known)), ..listener.clone() })? {
        return Err("enrolled 5.x agents would refuse it, because they trust only the previous authority: \
                    give [https_agents] a certificate issued by it"
            .to_owned());
    }
    if !is_signed(listener)? {
        return Err("https_agents.ca did not sign the certificate, so new agents could not enroll".to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use muster_control::NodeId;
    use time::Duration;

    use super::*;
    use crate::certs::{Authority, Pair};

    #[test]
    fn certificate_out_of_date_is_not_reloaded() {
        let pair = Pair::self_signed(&["localhost".to_owned()]).unwrap();
        let trusted = Content { pair: None, authorities: Some(pair.certificate.clone()) };
        let (own, now) = (Content { pair: Some(pair), authorities: None }, OffsetDateTime::now_utc());
        assert_eq!(in_date(Role::Api, &own, now), Ok(()));
        assert_eq!(in_date(Role::AgentCa, &trusted, now), Ok(()));
        for (role, content, days, expected) in [
            (Role::Api, &own, 4000, "api.certificate expired on"),
            (Role::Api, &own, -2, "api.certificate is not valid before"),
            (Role::AgentCa, &trusted, 4000, "enrollment.ssl_agent_ca expired on"),
        ] {
            let reason = in_date(role, content, now + Duration::days(days)).unwrap_err();
            assert!(reason.starts_with(expected), "{reason}");
        }
    }

    #[test]
    fn v5_listener_keeps_the_authority_that_agents_know() {
        let [old, new] = [(); 2].map(|()| Authority::create("one".parse().unwrap()).unwrap());
        let both = format!("{}{}", new.certificate(), old.certificate());
        let known = CertificateDer::from_pem_slice(old.certificate().as_bytes()).unwrap();
        let check = |issuer: &Authority, authorities: &str| {
            let Pair { certificate, key } = issuer.issue(NodeId::new(1), &["localhost".to_owned()]).unwrap();
            let authority_pem = Some(authorities.to_owned());
            agents_accept(&known, &TlsIdentity { certificate_pem: certificate, key_pem: key, authority_pem })
        };
        assert_eq!(check(&old, &both), Ok(()));
        assert!(check(&new, &both).unwrap_err().contains("previous authority"));
        assert!(check(&old, new.certificate()).unwrap_err().contains("did not sign"));
    }
}
