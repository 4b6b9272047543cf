/** Changes of group files and memberships, most of which can be undone. */

import { change, get } from "./client";
import { problemFrom } from "./problem";
import type { GroupChange } from "./schema";

/** Reads the latest changes, the newest first. Nodes of an earlier version do not store them. */
export async function readGroupChanges(group: string | undefined, limit: number, signal: AbortSignal): Promise<GroupChange[]> {
    try {
        return (await get("GET /v1/group-changes", { query: { group, limit }, signal })).changes;
    } catch (error) {
        if (problemFrom(error).status === 404) return [];
        throw error;
    }
}

/** Restores what a change replaced. Returns a sentence about the result. */
export async function undoGroupChange(index: number): Promise<string> {
    return (await change("POST /v1/group-changes/{change}/undo", { path: { change: index } })).message;
}
