/** Progress of a command. */

import type { Command } from "../api/schema";

const DONE = ["confirmed", "written"];
const FAILED = ["failed", "unproven", "expired"];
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
