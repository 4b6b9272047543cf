//! Shares in unfinished triggered responses, from [`FeatureLevel::V0_4`] on. Agents cause them with their events, and
//! users with requests for scans.

use std::collections::BTreeSet;

use crate::agent::RefusedAgent;
use crate::base::{AgentId, FeatureLevel, Refusal, Shared};
use crate::command::{IssueCommand, TriggeredResponse};
use crate::control::Control;

/// Size of the messages for one agent from which it gets no further ones: a quarter of the limit of the cluster.
const BYTES_OF_AGENT: usize = 16 << 20;

/// Largest number of deliveries of one user.
const DELIVERIES_OF_USER: usize = 200_000;

/// Number of all deliveries up to which users can add more. The rest of the limit is for the responses of rules.
const MAX_DELIVERIES_FOR_USERS: usize = 400_000;

impl Control {
    /// Returns the triggered messages of a command that fit into the shares. One command has the messages for many
    /// agents, so only those above their share move to `refused`.
    ///
    /// # Errors
    /// If no agent is left, or if the issuer is a user above its share.
    pub(crate) fn response_within_shares(
        &self,
        issue: &IssueCommand,
        (targets, refused): &mut (Vec<AgentId>, Vec<RefusedAgent>),
    ) -> Result<Option<Shared<TriggeredResponse>>, Refusal> {
        let Some(mut response) = issue.triggered.clone() else { return Ok(None) };
        if self.level < FeatureLevel::V0_4 {
            return Ok(Some(response));
        }
        let (open, refusal) = (self.commands.of_responses(), Refusal::TooManyDeliveries);
        if issue.issuer.as_ref().is_some_and(|issuer| self.user(issuer).is_some())
            && (open.unsettled_of(issue.issuer.as_ref()) + targets.len() > DELIVERIES_OF_USER
                || open.unsettled() + targets.len() > MAX_DELIVERIES_FOR_USERS)
        {
            return Err(refusal);
        }
        let named = response.addressed_bytes().map(|(agent, _)| agent);
        let full: BTreeSet<_> = named.filter(|agent| open.message_bytes_for(*agent) >= BYTES_OF_AGENT).collect();
        if !full.is_empty() {
            response.make_mut().messages.retain(|message| message.agent.is_none_or(|agent| !full.contains(&agent)));
            refused.extend(
                targets.extract_if(.., |agent| full.contains(agent)).map(|agent| RefusedAgent { agent, refusal }),
            );
            refused.sort_by_key(|refused| refused.agent);
        }
        if targets.is_empty() { Err(refusal) } else { Ok(Some(response)) }
    }
}
