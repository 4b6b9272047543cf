//! Configuration of single sign-on.

use std::path::PathBuf;
use std::time::Duration;

use muster_control::UserName;
use muster_net::section;
use muster_net::settings::{DurationValue, Secret, Texts, at_most};

/// Longest time for which any login can be renewed.
const MAX_LOGIN_LIFETIME: DurationValue = DurationValue(Duration::from_secs(12 * 3_600));

section! {
    /// The section `[api.oidc]`: single sign-on with OpenID Connect. All nodes need the same values.
    pub struct OidcSettings {
        /// Issuer of the provider, exactly as its ID tokens state it.
        issuer: String = String::new();
        /// Id of muster at the provider.
        client_id: String = String::new();
        /// File with the secret of the client. `None`: it is a public client.
        client_secret_file: Option<PathBuf> = None;
        /// File with the certificates that the node trusts for the provider. `None`: those of the system.
        ca_file: Option<PathBuf> = None;
        /// URL of an HTTP proxy that opens tunnels to the provider, without a login. `None`: the node connects
        /// directly.
        proxy: Option<String> = None;
        /// User name for the proxy. `None`: no login.
        proxy_user: Option<String> = None;
        /// File with the password of this user.
        proxy_password_file: Option<PathBuf> = None;
        /// Name of the provider that clients show.
        name: String = "single sign-on".to_owned();
        /// Scopes besides `openid`.
        scopes: Vec<String> = vec!["profile".to_owned(), "email".to_owned(), "offline_access".to_owned()];
        /// Claim of the ID token that has the name of the person.
        user_claim: String = "preferred_username".to_owned();
        /// Whether the claim `email` may name a person although the provider has not verified it.
        allow_unverified_email: bool = false;
        /// Time after a login until which its tokens can be renewed.
        login_lifetime: Duration = Duration::from_secs(8 * 3_600) => at_most(MAX_LOGIN_LIFETIME);
        /// Users that may log in with a password. `None`: all.
        password_users: Option<Vec<UserName>> as Texts = None;
    }
}

/// Settings of single sign-on, with the content of their files.
#[derive(Clone, Debug)]
pub struct OidcConfig {
    /// The settings.
    pub settings: OidcSettings,
    /// Secret of the client.
    pub client_secret: Option<Secret>,
    /// Certificates for the provider, in PEM.
    pub certificates_pem: Option<String>,
    /// User name and password for the proxy.
    pub proxy_login: Option<(String, Secret)>,
}
