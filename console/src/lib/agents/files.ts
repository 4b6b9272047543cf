/** Explains why an agent does not have the current files of its groups. */

import type { Agent } from "../../api/lists";
import type { AgentHistory } from "../../api/schema";
import { duration } from "../time";
import { isServedByAnyNode } from "../words";

type Facts = Pick<AgentHistory, "outstanding_files" | "refused_files">;

/** Returns the state of the transfer. It is empty if the agent has the files. */
export function filesInWords(agent: Agent, facts: Facts): string {
    if (agent.group_config_status !== "not synced") return "";
    if (facts.refused_files) return "The agent received the files but rejected them.";
    if (facts.outstanding_files?.overdue) return "The agent has not applied the files.";
    if (agent.status !== "active") return "The files will sync when the agent connects.";
    return isServedByAnyNode(agent) ? "The files will sync when the agent next polls." : "The files will sync after the next keepalive.";
}

/** Returns the warning with the next step, if the agent should have had the files long ago. */
export function overdueInWords({ outstanding_files: files }: Facts, now = Date.now()): string {
    if (!files?.overdue) return "";
    return `The agent has been out of sync for ${duration(now - Date.parse(files.since))}, and is still running its previous configuration. The cluster keeps`
        + " retrying. On the agent's host, check ossec.log, the free disk space, and that etc/shared is writable.";
}
