/** Progress of a command. */

import type { Command, CommandProgress } from "../api/schema";

export const DONE = ["confirmed", "written"];
export const FAILED = ["failed", "unproven", "expired"];
const OPEN = ["queued", "sent", "acknowledged"];

export interface Progress {
    done: number;
    failed: number;
    open: number;
    held: number;
    cancelled: number;
}

export function progressOf({ stages }: Pick<Command, "stages">): Progress {
    const sum = (names: string[]) => names.reduce((total, name) => total + (stages[name] ?? 0), 0);
    return { done: sum(DONE), failed: sum(FAILED), open: sum(OPEN), held: sum(["held"]), cancelled: sum(["cancelled"]) };
}

const WAITS: Record<string, string> = { start_time: "scheduled", maintenance_window: "waiting_for_window", offline_agents: "waiting_for_agents" };

/** Returns the state of a command. Only a command without failures is `finished`, and only one with progress is `running`. */
export function stateOf({ state, outcome, waiting, stopped_by: cause }: Pick<Command, "state" | "outcome" | "waiting" | "stopped_by">): string {
    if (waiting) return WAITS[waiting.reason] ?? "waiting";
    if (cause === "superseded") return cause;
    return outcome && outcome !== "succeeded" ? outcome : state;
}

/** The delivery to one agent. */
export interface Cell {
    agent: number;
    stage: string;
}

export interface Wave {
    title: string;
    cells: Cell[];
    /** For the canaries of one platform: their names, and what they are waiting for. */
    note?: string;
}

export const CANARIES = "Canaries";

/** Largest number of rows after the canaries. If a rollout has more waves, a row has several. */
const MAX_ROWS = 10;

/**
 * Splits the deliveries into the canaries, and waves with as many agents as may be in progress at a time. Each wave begins
 * with its failures.
 */
export function wavesOf(
    { agents, stages, legend, canaries: chosen }: Pick<CommandProgress, "agents" | "stages" | "legend" | "canaries">,
    plan?: { canary: number; max_in_flight: number | null },
): Wave[] {
    const cells = agents.map((agent, index) => ({ agent, stage: legend[stages.charCodeAt(index) - "a".charCodeAt(0)] ?? "" }));
    const canaries = cells.splice(0, chosen ?? plan?.canary ?? 0);
    const waves: Wave[] = canaries.length > 0 ? [{ title: CANARIES, cells: canaries }] : [];
    const size = plan?.max_in_flight ?? cells.length;
    const total = cells.length > 0 ? Math.ceil(cells.length / size) : 0;
    const perRow = Math.ceil(total / MAX_ROWS);
    for (let first = 0; first < total; first += perRow) {
        const last = Math.min(total, first + perRow);
        const numbered = last - first > 1 ? `Waves ${first + 1}–${last}` : `Wave ${last}`;
        const title = total > 1 ? numbered : canaries.length > 0 ? "Remaining agents" : "All agents";
        waves.push({ title, cells: cells.slice(first * size, last * size) });
    }
    const rank = (cell: Cell) => (FAILED.includes(cell.stage) ? 0 : 1);
    for (const wave of waves) wave.cells.sort((a, b) => rank(a) - rank(b) || a.agent - b.agent);
    return waves;
}
