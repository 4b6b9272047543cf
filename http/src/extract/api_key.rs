//! Authentication with an API key, for the read context and the write context.

use std::sync::Arc;

use muster_raft::View;

use crate::app::App;
use crate::auth::api_key::ApiKeyToken;
use crate::auth::token::Claims;
use crate::request::consistency::Consistency;
use crate::response::problem::Problem;

impl App {
    /// Returns the claims of an API key, and the state in which the key is valid.
    ///
    /// The read is always linearizable, whatever the request asks for. A key can be valid for a year, so a node that is
    /// cut off must not accept it from its own state. A node that is behind must also know a key that was just created.
    ///
    /// # Errors
    /// If the key is unknown, revoked or expired, or if no quorum confirms the read.
    pub(super) async fn authenticate_key(&self, token: &ApiKeyToken) -> Result<(Arc<Claims>, View), Problem> {
        let view = Box::pin(self.read(Consistency::Linearizable)).await?;
        let key = token.find(view.control.security()).ok_or_else(|| Problem::invalid_token().at(view.index))?;
        if key.is_expired(self.replica().now()) {
            return Err(Problem::bad_token("API key expired").at(view.index));
        }
        self.key_uses.report(key, self.replica(), &self.stopping);
        Ok((Arc::new(Claims::of_api_key(key)), view))
    }
}
