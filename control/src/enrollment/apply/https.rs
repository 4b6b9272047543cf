//! Enrollment of agents of Wazuh 5.x (`docs/internals/agent-protocol-5.md`, section 2).
//!
//! An agent that gets no response repeats its request. It then continues the registration of the first request, so a
//! lost response costs neither a name nor an id. But the second request may also be from another machine with the same
//! name and address. Therefore the first one has 30 s to use its key. Agents repeat their requests for longer.

use crate::agent::{Agent, ReenrollmentSecrets, Status};
use crate::base::{AgentId, EnrollmentTokenId, Refusal, Shared, Timestamp};
use crate::control::{ApplyContext, Control};
use crate::enrollment::apply::has_key;
use crate::enrollment::{EnrollAgent, EnrollHttpsAgent, EnrollmentCredential, EnrollmentOutcome};
use crate::log::Outcome;

impl Control {
    pub(crate) fn enroll_https_agent(&mut self, request: &EnrollHttpsAgent, context: &mut ApplyContext) -> Outcome {
        let outcome = self.assign_identity(request, context).unwrap_or_else(EnrollmentOutcome::Refused);
        Outcome::Enrollments(vec![outcome])
    }

    /// Returns the refusal that a request would get from this state. It is a dry run.
    pub fn https_enrollment_refusal(&self, request: &EnrollHttpsAgent) -> Option<Refusal> {
        self.clone().assign_identity(request, &mut self.dry_run_context()).err()
    }

    fn assign_identity(
        &mut self,
        request: &EnrollHttpsAgent,
        context: &mut ApplyContext,
    ) -> Result<EnrollmentOutcome, Refusal> {
        let (mut enroll, mut previous, mut token) = (request.enroll.clone(), None, None);
        let known = match request.credential {
            EnrollmentCredential::Password => self.registered_before(&enroll, context.now),
            EnrollmentCredential::Token(id) => {
                let known = self.registered_before(&enroll, context.now);
                // A delayed request, or one from another address, continues no registration. It is no further use either:
                // if the token counted as used up, the agent would stop until its next start.
                let registered = known.or_else(|| self.agents.named(&enroll.name).map(|agent| agent.id));
                token = Some((id, registered.is_some_and(|agent| self.has_just_used(agent, id))));
                known
            }
            EnrollmentCredential::Secret(id, proven) => {
                let agent = self.agents.get(id).ok_or(Refusal::UnknownAgent)?;
                // The secret may be another one now, and the request may be a delayed earlier attempt.
                if is_late(agent, &enroll) || agent.secrets.is_none() {
                    return Err(Refusal::StaleEpoch);
                }
                (enroll.name, enroll.address) = (agent.own_name().clone(), agent.address.clone());
                enroll.groups.clear();
                previous = proven;
                Some(id)
            }
        };
        if let Some((token, is_repeated)) = token {
            self.check_enrollment_token(token, is_repeated, context.now)?;
        }
        let (id, result) = match known {
            Some(id) if matches!(request.credential, EnrollmentCredential::Secret(..)) => {
                (id, EnrollmentOutcome::Continued(self.replace_key(id, &enroll, context)?))
            }
            Some(id) => (id, EnrollmentOutcome::Continued(self.continue_registration(id, &enroll, context)?)),
            None => {
                let enrolled = self.enroll(&enroll, context)?;
                (enrolled.agent, EnrollmentOutcome::Enrolled(enrolled))
            }
        };
        if let Some((token, false)) = token {
            self.count_enrollment(token);
        }
        let secrets = ReenrollmentSecrets { newest: request.secret, previous, token: token.map(|(token, _)| token) };
        self.agents.update(id, |agent| agent.secrets = Some(Shared::new(secrets)));
        Ok(result)
    }

    /// Returns the agent whose registration this request continues.
    fn registered_before(&self, enroll: &EnrollAgent, now: Timestamp) -> Option<AgentId> {
        self.continued(enroll, now).or_else(|| self.repeated(enroll, now).map(|agent| agent.id))
    }

    /// Returns whether the agent got its key with this token, and has not used the key yet.
    fn has_just_used(&self, agent: AgentId, token: EnrollmentTokenId) -> bool {
        let secrets = self.agents.get(agent).and_then(|agent| agent.secrets.as_deref());
        secrets.is_some_and(|secrets| secrets.token == Some(token))
    }

    /// Returns the agent that this request registered before, if its response was lost: the same address asked for the
    /// same name, and no agent has used the key.
    fn repeated(&self, enroll: &EnrollAgent, now: Timestamp) -> Option<&Agent> {
        let is_repeated = |agent: &&Agent| {
            agent.status == Status::NeverConnected
                && agent.secrets.is_some()
                && !agent.may_use_new_key_soon(now)
                && agent.registered_from.is_some()
                && agent.registered_from == enroll.registered_from
                && !has_key(agent, enroll)
                && !is_late(agent, enroll)
        };
        self.agents.named(&enroll.name).map(|agent| &**agent).filter(is_repeated)
    }
}

/// Returns whether the agent changed after the request arrived. The request may then be a delayed earlier attempt.
fn is_late(agent: &Agent, enroll: &EnrollAgent) -> bool {
    enroll.requested_at.is_some_and(|requested_at| agent.revision > requested_at)
}

#[cfg(test)]
mod tests;
