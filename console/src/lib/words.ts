/** Codes of the API as sentences. */

import type { Agent } from "../api/lists";
import type { AgentHistory, Command, Delivery, GroupChange } from "../api/schema";

/** Problems of an agent that need an operator. */
export type AgentWarnings = Pick<AgentHistory, "key_conflict" | "refused_files" | "stopped_collector">;
import { ago, plural } from "./time";

/**
 * Returns whether any node serves an agent. From Wazuh 5.0 on, agents keep no connection and send each request to any node, so
 * no node owns them.
 */
export function isServedByAnyNode({ node_name: node, version }: Agent): boolean {
    const major = Number(/^Wazuh v(\d+)\./.exec(version ?? "")?.[1] ?? 0);
    return major >= 5 && (!node || node === "unknown");
}

/**
 * Returns in one sentence why an agent is not active. An active agent returns an empty text. `reason` is that of the last
 * change of its status.
 */
export function whyNotActive(agent: Agent, reason?: string, now = Date.now()): string {
    const node = agent.node_name && agent.node_name !== "unknown" ? agent.node_name : "its node";
    const since = agent.disconnection_time ? ` ${ago(agent.disconnection_time, now)}` : "";
    const refusal = refusedStartup(agent.status_code);
    switch (agent.status) {
        case "active":
            return "";
        case "never_connected":
            return refusal || "It is registered, but has never connected. Check that the agent runs and knows the address of a node.";
        case "pending":
            if (agent.status_code === 5) return `${node} restarted or was lost a moment ago. The agent is on its way to another node.`;
            return refusal || "It has started to connect. It becomes active with its next message.";
    }
    switch (agent.status_code) {
        case 3:
            return `It announced its shutdown${since}: the agent or its machine was stopped or restarted.`;
        case 4:
            if (reason === "connection_lost") {
                return `It was disconnected${since}: its connection to ${node} closed, and it did not connect again. Check that the agent and its machine run.`;
            }
            return isServedByAnyNode(agent)
                ? `It went silent${since}: no node got a request in time. Check the machine and its network.`
                : `It went silent${since}: ${node} got no message in time. Check the machine and the network between them.`;
        case 5:
            return `${node} restarted or was lost${since}, and the agent has not connected to another node yet.`;
        default:
            return refusal || `Its connection to ${node} ended${since}.`;
    }
}

function refusedStartup(code: number | undefined): string {
    if (code === 1) return "The cluster refused it, because its version is newer than that of the manager.";
    if (code === 2) return "The cluster refused it, because it reported no readable version.";
    return "";
}

/** Reasons for the end of a session, as the API names them. */
const ENDS: Record<string, string> = {
    shutdown: "the agent announced its shutdown",
    silent: "no message arrived in time",
    connection_lost: "the connection closed, and the agent did not connect again",
    node_lost: "the node restarted or was lost",
};

export function endInWords(reason: string): string {
    return ENDS[reason] ?? reason.replace(/_/g, " ");
}

/** Time after the last refused connection for which another machine with the same key counts as still there. */
const CONFLICT_LASTS = 600_000;

/** Returns the problems of an agent, each with the next step. */
export function warningsInWords({ key_conflict: conflict, refused_files: refused, stopped_collector: isBlind }: AgentWarnings, now = Date.now()): string[] {
    const warnings: string[] = [];
    if (conflict) {
        const address = conflict.refused_peer.replace(/:\d+$/, "");
        const last = ago(conflict.last_refused_at, now);
        warnings.push(
            now - Date.parse(conflict.last_refused_at) < CONFLICT_LASTS
                ? `Another machine, at ${address}, uses the key of this agent. It is usually a clone. The cluster refused it ${last}.`
                    + " Enroll it again under its own name: stop its agent, empty its client.keys, and start it."
                : `Another machine, at ${address}, used the key of this agent. It has not tried to connect since: the last time was ${last}.`,
        );
    }
    if (refused) {
        warnings.push(
            `It refused its group files because of "${refused.part}", and uses its former settings.`
            + " Correct this part in agent.conf of one of its groups.",
        );
    }
    if (isBlind) {
        warnings.push(
            "Its log collector does not run, so it collects no logs. The ossec.log on its host has the cause."
            + " Correct agent.conf of its groups, or restart the agent.",
        );
    }
    return warnings;
}

/** Returns what a change did, such as `12 agents added to web`. */
export function describeGroupChange({ files, agents, joined, left }: GroupChange): string {
    if (files.length > 0) return `${files.join(", ")} changed`;
    const [to, from] = [joined.join(", "), left.join(", ")];
    const how = to && from ? `moved from ${from} to ${to}` : to ? `added to ${to}` : from ? `removed from ${from}` : "sorted";
    return `${plural(agents, "agent")} ${how}`;
}

/** Evidence or failure of a delivery, as the API names it. */
const REASONS: Record<string, string> = {
    started: "the agent reported its start",
    shutdown_then_startup: "the agent stopped and started again",
    new_process: "the agent has a new process",
    reconnected: "the agent connected again",
    refused: "the agent refused it",
    unwritten: "the connection ended before it was sent",
    no_evidence: "sent, but the agent did not prove it in time",
    not_sent_in_time: "not sent before the deadline",
    agent_removed: "the agent was removed",
    no_answer_expected: "sent; agents do not answer this command",
    not_connected: "the agent was not connected",
    too_many_failures: "the rollout stopped after too many failures",
    canary_failed: "the rollout stopped, because a canary failed",
    cancelled: "the command was cancelled",
    package_on_its_way: "the agent gets the package",
    upgraded: "the agent runs the new version",
    came_to_nothing: "the upgrade failed",
    not_received: "the agent did not receive it",
    soaked: "the agent reported the files and stayed connected; weaker evidence, because not all of its daemons could be checked",
    daemons_answered: "the agent stayed connected, and all its daemons answered",
    daemons_silent: "daemons of the agent no longer answered",
    files_rejected: "the agent rejected the files",
    disappeared: "the agent did not stay connected after it got the files",
    left_group: "the agent left the group",
    windows_conflict: "the windows of its groups are never open together",
    unaffected: "a later group of the agent replaces the changed files",
    deadline_passed: "agents still waited at the deadline",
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
    const since = restored === undefined ? "now has a later staged version" : restored ? "reported the current ones again" : "has not reported the current ones yet";
    return `it ${received ? "received" : "may have received"} the new files, and ${since}`;
}

/** Returns what a command does to which agents, such as `restart group web`. */
export function describe(command: Command): string {
    if (command.configuration) return `stage version ${command.configuration.version} for ${selected(command)}`;
    const what = [command.kind.replace(/_/g, " "), command.active_response, command.version && `to ${command.version}`];
    return [...what.filter(Boolean), selected(command)].join(" ");
}

function selected({ selector, deliveries }: Command): string {
    const names = (value: unknown) => (Array.isArray(value) ? value.join(", ") : String(value ?? "?"));
    if (selector.all) return "all agents";
    if ("group" in selector) return `group ${names(selector.group)}`;
    if ("groups" in selector) return `group ${names(selector.groups)}`;
    if ("node" in selector) return `agents of ${names(selector.node)}`;
    if ("nodes" in selector) return `agents of ${names(selector.nodes)}`;
    return plural(deliveries, "agent");
}

/** Returns a text as the start of a heading or a sentence. */
export function capitalized(text: string): string {
    return text.charAt(0).toUpperCase() + text.slice(1);
}
