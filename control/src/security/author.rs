//! The author of a change: the API user that requested it.

use minicbor::{Decode, Encode};

use crate::base::{LogIndex, RoleId, Timestamp, UserName, levels};
use crate::security::ApiKeyLabel;

/// A user that a valid token identifies.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Author {
    /// Name of the user.
    #[n(0)]
    pub user: UserName,
    /// Time when the token was issued.
    #[n(1)]
    pub token_issued_at: Timestamp,
    /// Roles in the token, if it is of a `run_as` login. It is `None` if the user's own roles apply.
    #[n(2)]
    pub run_as: Option<Vec<RoleId>>,
    /// Index of the entry that set the key of the token: see
    /// [`Control::signing_key_set_at`](crate::Control::signing_key_set_at).
    #[n(3)]
    pub key_set_at: Option<LogIndex>,
    /// The API key, if the token is one. It alone decides on the permissions.
    #[n(4)]
    pub api_key: Option<ApiKeyLabel>,
}
levels! { struct Author { FIRST: user, token_issued_at, run_as; SECURITY_HARDENING: key_set_at; V0_3: api_key } }
