/** Names of the agents that an action changes or skips. */

import type { Agent } from "../api/lists";
import type { Failure } from "../api/schema";
import { count } from "./time";

export type Named = Pick<Agent, "id" | "name">;

/** Agents that an action skips for the same reason. */
export interface Skipped {
    reason: string;
    agents: Named[];
}

/** Splits the selected agents into those that an action reaches, and the others by reason. */
export function split(selected: Named[], failed: Failure[]): { reached: Named[]; skipped: Skipped[] } {
    const reasons = new Map<string, string>();
    for (const item of failed) for (const id of item.id) reasons.set(String(id), item.error.message);
    const skipped = [...new Set(reasons.values())].map((reason) => ({
        reason,
        agents: selected.filter((agent) => reasons.get(agent.id) === reason),
    }));
    return { reached: selected.filter((agent) => !reasons.has(agent.id)), skipped };
}

/** Returns an agent as `web-01 (007)`. */
export function nameOf({ id, name }: Named): string {
    return `${name} (${id})`;
}

/** Agents that a sentence names. */
export const NAMED = 10;

/** Returns the first agents and the number of the others. */
export function firstNames(agents: Named[]): string {
    const first = agents.slice(0, NAMED).map(nameOf).join(", ");
    return agents.length > NAMED ? `${first} and ${count(agents.length - NAMED)} more` : first;
}
