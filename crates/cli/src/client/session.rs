//! The terminal and the files behind the client of a command.

use muster_api::client::{Frontend, Hint};

use super::SavedLogin;
use super::cluster_args::Credentials;
use super::sso::is_sso_user;
use crate::input::{UsageError, password_file};

/// Credentials and notices of one command.
pub(crate) struct Session {
    pub(super) credentials: Credentials,
    /// Login to which new tokens are written.
    saved: Option<SavedLogin>,
    /// Whether the password begins or ends with white space.
    has_outer_space: bool,
    reports_outages: bool,
    /// Whether the current outage has been reported.
    is_interrupted: bool,
}

impl Session {
    /// Returns the password of the login, also while its token is valid.
    ///
    /// # Errors
    /// Fails if there is neither a password nor a terminal.
    pub(crate) fn current_password(&mut self) -> anyhow::Result<String> {
        anyhow::ensure!(
            self.credentials.token.is_none(),
            "this command needs a login with a password, not MUSTER_TOKEN"
        );
        Ok(self.credentials.password()?.reveal().to_owned())
    }

    pub(super) fn new(credentials: Credentials, saved: Option<SavedLogin>) -> Self {
        Self { credentials, saved, has_outer_space: false, reports_outages: false, is_interrupted: false }
    }

    /// Reports on standard error when no node responds, and when one responds again. For commands that follow events.
    pub(crate) fn report_outages(&mut self) {
        self.reports_outages = true;
    }
}

impl Frontend for Session {
    fn user(&self) -> &str {
        &self.credentials.user
    }

    fn password(&mut self) -> anyhow::Result<String> {
        let user = &self.credentials.user;
        if is_sso_user(user) && self.credentials.token.is_none() {
            let message = match self.saved {
                Some(_) => format!("the login of {user} has ended, run `muster login --sso` again"),
                None => format!("{user} has no password: set --user, or run `muster login --sso` for this node"),
            };
            return Err(UsageError(message).into());
        }
        let password = self.credentials.password().map_err(|error| match &self.saved {
            Some(_) => UsageError(format!("the login has expired, run `muster login` again: {error:#}")).into(),
            None => error,
        })?;
        self.has_outer_space = password_file::has_outer_space(&password);
        Ok(password.reveal().to_owned())
    }

    fn token_changed(&mut self, token: &str) {
        if let Some(saved) = &self.saved {
            saved.save_token(token);
        }
    }

    fn renewal_lock(&self) -> Option<std::fs::File> {
        self.saved.as_ref().filter(|_| self.credentials.token.is_none())?.lock_file()
    }

    fn stored_token(&self) -> Option<String> {
        self.saved.as_ref()?.stored_token()
    }

    fn hint(&self, hint: Hint) -> &'static str {
        match hint {
            Hint::WrongPassword if self.has_outer_space => "; it begins or ends with a space, check the password file",
            Hint::WrongPassword => "",
            Hint::UnknownIssuer => ": set --ca to the certificate of this API, or of the authority that signed it",
            Hint::NoMajority => "; see `muster cluster status`",
        }
    }

    fn reports_outages(&self) -> bool {
        self.reports_outages
    }

    fn unavailable(&mut self, cause: &anyhow::Error) {
        if self.reports_outages && !std::mem::replace(&mut self.is_interrupted, true) {
            eprintln!("event stream interrupted, retrying: {cause:#}");
        }
    }

    fn available(&mut self) {
        if std::mem::take(&mut self.is_interrupted) {
            eprintln!("event stream resumed");
        }
    }
}
