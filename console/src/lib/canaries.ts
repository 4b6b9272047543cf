/** The canaries of a rollout, with one row per platform. */

import type { Command, Delivery } from "../api/schema";
import { CANARIES, type Wave } from "./progress";
import { duration } from "./time";

const PLATFORMS = new Map([["windows", "Windows"], ["darwin", "macOS"], ["sunos", "Solaris"], ["solaris", "Solaris"], ["aix", "AIX"], ["hp-ux", "HP-UX"]]);

/** Number of canaries that a row names. */
const NAMED = 3;

/** Returns the platform for an agent's `os.platform`, as `control/src/command/canaries.rs` does. */
export function platformOf(reported: string | undefined): string {
    if (!reported) return "Other";
    return PLATFORMS.get(reported) ?? (reported.endsWith("bsd") ? "BSD" : "Linux");
}

export type Canary = Pick<Delivery, "agent" | "name" | "stage" | "since" | "prove_by" | "silent_daemons"> & { platform: string };

type Head = Pick<Command, "configuration" | "finished">;

/** Returns what the slowest canary is waiting for. The soak time begins when a delivery is acknowledged. */
function timeLeft(canaries: Canary[], { configuration }: Head, now: number): string {
    const open = canaries.filter(({ stage }) => ["queued", "sent", "acknowledged"].includes(stage));
    if (open.length === 0) return "";
    const due = Math.max(...open.map((canary) => (canary.prove_by ? Date.parse(canary.prove_by) : 0))) - now;
    if (!configuration) return due > 0 ? `${duration(due)} left to confirm` : "in progress";
    const verdict = due > 0 ? `, verdict in about ${duration(due)}` : "";
    const silent = [...new Set(open.flatMap((canary) => canary.silent_daemons ?? []))];
    if (silent.length > 0) return `no response from ${silent.join(", ")}${verdict}`;
    const soak = configuration.soak_seconds * 1000;
    if (open.some(({ stage }) => stage !== "acknowledged")) return `waiting for the files${soak > 0 ? `, then ${duration(soak)} of soak time` : ""}`;
    const left = Math.max(...open.map(({ since }) => Date.parse(since))) + soak - now;
    return left > 0 ? `${duration(Math.min(left, soak))} of soak time left` : `waiting for the final health check${verdict}`;
}

/** Platforms are tested one at a time, so the `expected` platforms may have no canary yet. */
export function canaryRows(canaries: Canary[], expected: string[], command: Head, now = Date.now()): Wave[] {
    return [...new Set([...canaries.map(({ platform }) => platform), ...expected])].map((platform) => {
        const own = canaries.filter((canary) => canary.platform === platform);
        const names = own.slice(0, NAMED).map(({ name, agent }) => name ?? agent).join(", ") + (own.length > NAMED ? ` and ${own.length - NAMED} more` : "");
        const idle = command.finished ? "Not reached" : "Not started yet";
        return {
            title: `${CANARIES}: ${platform}`,
            cells: own.map(({ agent, stage }) => ({ agent: Number(agent), stage })),
            note: own.length > 0 ? [names, timeLeft(own, command, now)].filter(Boolean).join(": ") : idle,
        };
    });
}
