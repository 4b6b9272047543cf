/** Progress of a command. */

import type { Command, CommandProgress } from "../api/schema";
import { count } from "./time";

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

/** Counts the deliveries that did not succeed by their own stages, such as `1 failed, 2 unproven`. Empty if there are none. */
export function failuresInWords(countOf: (stage: string) => number): string {
    return FAILED.map((stage) => [stage, countOf(stage)] as const).filter(([, agents]) => agents > 0).map(([stage, agents]) => `${count(agents)} ${stage}`).join(", ");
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

/**
 * Splits the deliveries into the canaries and the others. The others form one row, because a command goes to the next agent
 * whenever one has finished. Each row begins with its failures.
 */
export function wavesOf(
    { agents, stages, legend, canaries: chosen }: Pick<CommandProgress, "agents" | "stages" | "legend" | "canaries">,
    plan?: { canary: number },
): Wave[] {
    const cells = agents.map((agent, index) => ({ agent, stage: legend[stages.charCodeAt(index) - "a".charCodeAt(0)] ?? "" }));
    const canaries = cells.splice(0, chosen ?? plan?.canary ?? 0);
    const waves: Wave[] = [{ title: CANARIES, cells: canaries }, { title: canaries.length > 0 ? "Remaining agents" : "All agents", cells }];
    const rank = (cell: Cell) => (FAILED.includes(cell.stage) ? 0 : 1);
    for (const wave of waves) wave.cells.sort((a, b) => rank(a) - rank(b) || a.agent - b.agent);
    return waves.filter((wave) => wave.cells.length > 0);
}
