//! Single sign-on with OpenID Connect. These operations need no token, and each may go to another node.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

operations! {
    /// Returns the ways to log in.
    GetLoginMethods: GET "/v1/login" -> LoginMethods;
    /// Returns the address at which a person logs in at the identity provider.
    StartSsoLogin: POST "/v1/login/sso/start" with SsoStart -> SsoAuthorization;
    /// Returns a token for the authorization code of the identity provider.
    FinishSsoLogin: POST "/v1/login/sso/finish" with SsoFinish -> SsoToken;
}

/// Ways to log in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LoginMethods {
    /// Single sign-on, if it is configured.
    pub sso: Option<SsoMethod>,
    /// Whether only emergency users can log in with a password.
    pub password_is_restricted: bool,
}

/// Identity provider for single sign-on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SsoMethod {
    /// Name that clients show.
    pub name: String,
}

/// The body of `POST /v1/login/sso/start`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SsoStart {
    /// Address to which the provider sends the browser: that of a console, such as `https://node-1:55000/`, or
    /// `http://127.0.0.1:PORT/callback`, also with `localhost` or `[::1]`.
    pub redirect_uri: String,
    /// SHA-256 hash of a new, random code verifier, as base64url without padding (RFC 7636).
    pub code_challenge: String,
}

/// A login that has started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SsoAuthorization {
    /// Address that the browser opens.
    pub authorization_url: String,
    /// The parameter `state` of the provider's redirect. The client must ignore a redirect with another value.
    pub state: String,
}

/// The body of `POST /v1/login/sso/finish`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SsoFinish {
    /// The same address as at the start.
    pub redirect_uri: String,
    /// The parameter `code` of the provider's redirect. It works once.
    pub code: String,
    /// The code verifier: 43 to 128 of `A-Z a-z 0-9 - . _ ~`.
    pub code_verifier: String,
}

/// Result of a single sign-on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SsoToken {
    /// Bearer token for further requests. `POST /v1/token` renews it.
    pub token: String,
    /// Name of the user: `sso/`, and the name of the person at the provider.
    pub user: String,
    /// Log index of the state that was read.
    pub index: u64,
}
