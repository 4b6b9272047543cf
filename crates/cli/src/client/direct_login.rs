//! A login for a caller that sends its own requests.

use std::time::Instant;

use anyhow::Context;
use muster_net::{Authorities, ServerVerifier};

use super::cluster_args::Access;
use super::session::Session;
use super::sso::is_sso_user;
use super::{Client, ClusterArgs};
use crate::input::Secret;

/// What `muster drill` needs to send each request once to a node of its choice.
pub struct DirectLogin {
    /// URLs of the login, at least one.
    pub nodes: Vec<String>,
    /// TLS settings that check the certificates of the nodes.
    pub tls: rustls::ClientConfig,
    /// Name of the user.
    pub user: String,
    /// The password, if it is known without a further question.
    pub password: Option<Secret>,
    /// A valid token, or an API key.
    pub token: String,
}

impl ClusterArgs {
    /// Logs in like other commands. With `is_pinned`, the nodes must have exactly the trusted certificate, which need not
    /// name their hosts.
    ///
    /// # Errors
    /// Fails if no node is reachable, its certificate is not trusted, or the password is wrong.
    pub async fn log_in_directly(&self, is_pinned: bool) -> anyhow::Result<DirectLogin> {
        let Access { nodes, ca, credentials, saved } = self.access()?;
        let verifier = || {
            let trusted = Authorities::from_pem(&ca.pem).with_context(|| ca.source.clone())?;
            anyhow::Ok(if is_pinned { ServerVerifier::pinned(trusted) } else { ServerVerifier::new(trusted) })
        };
        let token = super::initial_token(&credentials, saved.as_ref());
        let mut client =
            Client::with_verifier(nodes, verifier()?, ca.source.clone(), Session::new(credentials, saved))?;
        if let Some(token) = token {
            client = client.with_token(token);
        }
        client.log_in(Instant::now()).await?;
        let credentials = &mut client.frontend().credentials;
        let (user, password) = (credentials.user.clone(), credentials.known_password());
        let password = password.filter(|_| !is_sso_user(&user));
        let tls = verifier()?.client_config().with_no_client_auth();
        Ok(DirectLogin { nodes: client.nodes().to_vec(), tls, user, password, token: client.token().to_owned() })
    }
}
