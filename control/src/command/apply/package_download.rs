//! Failed downloads of upgrade packages, by agents without a connection (`docs/internals/agent-protocol-5.md`, section
//! 6.5).
//!
//! An agent stores the id of a task before it downloads the package, and reports no failure. So a further try needs a
//! further attempt, which has another id. No agent may install a package twice. Therefore a node sends the last byte of a
//! package only after the log has recorded this, and an attempt with this record is the last one.

use crate::base::{AgentId, Millis, Refusal, ShortText};
use crate::command::apply::upgrade::INSTALL_WITHIN;
use crate::command::{DeliveryQueueItem, Proof, Reason, Stage};
use crate::control::{ApplyContext, Control};

/// Timeout for the download of one attempt. An agent tries twice, for 90 s each.
pub(super) const DOWNLOAD_WITHIN: Millis = Millis::from_secs(240);

/// Delay before the next attempt. Nodes refuse downloads meanwhile, so the agent gives up the previous task.
pub(super) const RETRY_DELAY: Millis = Millis::from_secs(120);

/// Attempts after which the upgrade fails.
pub(super) const MAX_ATTEMPTS: u32 = 3;

impl Control {
    /// Returns whether an upgrade is offered to the agent, and the log has to record its download.
    pub fn awaits_download(&self, agent: AgentId) -> bool {
        let sent = self.commands.head(agent).and_then(DeliveryQueueItem::sent);
        sent.is_some_and(|sent| matches!(sent.proof, Proof::Offer { is_downloaded: Some(false), .. }))
    }

    /// Records that the agent may have the whole package of the current attempt.
    pub(super) fn downloaded(&mut self, agent: AgentId, context: &mut ApplyContext) -> Result<(), Refusal> {
        if self.awaits_download(agent) {
            let prove_by = context.now.plus(INSTALL_WITHIN);
            self.change_sent(agent, |sent| {
                if let Proof::Offer { is_downloaded, .. } = &mut sent.proof {
                    (sent.prove_by, *is_downloaded) = (prove_by, Some(true));
                }
            });
        }
        Ok(())
    }

    /// Handles the timeout for a download.
    pub(super) fn not_downloaded(&mut self, agent: AgentId, context: &mut ApplyContext) {
        if self.commands.head(agent).is_some_and(|head| head.attempts < MAX_ATTEMPTS) {
            return self.requeue(agent, context.now.plus(RETRY_DELAY), &Reason::NotReceived, context);
        }
        let reason = Reason::UpgradeFailed(ShortText::truncated("the agent did not download the package"));
        self.settle(agent, Stage::Failed, &reason, context);
    }
}
