/** Changes of group files and memberships, most of which can be undone. */

import { type Content, decode } from "../lib/editor/content";
import { change, get, getBytes } from "./client";
import type { GroupChange } from "./schema";

/** Reads the latest changes, the newest first. */
export async function readGroupChanges(group: string | undefined, limit: number, signal: AbortSignal): Promise<GroupChange[]> {
    return (await get("GET /v1/group-changes", { query: { group, limit }, signal })).changes;
}

/** Restores what a change replaced. Returns a sentence about the result. */
export async function undoGroupChange(index: number): Promise<string> {
    return (await change("POST /v1/group-changes/{change}/undo", { path: { change: index } })).message;
}

/** Reads a file as it is now, and as the undo of a change would leave it. */
export async function readUndoneFile(index: number, group: string, path: string): Promise<{ current: Content; previous: Content }> {
    const current = await getBytes("GET /groups/{group_id}/files/{file_name}", { path: { group_id: group, file_name: path }, query: { raw: true } });
    const previous = await getBytes("GET /v1/group-changes/{change}/previous/{group_id}/{path}", { path: { change: index, group_id: group, path } });
    return { current: decode(current), previous: decode(previous) };
}
