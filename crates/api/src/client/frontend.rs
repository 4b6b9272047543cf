//! What a client needs from the program that uses it.

/// Source of the credentials of a client, and receiver of its notices.
pub trait Frontend {
    /// Returns the name of the user.
    fn user(&self) -> &str;

    /// Returns the password. The client calls this method only if it has no valid token.
    ///
    /// # Errors
    /// Fails if there is no password. The request fails with this error.
    fn password(&mut self) -> anyhow::Result<String>;

    /// Receives each new token, for example to store it for the next process.
    fn token_changed(&mut self, _token: &str) {}

    /// Returns the file that the client locks during a renewal, if other processes renew the same login.
    fn renewal_lock(&self) -> Option<std::fs::File> {
        None
    }

    /// Returns the newest token that a process has stored for the login. The client calls this method under the lock.
    fn stored_token(&self) -> Option<String> {
        None
    }

    /// Returns the text that the client appends to the message of an error, with its separator.
    fn hint(&self, _hint: Hint) -> &'static str {
        ""
    }

    /// Returns whether the client probes for a lost majority while a download waits for data.
    fn reports_outages(&self) -> bool {
        false
    }

    /// Receives the cause each time that no node can process a request.
    fn unavailable(&mut self, _cause: &anyhow::Error) {}

    /// Receives each success of a request.
    fn available(&mut self) {}
}

/// Error whose next step depends on the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hint {
    /// The cluster has refused the password.
    WrongPassword,
    /// No trusted authority has signed the certificate of the node.
    UnknownIssuer,
    /// The cluster has no majority.
    NoMajority,
}
