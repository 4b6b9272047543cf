/** Versions of the files of a group. A new one reaches all members at once, or in stages. */

import { base64 } from "../../lib/editor/content";
import type { Plan } from "../../lib/groups/staging";
import { change, get, getBytes } from "../client";
import { nullIfMissing } from "../problem";
import type { Responses } from "../schema";

export type Staging = Responses["GET /v1/groups/{group_id}/staging"];
export type Version = Responses["GET /v1/groups/{group_id}/versions"]["versions"][number];
export type VersionDiff = Responses["GET /v1/groups/{group_id}/versions/{version_id}/diff"];
export type NewVersion = Responses["POST /v1/groups/{group_id}/versions"];

/** How a change goes out. With `rollout`, it is staged. */
export interface Delivery {
    message?: string;
    rollout?: Plan;
    override_windows?: boolean;
    /** The change is refused unless this is the current version. */
    based_on?: number;
}

/** Returns `null` if the group does not exist. */
export function readStaging(group: string, signal?: AbortSignal): Promise<Staging | null> {
    return get("GET /v1/groups/{group_id}/staging", { path: { group_id: group }, signal }).catch(nullIfMissing);
}

/** Returns the group's newest version if it was rolled back. */
export async function readRolledBack(group: string): Promise<Version | undefined> {
    const list = await get("GET /v1/groups/{group_id}/versions", { path: { group_id: group }, query: { limit: 1 } }).catch(nullIfMissing);
    return list?.versions.find(({ state }) => state === "rolled_back");
}

/** Writes one file. Without `bytes`, it removes the file. Without `delivery`, it is a dry run, which `rollout` stages. */
export function createVersion(group: string, path: string, bytes: Uint8Array | null, delivery: Delivery | null, rollout?: Plan): Promise<NewVersion> {
    const file = bytes ? { path, base64: base64(bytes) } : { path, remove: true };
    const options = delivery ? {} : { query: { dry_run: true }, isDryRun: true };
    return change("POST /v1/groups/{group_id}/versions", { path: { group_id: group }, json: { files: [file], rollout, ...delivery }, ...options });
}

/** `null` asks for a dry run, whose result has the diff. `rollout` stages the dry run. */
export function restoreVersion(group: string, version: number, delivery: Delivery | null, rollout?: Plan): Promise<NewVersion> {
    const options = delivery ? { json: delivery } : { json: { rollout }, query: { dry_run: true }, isDryRun: true };
    return change("POST /v1/groups/{group_id}/versions/{version_id}/restore", { path: { group_id: group, version_id: version }, ...options });
}

/** Reads the first file that a version has added or changed. */
export async function readChangedFile(group: string, version: number): Promise<{ path: string; bytes: Uint8Array } | null> {
    const address = { group_id: group, version_id: version };
    const { changes } = await get("GET /v1/groups/{group_id}/versions/{version_id}/diff", { path: address });
    const path = changes.find((file) => file.change !== "removed")?.path;
    return path ? { path, bytes: await getBytes("GET /v1/groups/{group_id}/versions/{version_id}/files/{path}", { path: { ...address, path } }) } : null;
}
