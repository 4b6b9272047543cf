/** Codes of the API as sentences. */

import type { Agent } from "../api/lists";
import type { AgentHistory, Command, Delivery, GroupChange } from "../api/schema";

/** Problems of an agent that need an operator. */
export type AgentWarnings = Pick<AgentHistory, "key_conflict" | "refused_files" | "stopped_collector" | "stopped_by_command">;
import { ago, plural } from "./time";

/**
 * Returns whether any node serves an agent. From Wazuh 5.0 on, agents keep no connection and send each request to any node, so
 * no node owns them.
 */
export function isServedByAnyNode({ node_name: node, version }: Agent): boolean {
    const major = Number(/^Wazuh v(\d+)\./.exec(version ?? "")?.[1] ?? 0);
    return major >= 5 && (!node || node === "unknown");
}

/** Reasons for the end of a session, as the API names them. */
const ENDS: Record<string, string> = {
    shutdown: "the agent shut down cleanly",
    silent: "the keepalive timed out",
    connection_lost: "the connection closed, and the agent did not reconnect",
    node_lost: "the node was drained, restarted or went down",
};

export function endInWords(reason: string): string {
    return ENDS[reason] ?? reason.replace(/_/g, " ");
}

/** Time after the last refused connection for which another machine with the same key counts as still there. */
const CONFLICT_LASTS = 600_000;

/** Returns the problems of an agent, each with the next step. */
export function warningsInWords(agent: AgentWarnings, now = Date.now()): string[] {
    const { key_conflict: conflict, refused_files: refused, stopped_collector: isBlind, stopped_by_command: restart } = agent;
    const warnings: string[] = [];
    if (restart) {
        warnings.push(`The agent stopped for the restart of command ${restart} and did not return. Check ossec.log on its host, and start the agent there.`);
    }
    if (conflict) {
        const address = conflict.refused_peer.replace(/:\d+$/, "");
        const last = ago(conflict.last_refused_at, now);
        warnings.push(
            now - Date.parse(conflict.last_refused_at) < CONFLICT_LASTS
                ? `Duplicate key: another machine at ${address}, probably a clone, is using this agent's key. It was last refused ${last}.`
                    + " To re-enroll it under its own name, stop its agent, empty its client.keys, and start the agent again."
                : `Another machine at ${address} used this agent's key. It last tried to connect ${last}.`,
        );
    }
    if (refused) {
        warnings.push(
            refused.part === "merged.mg"
                ? "The agent could not unpack its group files (merged.mg). Check ossec.log and the free disk space on its host."
                : `The agent rejected the <${refused.part}> section and is still running its previous configuration. Fix the section in its group's agent.conf.`,
        );
    }
    if (isBlind) {
        warnings.push(
            "The agent's log collector is not responding, so no logs are being collected. Check ossec.log on its host."
            + " Then fix its group's agent.conf, or restart the agent.",
        );
    }
    return warnings;
}

/** Returns what a change did, such as `12 agents added to web`. */
export function describeGroupChange({ files, agents, joined, left }: GroupChange): string {
    if (files.length > 0) return `${files.join(", ")} changed`;
    const [to, from] = [joined.join(", "), left.join(", ")];
    const how = to && from ? `moved from ${from} to ${to}` : to ? `added to ${to}` : from ? `removed from ${from}` : "had their groups reordered";
    return `${plural(agents, "agent")} ${how}`;
}

/** Evidence or failure of a delivery, as the API names it. */
const REASONS: Record<string, string> = {
    started: "the agent reported that it had started",
    shutdown_then_startup: "the agent stopped and started again",
    new_process: "the agent is running as a new process",
    reconnected: "the agent reconnected",
    refused: "the agent rejected the command",
    unwritten: "the connection closed before the command was sent",
    no_evidence: "sent, but not confirmed in time",
    not_sent_in_time: "not sent before the deadline",
    agent_removed: "the agent was removed",
    no_answer_expected: "sent; agents do not acknowledge this command",
    not_connected: "the agent was not connected",
    too_many_failures: "the rollout stopped after too many failures",
    canary_failed: "the rollout stopped because a canary failed",
    cancelled: "the command was cancelled",
    package_on_its_way: "the package is being transferred",
    upgraded: "the agent is running the new version",
    came_to_nothing: "the upgrade failed",
    not_received: "the agent did not receive the command",
    not_returned: "the agent stopped for this restart and did not return",
    soaked: "the agent reported the new files and stayed connected, but muster could not verify that its daemons loaded them",
    daemons_answered: "the agent loaded the new files, and all its daemons responded",
    daemons_silent: "some of the agent's daemons stopped responding",
    files_rejected: "the agent rejected the files",
    disappeared: "the agent did not stay connected after receiving the files",
    left_group: "the agent left the group",
    windows_conflict: "the maintenance windows of its groups never overlap",
    unaffected: "another of the agent's groups overrides the changed files",
    deadline_passed: "the deadline passed before all agents were reached",
    none_confirmed: "no agent confirmed the change",
    too_few_confirmed: "too few agents confirmed the change",
    superseded: "a later version superseded the change",
};

export function reasonInWords(reason: string | undefined): string {
    return reason ? REASONS[reason] ?? reason.replace(/_/g, " ") : "";
}

const ROLLBACKS: Record<string, string> = { canary_failed: "a canary failed", too_many_failures: "too many agents failed" };

/** Returns why a staged change was rolled back. */
export function rollbackInWords(cause: string | undefined): string {
    return ROLLBACKS[cause ?? ""] ?? reasonInWords(cause);
}

/** Returns why a command has stopped, or who has cancelled it. */
export function stopInWords({ stopped_by: cause, cancelled_by: user, configuration }: Pick<Command, "stopped_by" | "cancelled_by" | "configuration">): string {
    if (user) return `${user} cancelled the ${configuration ? "change" : "command"}`;
    return configuration ? rollbackInWords(cause) : reasonInWords(cause);
}

/** Returns what an agent has reported about a version that was rolled back. It is empty if the agent had no turn. */
export function filesInWords({ received, restored }: Pick<Delivery, "received" | "restored">): string {
    if (received === undefined) return "";
    const since = restored === undefined ? "now has a later staged version" : restored ? "has confirmed the rollback" : "has not confirmed the rollback yet";
    return `the agent ${received ? "received" : "may have received"} the new files, and ${since}`;
}

/** Returns what a command does to which agents, such as `restart group web`. */
export function describe(command: Command): string {
    if (command.configuration) return `stage version ${command.configuration.version} for ${selected(command)}`;
    const what = [command.kind.replace(/_/g, " "), command.active_response, command.version && `to ${command.version}`];
    return [...what.filter(Boolean), selected(command)].join(" ");
}

function selected({ selector, deliveries, from_groups }: Command): string {
    const names = (value: unknown) => (Array.isArray(value) ? value.join(", ") : String(value ?? "?"));
    if (selector.all) return "all agents";
    if ("group" in selector) return `group ${names(selector.group)}`;
    if ("groups" in selector) return `group ${names(selector.groups)}`;
    if ("node" in selector) return `agents on ${names(selector.node)}`;
    if ("nodes" in selector) return `agents on ${names(selector.nodes)}`;
    return plural(deliveries, "agent") + (from_groups ? ` in group ${names(from_groups)}` : "");
}

/** Returns a text as the start of a heading or a sentence. */
export function capitalized(text: string): string {
    return text.charAt(0).toUpperCase() + text.slice(1);
}
