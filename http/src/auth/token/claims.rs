//! Contents of a token.

use blake2::digest::consts::U16;
use blake2::{Blake2b, Digest as _};
use muster_control::{ApiKey, ApiKeyLabel, Author, Control, LogIndex, LoginId, RoleId, Timestamp, UserName};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::response::problem::Problem;

/// Issuer in all tokens.
pub(super) const ISSUER: &str = "wazuh";

/// Audience in all tokens.
pub(super) const AUDIENCE: &str = "Wazuh API REST";

/// Claims of a token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claims {
    pub(super) iss: String,
    pub(super) aud: String,
    /// Start of the validity, in seconds since the Unix epoch.
    pub(crate) nbf: u64,
    /// End of the validity.
    pub(crate) exp: u64,
    /// User name.
    pub(crate) sub: String,
    pub(super) run_as: bool,
    /// Role ids, sorted: those of the user, or those of its authorization context.
    pub(crate) rbac_roles: Vec<u64>,
    pub(super) rbac_mode: String,
    /// Hash of the authorization context of a `run_as` login.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) hash_auth_context: Option<String>,
    /// Time of the login, in seconds since the Unix epoch. Only renewed tokens have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) auth_time: Option<u64>,
    /// Random id of the login. Renewed tokens keep it. Tokens from nodes with an earlier version have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) login_id: Option<u64>,
    /// Refresh token of a single sign-on, encrypted so that only nodes can use it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) sso_refresh: Option<String>,
    /// Log index of the entry that set the signing key. It is not part of the token: the node that verifies the token
    /// adds it.
    #[serde(skip)]
    pub(super) key_set_at: Option<LogIndex>,
    /// The API key that these claims stand for. Such claims are never signed.
    #[serde(skip)]
    pub(super) api_key: Option<ApiKeyLabel>,
}

/// Authorization context of a `run_as` login.
pub(crate) struct RunAs {
    /// Roles that the role mapping grants, sorted.
    pub(crate) roles: Vec<RoleId>,
    /// Hash of the context.
    pub(super) context: String,
    /// Refresh token of the identity provider.
    pub(super) refresh_token: Option<String>,
}

impl RunAs {
    /// Creates the context from its roles and content.
    pub(crate) fn new(roles: Vec<RoleId>, context: Map<String, Value>) -> Self {
        let mut context = Value::Object(context);
        context.sort_all_objects(); // equal contexts get equal digests
        let digest = Blake2b::<U16>::digest(context.to_string());
        Self { roles, context: hex::encode(digest), refresh_token: None }
    }

    /// Adds the refresh token of a single sign-on.
    pub(crate) fn with_refresh_token(self, refresh_token: Option<String>) -> Self {
        Self { refresh_token, ..self }
    }
}

impl Claims {
    /// Returns the claims of an API key whose secret was checked.
    pub(crate) fn of_api_key(key: &ApiKey) -> Self {
        let (nbf, exp) = (key.created_at.as_secs(), key.expires_at.as_secs());
        Self { nbf, exp, sub: key.owner.to_string(), api_key: Some(key.label.clone()), ..Self::default() }
    }

    /// Returns the user name.
    ///
    /// # Errors
    /// If the name is invalid.
    pub(crate) fn user(&self) -> Result<UserName, Problem> {
        self.sub.parse().map_err(|_| Problem::invalid_token())
    }

    /// Returns the author for changes of this caller.
    ///
    /// # Errors
    /// If the user name is invalid.
    pub(crate) fn author(&self) -> Result<Author, Problem> {
        let token_issued_at = Timestamp::from_millis(self.nbf.saturating_mul(1000));
        let run_as = self.run_as.then(|| self.roles());
        Ok(Author {
            user: self.user()?,
            token_issued_at,
            run_as,
            key_set_at: self.key_set_at,
            api_key: self.api_key.clone(),
        })
    }

    /// Returns the id of the login. For a token without one, the second of the login stands for it.
    pub(crate) fn login(&self) -> LoginId {
        LoginId::new(self.login_id.or(self.auth_time).unwrap_or(self.nbf))
    }

    /// Returns whether the user has ended the login, or the API key is revoked.
    pub(crate) fn has_ended(&self, control: &Control) -> bool {
        if let Some(key) = &self.api_key {
            return control.security().api_key(key.id).is_none();
        }
        self.user().is_ok_and(|user| control.has_ended(&user, self.login()))
    }

    /// Returns the roles of the token.
    pub(crate) fn roles(&self) -> Vec<RoleId> {
        self.rbac_roles.iter().copied().map(RoleId::new).collect()
    }
}
