//! Configuration of single sign-on.

use std::time::Duration;

use muster_control::UserName;

use super::SecretText;

/// Settings of single sign-on with OpenID Connect. All nodes need the same values.
#[derive(Clone, Debug)]
pub struct OidcConfig {
    /// Issuer of the provider, exactly as its ID tokens state it.
    pub issuer: String,
    /// Id of muster at the provider.
    pub client_id: String,
    /// Secret of the client. `None`: it is a public client.
    pub client_secret: Option<SecretText>,
    /// Certificates that the node trusts for the provider, in PEM. `None`: those of the system.
    pub certificates_pem: Option<String>,
    /// URL of an HTTP proxy that opens tunnels to the provider, without a login. `None`: the node connects directly.
    pub proxy: Option<String>,
    /// User name and password for the proxy. `None`: no login.
    pub proxy_login: Option<(String, SecretText)>,
    /// Name of the provider that clients show.
    pub name: String,
    /// Scopes besides `openid`.
    pub scopes: Vec<String>,
    /// Claim of the ID token that has the name of the person.
    pub user_claim: String,
    /// Whether the claim `email` may name a person although the provider has not verified it.
    pub allow_unverified_email: bool,
    /// Time after a login until which its tokens can be renewed.
    pub login_lifetime: Duration,
    /// Users that may log in with a password. `None`: all.
    pub password_users: Option<Vec<UserName>>,
}
