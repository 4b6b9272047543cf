//! Refusals of group files, as agents of both protocols report them.

use muster_control::{AgentId, Control, RefusedFiles};
use muster_wazuh::refused_files::BUNDLE;

use crate::limits::RefusalThrottle;

/// Checksum of a refusal that only replaces an earlier one. No files have it.
pub(crate) const WITHDRAWN: &str = "withdrawn";

/// Returns whether the log gets a refusal of an agent.
///
/// Without an `agent.conf`, agents report the same event, but there is nothing to refuse. A 5.x agent that cannot unpack
/// its files downloads them again by itself. So this counts only for a staged version, which must not go further.
pub(crate) fn is_for_the_log(agent: AgentId, refused: &RefusedFiles, control: &Control) -> bool {
    let Some(agent) = control.agents().get(agent) else { return false };
    if refused.part.as_str() == BUNDLE {
        return agent.polling.is_none() || !control.released_commands(agent).is_empty();
    }
    control.configuration_of(agent).iter().any(|part| part.path.as_str() == "agent.conf")
}

/// Logs a refusal at a limited rate, because all agents of a group may refuse its files.
pub(crate) fn warn(agent: AgentId, refused: &RefusedFiles, throttle: &RefusalThrottle) {
    if refused.checksum.as_str() != WITHDRAWN
        && let Some(suppressed) = throttle.pass("group files")
    {
        let (part, checksum) = (refused.part.as_str(), refused.checksum.as_str());
        tracing::warn!(
            agent_id = %agent, part, sum = checksum, suppressed,
            "agent rejected its group files and keeps its previous settings"
        );
    }
}
