/** Explains why an agent does not have the current files of its groups. */

import type { Agent } from "../../api/lists";
import type { AgentHistory } from "../../api/schema";
import { duration } from "../time";
import { isServedByAnyNode } from "../words";

type Facts = Pick<AgentHistory, "outstanding_files" | "refused_files">;

/** Returns the state of the transfer. It is empty if the agent has the files. */
export function filesInWords(agent: Agent, facts: Facts): string {
    if (agent.group_config_status !== "not synced") return "";
    if (facts.refused_files) return "The agent has them, but refused them.";
    if (facts.outstanding_files?.overdue) return "The agent does not accept them.";
    if (agent.status !== "active") return "The agent gets them when it is active.";
    return isServedByAnyNode(agent) ? "The agent gets them with its next requests." : "The node sends them after the next keepalive.";
}

/** Returns the warning with the next step, if the agent should have had the files long ago. */
export function overdueInWords({ outstanding_files: files }: Facts, now = Date.now()): string {
    if (!files?.overdue) return "";
    return `It has not accepted its group files for ${duration(now - Date.parse(files.since))}, and uses its former settings. The cluster keeps`
        + " offering them. On its host, check the free disk space and that the agent may write to etc/shared. Its ossec.log has the cause.";
}
