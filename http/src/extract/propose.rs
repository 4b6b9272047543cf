//! Proposals of changes on behalf of a caller. Each consumes the write context: see [`submission`](super::submission).

use muster_control::{Change, LogIndex, Outcome, PerAgent, PerGroup, PerObject, Refusal, SecurityChange};
use muster_raft::{Proposed, View};
use sha2::{Digest as _, Sha256};

use crate::app::App;
use crate::extract::blocked::{STAGED, WrittenGroups};
use crate::extract::write_context::{WriteContext, newest_view};
use crate::response::problem::Problem;

/// Largest change or body, in bytes, whose permission only the log checks. A denied one is replicated as it is.
pub(super) const SMALL_BYTES: usize = 4 << 10;

impl App {
    /// Proposes a change of a caller and waits for its outcome. If the request has an idempotency key, the change is
    /// applied once.
    ///
    /// # Errors
    /// If the change was not applied, or if it is unknown whether it was. These are two different problems. Of the refusals,
    /// only [`STAGED`] is an error.
    pub(crate) async fn propose(&self, writer: WriteContext, change: Change) -> Result<Proposed, Problem> {
        self.attempt(&writer, &writer.identity(&change), change).await
    }

    /// Like [`App::propose`], but returns the context if the change was refused, so that the handler can try again.
    ///
    /// # Errors
    /// Those of [`App::propose`].
    pub(crate) async fn try_propose(
        &self,
        writer: WriteContext,
        change: Change,
    ) -> Result<(Proposed, Option<WriteContext>), Problem> {
        let proposed = self.attempt(&writer, &writer.identity(&change), change).await?;
        let unused = matches!(proposed.outcome, Outcome::Refused(_)).then_some(writer);
        Ok((proposed, unused))
    }

    /// Like [`App::propose`], for a change that depends on the time of the request. `request` identifies the request
    /// instead: another request with the same idempotency key must have other bytes.
    ///
    /// # Errors
    /// Those of [`App::propose`].
    pub(crate) async fn propose_for(
        &self,
        writer: WriteContext,
        request: &[u8],
        change: Change,
    ) -> Result<Proposed, Problem> {
        self.attempt(&writer, request, change).await
    }

    async fn attempt(&self, writer: &WriteContext, request: &[u8], change: Change) -> Result<Proposed, Problem> {
        let groups = WrittenGroups::of(&change);
        let change = match writer.key() {
            Some(key) => change.with_idempotency_key(key, fingerprint(request)),
            None => change,
        };
        let change = writer.authored(change);
        let size = change.encoded_len();
        // The rare checks are boxed, because their futures would enlarge that of every write.
        if size > SMALL_BYTES
            && let Some(denied) = Box::pin(self.deny(writer, &change, size)).await?
        {
            return Ok(denied);
        }
        if writer.is_denied_repeatedly(&self.replica().view())
            && let Some(denied) = Box::pin(self.without_entry(writer, &change)).await?
        {
            return Ok(denied);
        }
        let index = match writer.submission.propose(self, change).await? {
            Proposed { index, outcome: Outcome::Refused(STAGED) } => index,
            proposed => return Ok(proposed),
        };
        Err(Box::pin(groups.problem(self, writer, index)).await)
    }

    /// Returns the outcome of a change that has no effect, and records the attempt. A user without permissions must not
    /// fill the log. The response is the same as after an entry.
    async fn without_entry(&self, writer: &WriteContext, change: &Change) -> Result<Option<Proposed>, Problem> {
        let view = writer.read(self).await?.view;
        let (index, agents, tried) = (view.index, view.control.agents().len(), change.clone());
        let found = self.scan(view, agents, move |view| Ok(view.control.without_effect(&tried))).await;
        let Some((outcome, report)) = found.map_err(Problem::before_change)? else { return Ok(None) };
        self.audit.record(report).await;
        Ok(Some(Proposed { index, outcome }))
    }

    /// Checks the permissions for a change with an author, without the log. If they are missing, records the attempt
    /// and returns the outcome. `cost` is that of [`App::scan`].
    ///
    /// # Errors
    /// If the state cannot be read.
    pub(super) async fn deny(
        &self,
        writer: &WriteContext,
        change: &Change,
        cost: usize,
    ) -> Result<Option<Proposed>, Problem> {
        let known = self.replica().view();
        let permissions = known.control.security().permissions_of(&writer.author());
        if permissions.is_ok_and(|permissions| permissions.is_administrator())
            || self.denial(known, change, cost).await?.is_none()
        {
            return Ok(None);
        }
        // The state of this node may lack a new permission.
        let view = newest_view(self).await?;
        let Some(refusal) = self.denial(view.clone(), change, cost).await? else { return Ok(None) };
        if let Some(report) = view.control.report_of_refusal(change, refusal) {
            self.audit.record(report).await;
        }
        Ok(Some(Proposed { index: view.index, outcome: Outcome::Refused(refusal) }))
    }

    async fn denial(&self, view: View, change: &Change, cost: usize) -> Result<Option<Refusal>, Problem> {
        let change = change.clone();
        self.scan(view, cost, move |view| Ok(view.control.denial(&change))).await.map_err(Problem::before_change)
    }

    /// Proposes a change that has one result per agent.
    ///
    /// # Errors
    /// Those of [`App::propose`], and a refusal of the whole change.
    pub(crate) async fn propose_for_agents(
        &self,
        writer: WriteContext,
        change: Change,
    ) -> Result<(LogIndex, PerAgent), Problem> {
        let Proposed { index, outcome } = self.propose(writer, change).await?;
        match outcome {
            Outcome::Agents(per_agent) => Ok((index, per_agent)),
            other => Err(unexpected(other, index)),
        }
    }

    /// Proposes a change that has one result per group.
    ///
    /// # Errors
    /// Those of [`App::propose`], and a refusal of the whole change.
    pub(crate) async fn propose_for_groups(
        &self,
        writer: WriteContext,
        change: Change,
    ) -> Result<(LogIndex, PerGroup), Problem> {
        let Proposed { index, outcome } = self.propose(writer, change).await?;
        match outcome {
            Outcome::Groups(per_group) => Ok((index, per_group)),
            other => Err(unexpected(other, index)),
        }
    }

    /// Proposes a change that has a single result.
    ///
    /// # Errors
    /// Those of [`App::propose`], and the refusal.
    pub(crate) async fn propose_whole(&self, writer: WriteContext, change: Change) -> Result<LogIndex, Problem> {
        let Proposed { index, outcome } = self.propose(writer, change).await?;
        match outcome {
            Outcome::Done => Ok(index),
            other => Err(unexpected(other, index)),
        }
    }

    /// Proposes a change of users, roles, policies or rules. It has one result per object, or one refusal.
    ///
    /// # Errors
    /// Those of [`App::propose`].
    pub(crate) async fn propose_for_objects(
        &self,
        writer: WriteContext,
        change: SecurityChange,
    ) -> Result<(LogIndex, Result<PerObject, Refusal>), Problem> {
        let Proposed { index, outcome } = self.propose(writer, Change::Security(change)).await?;
        match outcome {
            Outcome::Security(result) => Ok((index, Ok(result))),
            Outcome::Refused(refusal) => Ok((index, Err(refusal))),
            other => Err(unexpected(other, index)),
        }
    }
}

impl WriteContext {
    /// Adds the caller to a change as its author, with the login and the origin of the request.
    pub(super) fn authored(&self, change: Change) -> Change {
        change.with_origin(self.author(), Some(self.origin().clone())).of_login(self.claims().login())
    }
}

/// Returns the first 4 bytes of the SHA-256 of a request.
fn fingerprint(request: &[u8]) -> u32 {
    Sha256::digest(request).iter().take(4).fold(0, |sum, byte| sum << 8 | u32::from(*byte))
}

/// Returns the problem for an outcome that a change cannot have on success: its refusal, or an internal error.
pub(crate) fn unexpected(outcome: Outcome, index: LogIndex) -> Problem {
    match outcome {
        Outcome::Refused(refusal) => Problem::from_refusal(refusal, index),
        other => Problem::internal(&format_args!("unexpected outcome of a change: {other:?}")),
    }
}
