//! Serves the group files of agents, and records what became of them (`docs/internals/agent-protocol-5.md`, section 5).
//!
//! Agents report no checksum. They download files once, and refuse them once, on any node. So a node answers these
//! requests only when the log has them: if it fails before, the agent repeats the request.
//!
//! Offers and downloads use a linearizable read. So a node that is behind never serves an older version than another.

use std::sync::Arc;

use muster_control::{
    Agent, AgentInfo, Bundle, Control, GroupName, GroupVersion, Millis, RefusedFiles, Shared, ShortText, Timestamp,
    VersionState,
};
use muster_raft::{Replica, SharedReads};
use muster_wazuh::v5::RequestError;

use crate::limits::RefusalThrottle;
use crate::refused_files;
use crate::v5::authentication::Caller;
use crate::v5::group_file_hashes::GroupFileHashes;
use crate::v5::poll_recorder::PollRecorder;

/// Checksum of an agent without files, as 4.x agents report it.
const NO_FILES: &str = "x";

/// Longest usual time from a download to the refusal. Agents send their events every 10 s, and repeat failed requests.
const REFUSED_WITHIN: Millis = Millis::from_secs(120);

/// Serves group files.
pub(crate) struct GroupFiles {
    replica: Replica,
    reads: SharedReads,
    polls: Arc<PollRecorder>,
    hashes: GroupFileHashes,
    refusals: RefusalThrottle,
}

impl GroupFiles {
    /// Creates an instance that reports to the log with `polls`.
    pub(crate) fn new(replica: Replica, polls: Arc<PollRecorder>) -> Self {
        let reads = SharedReads::new(replica.clone());
        Self { replica, reads, polls, hashes: GroupFileHashes::default(), refusals: RefusalThrottle::default() }
    }

    /// Returns the hash of the files that an agent should have, if there are any.
    pub(crate) async fn hash(&self, caller: &Caller) -> Option<Arc<str>> {
        Some(self.hashes.of(bundle(caller)?).await)
    }

    /// Returns the files of an agent, after the log has recorded that it gets them.
    ///
    /// # Errors
    /// [`RequestError::NoFile`] if there are none. [`RequestError::Unavailable`] if this node is behind.
    pub(crate) async fn download(&self, caller: &Caller) -> Result<Bundle, RequestError> {
        let bundle = bundle(caller).ok_or(RequestError::NoFile)?;
        self.hashes.of(bundle.clone()).await; // also calculates the checksum, on another thread
        let checksum = ShortText::truncated(bundle.checksum().as_str());
        let has = |checksum| AgentInfo { merged_sum: Some(checksum), ..AgentInfo::default() };
        let mut view = caller.view.clone();
        // The previous download has failed. An agent that never stores a staged version must not confirm it.
        if caller.agent.info.merged_sum.as_ref() == Some(&checksum)
            && !view.control.released_commands(&caller.agent).is_empty()
        {
            view = self.polls.commit(caller, view, has(ShortText::truncated(NO_FILES))).await?;
        }
        self.polls.commit(caller, view, has(checksum)).await?;
        Ok(bundle)
    }

    /// Returns whether the events of an agent may contain a refusal, because it has downloaded files. The time of
    /// the change says nothing: an agent that was asleep downloads its files late. If this node is behind, it may not know
    /// the download.
    pub(crate) fn expects_refusal(&self, caller: &Caller) -> bool {
        let Caller { agent, view } = caller;
        view.control.has_staged_versions() || agent.info.merged_sum.is_some() || !self.replica.status().is_ready()
    }

    /// Records that an agent refused this part of the files that it downloaded last.
    ///
    /// # Errors
    /// [`RequestError::Unavailable`] without a quorum. The agent then sends its events again.
    pub(crate) async fn refused(&self, caller: &Caller, part: &[u8]) -> Result<(), RequestError> {
        // Another node may have served the download.
        let view = self.reads.view().await.map_err(|_| RequestError::Unavailable)?;
        let Some(agent) = view.control.agents().get(caller.agent.id) else { return Ok(()) };
        let Some(checksum) = agent.info.merged_sum.clone() else { return Ok(()) };
        let refused = RefusedFiles { checksum, part: ShortText::truncated(&String::from_utf8_lossy(part)) };
        if is_rolled_back_lately(agent, &view.control, self.replica.now())
            || !refused_files::is_for_the_log(agent.id, &refused, &view.control)
        {
            return Ok(());
        }
        refused_files::warn(agent.id, &refused, &self.refusals);
        let info = AgentInfo { refused_files: Some(Shared::new(refused)), ..AgentInfo::default() };
        self.polls.commit(caller, view, info).await.map(drop)
    }
}

/// Returns the groups of an agent. Before its first connection, it has only the default group.
pub(crate) fn groups(caller: &Caller) -> Shared<Vec<GroupName>> {
    let groups = &caller.agent.groups;
    if groups.is_empty() { Shared::new(vec![GroupName::default_group()]) } else { groups.clone() }
}

fn bundle(caller: &Caller) -> Option<Bundle> {
    let Caller { agent, view } = caller;
    let control = &view.control;
    if agent.groups.is_empty() {
        control.bundle(&Shared::new(vec![control.group_rules().fallback_group(agent)?]))
    } else {
        control.bundle_to_send(agent)
    }
}

/// Returns whether a refusal may be about a version that was rolled back meanwhile. The agent may have downloaded the
/// restored files before it sent its events, and the event does not name the files.
fn is_rolled_back_lately(agent: &Agent, control: &Control, now: Timestamp) -> bool {
    let is_lately = |version: &GroupVersion| {
        let ended_at = version.rollout.as_ref().and_then(|rollout| rollout.ended_at);
        matches!(version.state, VersionState::RolledBack(_))
            && ended_at.is_some_and(|at| now.since(at) < REFUSED_WITHIN)
    };
    control.released_commands(agent).is_empty()
        && agent.groups.iter().any(|group| control.group_versions(group).first().is_some_and(is_lately))
}
