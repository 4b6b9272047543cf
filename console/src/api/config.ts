/** The configuration of the cluster as a directory of plain files. The node reads and writes their format. */

import { base64 } from "../lib/editor/content";
import { configPath } from "../lib/settings/config_files";
import { bytes } from "../lib/time";
import { change, get, getBytes } from "./client";
import { acceptedTrial } from "./ruleset";
import type { Responses } from "./schema";

export type ConfigPlan = Responses["POST /v1/config/plan"];
export type ConfigApplied = Responses["POST /v1/config/apply"];

export interface ConfigRequest {
    files: { path: string; content_base64: string }[];
    /** Whether objects that the files lack are deleted. */
    prune: boolean;
}

/** Largest directory in bytes. As Base64, it fits into the default of `api.max_body`. */
const LIMIT = 7 * 1024 * 1024;

const MANIFEST = "muster-config.toml";

export function exportConfig(): Promise<Uint8Array> {
    return getBytes("GET /v1/config/export", { timeout: 60_000, isLarge: true });
}

/** Reads the files of a directory that the user has chosen. */
export function readDirectory(chosen: File[]): Promise<ConfigRequest["files"]> {
    const files = chosen.map((file) => ({ file, path: configPath(file.webkitRelativePath) ?? "" })).filter(({ path }) => path);
    if (!files.some(({ path }) => path === MANIFEST)) throw new Error(`This directory has no ${MANIFEST}. Choose a directory created by an export.`);
    const size = files.reduce((sum, { file }) => sum + file.size, 0);
    if (size > LIMIT) throw new Error(`The files total ${bytes(size)}. The console uploads at most ${bytes(LIMIT)}: use muster config apply.`);
    return Promise.all(files.map(async ({ file, path }) => ({ path, content_base64: base64(new Uint8Array(await file.arrayBuffer())) })));
}

export function planConfig(request: ConfigRequest, signal: AbortSignal): Promise<ConfigPlan> {
    return change("POST /v1/config/plan", { json: request, signal, isDryRun: true });
}

/** Applies a plan. If it changes the ruleset, all of it waits until a host has accepted the rules. */
export async function applyConfig(request: ConfigRequest, plan: string, message: string): Promise<ConfigApplied> {
    const applied = await change("POST /v1/config/apply", { json: { ...request, plan, message: message || undefined } });
    if (applied.trial) await acceptedTrial(await get("GET /v1/ruleset/changes/{change}", { path: { change: applied.trial } }));
    return applied;
}
