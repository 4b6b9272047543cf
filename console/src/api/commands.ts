/** Restarts, reconnects and upgrades of many agents. */

import { typedNumber } from "../lib/numbers";
import { sample } from "../lib/sample";
import { all, type Target } from "./agents";
import { change } from "./client";
import type { Agent } from "./lists";
import type { CommandDryRun, CommandIssued } from "./schema";

export type Kind = "restart" | "reconnect" | "upgrade";

/** Settings of a command, as the user typed them. Empty texts mean the default. */
export interface Rollout {
    kind: Kind;
    canary: string;
    maxInFlight: string;
    stopAfter: string;
    /** Percentage of the agents that get the command. */
    share: string;
    waits: boolean;
    overridesWindows: boolean;
    version: string;
}

export const DEFAULT_ROLLOUT: Omit<Rollout, "kind"> = {
    canary: "", maxInFlight: "", stopAfter: "", share: "100", waits: false, overridesWindows: false, version: "",
};

export type DryRun = Omit<CommandDryRun, "index" | "systems">;

type Body = Record<string, unknown>;

/** Reads the agents of a target. */
export async function agentsOf(target: Target): Promise<Agent[]> {
    const { group } = target;
    if (!group) return all(target, "id,name,status");
    return (await all(target, "id,name,status,group")).filter((agent) => agent.group?.includes(group));
}

/** Returns this percentage of the agents. Agents that are not connected would make a part smaller than it says. */
export function shareOf(agents: Agent[], share: number): Agent[] {
    return share >= 100 ? agents : sample(agents.filter((agent) => agent.status === "active"), share);
}

/** Returns the body of `POST /v1/commands`. */
export function bodyOf(rollout: Rollout, selector: Body): Body {
    const stop = rollout.stopAfter.trim();
    return {
        kind: rollout.kind,
        selector,
        canary: typedNumber(rollout.canary) || undefined, // The API rejects 0.
        max_in_flight: typedNumber(rollout.maxInFlight),
        stop_after_failures: stop.endsWith("%") ? stop : typedNumber(stop),
        offline: rollout.waits ? "wait" : undefined,
        override_windows: rollout.overridesWindows || undefined,
        upgrade: rollout.kind === "upgrade" ? { version: rollout.version.trim() || undefined } : undefined,
    };
}

/** Returns the selector of exactly these agents. Only for this selector, a dry run lists the agents that it skips. */
export function selectorOf(agents: Agent[]): Body {
    return { agents: agents.map((agent) => agent.id) };
}

export const NO_AGENTS: DryRun = {
    targets: 0, connected: 0, nodes: [], groups: [], versions: [], total_failed_items: 0, failed_items: [],
};

type Result = CommandIssued | CommandDryRun;

function asDryRun(result: Result): DryRun {
    if ("command" in result) throw new Error("The node started the command instead of a dry run.");
    return result;
}

function asIssued(result: Result): CommandIssued {
    if ("command" in result) return result;
    throw new Error("The node returned no command.");
}

export async function dryRun(body: Body, signal: AbortSignal): Promise<DryRun> {
    return asDryRun(await change("POST /v1/commands", { json: body, query: { dry_run: true }, signal, isDryRun: true }));
}

export async function issue(body: Body): Promise<CommandIssued> {
    return asIssued(await change("POST /v1/commands", { json: body }));
}

/** Which agents of an earlier command get it again. */
export interface Retry {
    command: number;
    /** Also those whose deliveries were cancelled. */
    cancelled: boolean;
    offline: "wait" | "fail";
    override_windows?: true;
}

export async function retryDryRun({ command, ...query }: Retry, signal: AbortSignal): Promise<DryRun> {
    const options = { path: { command_id: command }, query: { ...query, dry_run: true }, signal, isDryRun: true };
    return asDryRun(await change("POST /v1/commands/{command_id}/retry", options));
}

export async function retry({ command, ...query }: Retry): Promise<CommandIssued> {
    return asIssued(await change("POST /v1/commands/{command_id}/retry", { path: { command_id: command }, query }));
}

export type Steering = "pause" | "resume" | "cancel" | "override-windows";

export function steer(command: number, action: Steering): Promise<unknown> {
    return change("POST /v1/commands/{command_id}/{steering}", { path: { command_id: command, steering: action } });
}
