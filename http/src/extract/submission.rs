//! A write request from the moment at which it can have an effect.
//!
//! "Not applied" and 401 tell a client that it may send its request again, so they must not follow an effect. Two things
//! prevent this:
//!
//! - A proposal consumes the [`WriteContext`](super::write_context::WriteContext), and with it the reads and the checks of
//!   the token. A handler that needs the state for its response uses [`App::view_after`].
//! - A [`Submission`] marks its request. The middleware then passes any error through [`Problem::after_effect`].

use muster_control::{Change, ChangeId, LogIndex, Outcome};
use muster_raft::{ProposeError, Proposed, View};
use tokio::time::Instant;

use crate::app::App;
use crate::response::problem::Problem;
use crate::server::open_request::OpenRequest;

/// What remains of a write context after its checks. It can make changes, but it cannot read.
pub(crate) struct Submission(pub(super) Option<OpenRequest>);

impl Submission {
    /// Proposes a change as it is, and waits for its outcome.
    ///
    /// # Errors
    /// If this change was not applied, or if it is unknown whether it was.
    pub(crate) async fn propose(&self, app: &App, change: Change) -> Result<Proposed, Problem> {
        let deadline = Instant::now() + app.settings().request_timeout;
        let result = app.replica().propose_as(ChangeId::new(rand::random()), change, deadline).await;
        if !matches!(result, Ok(Proposed { outcome: Outcome::Refused(_), .. }) | Err(ProposeError::NotApplied(_))) {
            self.note_effect();
        }
        Ok(result?)
    }

    /// Waits for a change that is no proposal, such as one of the members.
    ///
    /// # Errors
    /// Those of `change`.
    pub(crate) async fn perform<T>(&self, change: impl Future<Output = Result<T, Problem>>) -> Result<T, Problem> {
        let result = change.await;
        if result.as_ref().err().is_none_or(Problem::is_outcome_unknown) {
            self.note_effect();
        }
        result
    }

    /// Records that the request may have had an effect.
    pub(crate) fn note_effect(&self) {
        self.0.iter().for_each(OpenRequest::note_effect);
    }
}

impl App {
    /// Returns a state that contains the applied change at `index`. This needs neither a quorum nor a valid token.
    ///
    /// # Errors
    /// If this node does not get the entry in time. The problem says that the change was applied.
    pub(crate) async fn view_after(&self, index: LogIndex) -> Result<View, Problem> {
        let view = self.replica().view_at(index, Instant::now() + self.settings().request_timeout).await;
        let detail = "the change was applied, but this node did not get its result within the request timeout";
        view.map_err(|_| Problem::incomplete(detail).at(index))
    }
}
