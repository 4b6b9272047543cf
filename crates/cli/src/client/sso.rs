//! Single sign-on for `muster login`: the authorization code flow with a proof key (RFC 7636), and a redirect to this
//! machine (RFC 8252, section 7.3).

mod browser;
mod callback;
mod response;

use std::time::Duration;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::Args;
use muster_api::security::sso::{FinishSsoLogin, GetLoginMethods, LoginMethods, SsoFinish, SsoStart, StartSsoLogin};
use reqwest::Url;
use sha2::{Digest, Sha256};

use super::cluster_args::Access;
use super::{Client, TrustedCa, new_client};
use crate::input::{UsageError, duration};
use callback::Callback;

/// Options of a login at the identity provider.
#[derive(Debug, Args)]
#[command(next_help_heading = "Single sign-on")]
pub(crate) struct SsoArgs {
    /// Log in through the cluster's identity provider, using a browser. If the browser runs on another machine, paste
    /// the URL that it is redirected to. This is the default if your last login used --sso.
    #[arg(long, conflicts_with_all = ["user", "password_file"])]
    pub(crate) sso: bool,
    /// Print the login URL instead of opening it in BROWSER or the default browser.
    #[arg(long, requires = "sso")]
    no_browser: bool,
    /// Port on 127.0.0.1 for the redirect, if the identity provider requires a fixed port. Default: any free port.
    #[arg(long, value_name = "PORT", requires = "sso")]
    callback_port: Option<u16>,
    /// Host name in the redirect URL. Entra ID needs localhost. Default: 127.0.0.1.
    #[arg(long, value_name = "HOST", value_parser = ["127.0.0.1", "localhost"], requires = "sso")]
    callback_host: Option<String>,
    /// Time to wait for the browser. Default: 5m.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, requires = "sso")]
    timeout: Option<Duration>,
}

/// Default time to wait for the browser.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Returns whether a user logs in at the identity provider, and has no password.
pub(crate) fn is_sso_user(name: &str) -> bool {
    name.starts_with("sso/")
}

/// Logs in at the identity provider of the cluster.
///
/// # Errors
/// Fails if the cluster has no provider, if the provider or the cluster refuses the person, or after the timeout.
pub(crate) async fn log_in(nodes: Vec<String>, ca: TrustedCa, args: &SsoArgs) -> anyhow::Result<Client> {
    let mut client = new_client(Access::new(nodes, ca, None, None))?;
    let provider = methods(&mut client).await?.sso.ok_or_else(|| {
        UsageError("this cluster has no single sign-on: set --user instead of --sso, or configure api.oidc".to_owned())
    })?;
    let callback = Callback::bind(args.callback_port.unwrap_or(0)).await?;
    let redirect_uri = callback.uri(args.callback_host.as_deref().unwrap_or("127.0.0.1"));
    let code_verifier = URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
    let start = SsoStart { redirect_uri: redirect_uri.clone(), code_challenge: challenge(&code_verifier) };
    let started = client.send_anonymously(StartSsoLogin::request(&start)).await?;
    let url = Url::parse(&started.authorization_url).ok().filter(|url| ["https", "http"].contains(&url.scheme()));
    let url = url.context("the identity provider has no web address, check api.oidc.issuer")?;

    eprintln!("log in with {} at this address:\n\n  {url}\n", provider.name);
    eprintln!(
        "a browser on another machine will fail to load {redirect_uri}: paste the full URL from its address bar here"
    );
    if !args.no_browser {
        browser::open(&url);
    }
    let timeout = args.timeout.unwrap_or(TIMEOUT);
    let code = tokio::time::timeout(timeout, callback.code(&started.state)).await.ok().with_context(|| {
        format!("the browser did not return within {} s, run `muster login --sso` again", timeout.as_secs())
    })??;

    let finish = SsoFinish { redirect_uri, code, code_verifier };
    let login = client.send_anonymously(FinishSsoLogin::request(&finish)).await?;
    client.frontend().credentials.user = login.user;
    Ok(client.with_token(login.token))
}

/// Returns whether only emergency users may log in with a password. Returns `false` if no node responds.
pub(crate) async fn is_required(nodes: Vec<String>, ca: TrustedCa) -> bool {
    let Ok(mut client) = new_client(Access::new(nodes, ca, None, None)) else { return false };
    methods(&mut client).await.is_ok_and(|methods| methods.password_is_restricted)
}

/// Returns the ways to log in.
pub(crate) async fn methods(client: &mut Client) -> anyhow::Result<LoginMethods> {
    client.send_anonymously(GetLoginMethods::request()).await
}

fn challenge(verifier: &str) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::digest(verifier))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn challenge_matches_the_example_of_rfc_7636() {
        let verifier = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk";
        assert_eq!(challenge(verifier), "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM");
    }
}
