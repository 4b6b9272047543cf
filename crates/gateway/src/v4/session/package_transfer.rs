//! Sends an upgrade package to an agent by agent requests (`docs/internals/agent-protocol.md`, section 5). For an upgrade to Wazuh
//! 5.x, it also sends the certificate authority (`docs/internals/agent-protocol-5.md`, section 7.1).

use std::time::Duration;

use muster_control::{AgentInfo, AgentVersion, Dispatch, Shared, ShortText, Upgrade};
use muster_wazuh::v4::{AgentQueryReply, UPGRADES_NOT_READY, UpgradeStep, step_reply};
use tokio::time::{Instant, sleep};

use crate::packages::{Package, Packages};
use crate::v4::session::{AgentRequestError, StepSender};

/// Bytes of a package in one request. In base64 this is well below the size limit of a message.
const PART_BYTES: usize = 16 * 1024;

/// Timeout for one step.
const STEP_WITHIN: Duration = Duration::from_secs(30);

/// Most attempts to send the whole package. An agent that applies group files refuses all requests for some seconds.
const TRIES: u32 = 4;

/// Time in which an agent's upgrade module must become ready. It refuses everything for 30 s after its start, and a booting
/// machine starts it late. Refusals for this reason do not count as attempts.
const READY_WITHIN: Duration = Duration::from_secs(90);

/// Delay between two attempts.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// An agent and its upgrade.
#[derive(Clone, Debug)]
pub(crate) struct Transfer {
    pub(crate) dispatch: Dispatch,
    pub(crate) upgrade: Shared<Upgrade>,
    pub(crate) agent_info: AgentInfo,
    pub(crate) version: AgentVersion,
}

/// Result of a transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TransferResult {
    /// The agent has the package.
    Whole,
    /// The agent left this node. Its next owner restarts the transfer.
    Left,
    /// The transfer failed.
    Failed(ShortText),
}

/// Reason why an attempt ended.
enum Stop {
    Left,
    Refused(String),
}

impl Transfer {
    /// Runs the transfer to its end, or until `is_needed` returns `false`: the command may be cancelled, or another
    /// delivery may be sent first.
    pub(crate) async fn run(
        &self,
        packages: &Packages,
        steps: &StepSender,
        is_needed: impl Fn() -> bool,
    ) -> TransferResult {
        let package = match packages.get(&self.upgrade, &self.agent_info).await {
            Ok(package) => package,
            Err(reason) => return TransferResult::Failed(ShortText::truncated(&reason)),
        };
        let (mut tries, began) = (0, Instant::now());
        while is_needed() {
            let reason = match self.send(&package, steps, &is_needed).await {
                Ok(()) => return self.send_authority(packages, steps, &is_needed).await,
                Err(Stop::Left) => break,
                Err(Stop::Refused(reason)) => reason,
            };
            let is_absent = AgentQueryReply::Failed(reason.as_str().into()).is_running() == Some(false);
            let may_be_starting = (is_absent || reason == UPGRADES_NOT_READY) && began.elapsed() < READY_WITHIN;
            tries += u32::from(!may_be_starting);
            if tries == TRIES {
                return TransferResult::Failed(ShortText::truncated(&reason));
            }
            tracing::debug!(agent_id = %self.dispatch.agent, reason, "package transfer failed, retrying");
            sleep(RETRY_DELAY).await;
        }
        TransferResult::Left
    }

    /// Sends the certificate authority, if the upgrade needs it. Without this file, the agent is upgraded too, but does not
    /// check certificates afterwards.
    async fn send_authority(
        &self,
        packages: &Packages,
        steps: &StepSender,
        is_needed: &impl Fn() -> bool,
    ) -> TransferResult {
        let Some(authority) = packages.authority(&self.upgrade) else { return TransferResult::Whole };
        match self.send(&authority, steps, is_needed).await {
            Ok(()) => TransferResult::Whole,
            Err(Stop::Left) => TransferResult::Left,
            Err(Stop::Refused(reason)) => {
                tracing::warn!(
                    agent_id = %self.dispatch.agent, reason,
                    "agent did not accept the certificate authority, it is upgraded without it"
                );
                TransferResult::Whole
            }
        }
    }

    async fn send(&self, package: &Package, steps: &StepSender, is_needed: &impl Fn() -> bool) -> Result<(), Stop> {
        let name = package.name.as_str();
        self.step(steps, &UpgradeStep::Open(name)).await?;
        for part in package.content.chunks(PART_BYTES) {
            if !is_needed() {
                return Err(Stop::Left);
            }
            self.step(steps, &UpgradeStep::Write(name, part)).await?;
        }
        self.step(steps, &UpgradeStep::Close(name)).await?;
        let checksum = self.step(steps, &UpgradeStep::Checksum(name)).await?;
        if checksum.eq_ignore_ascii_case(&package.sha1) {
            Ok(())
        } else {
            Err(Stop::Refused(format!("the checksum of {name} on the agent is wrong")))
        }
    }

    async fn step(&self, steps: &StepSender, step: &UpgradeStep<'_>) -> Result<String, Stop> {
        let deadline = Instant::now() + STEP_WITHIN;
        match steps.send(self.dispatch.agent, step, self.version, deadline).await {
            Ok(body) => step_reply(&body).map_err(Stop::Refused),
            Err(AgentRequestError::NotHere | AgentRequestError::Moved | AgentRequestError::NotActive) => {
                Err(Stop::Left)
            }
            Err(AgentRequestError::NoReply) => Err(Stop::Refused("no reply from the agent".to_owned())),
            Err(AgentRequestError::Busy) => Err(Stop::Refused("too many requests wait for the agent".to_owned())),
        }
    }
}
