/** Files of a group. */

import { plural } from "../lib/time";
import { change, getBytes } from "./client";
import type { EditableFile } from "./editable_file";
import { readList } from "./lists";
import { can } from "./permissions";
import { problemFrom } from "./problem";
import type { ConfigurationFinding } from "./schema";

export const AGENT_CONF = "agent.conf";

const EMPTY: ConfigurationFinding = {
    line: 0,
    message: "The file is empty. To remove all of the group's settings, enter <agent_config></agent_config>.",
    effect: "",
    is_fatal: true,
};

/** Returns whether the nodes create a file. Nobody can change such a file. */
export function isGenerated(path: string): boolean {
    return path === "ar.conf" || path === "merged.mg";
}

function upload(content: Uint8Array | string): Blob {
    return new Blob([content], { type: "application/octet-stream" });
}

async function check(text: string, signal: AbortSignal): Promise<ConfigurationFinding[]> {
    if (!text.trim()) return [EMPTY];
    try {
        return (await change("POST /v1/agent-conf/check", { body: upload(text), signal, isDryRun: true })).findings;
    } catch (error) {
        const { status, detail } = problemFrom(error);
        if (status !== 400) throw error;
        return [{ line: 0, message: detail, effect: "refused", is_fatal: true }];
    }
}

/** Returns which agents get a change of the group's files, as a sentence. */
export async function reachOfGroup(group: string): Promise<string> {
    const { items } = await readList("GET /groups", { query: { groups_list: group } });
    const members = items[0]?.count ?? 0;
    if (members === 0) return `Group ${group} has no agents yet.`;
    return `This affects ${plural(members, "agent")} in group ${group}. Each receives the files at its next keepalive and may restart to load them.`;
}

export function groupFile(group: string, path: string): EditableFile {
    const name = `${path} of group ${group}`;
    return {
        name,
        path,
        isXml: path === AGENT_CONF || path.endsWith(".xml"),
        isWritable: can("group:update_config") && !isGenerated(path),
        read: async (signal) => {
            const address = { group_id: group, file_name: path };
            const files = await readList("GET /groups/{group_id}/files", { path: address, query: { limit: 100_000, select: "filename" }, signal });
            if (!files.items.some((file) => file.filename === path)) return null;
            return getBytes("GET /groups/{group_id}/files/{file_name}", { path: address, query: { raw: true }, signal });
        },
        check: path === AGENT_CONF ? check : undefined,
        effect: () => reachOfGroup(group),
        write: async (bytes) => {
            const { warnings = [] } = await change("PUT /v1/groups/{group_id}/files/{path}", { path: { group_id: group, path }, body: upload(bytes) });
            return { message: `${name} saved.`, warnings };
        },
    };
}
