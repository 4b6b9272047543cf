/** Files of the ruleset. One host tries each change before the others get it. */

import { base64 } from "../lib/editor/content";
import { folderOf, trialInWords } from "../lib/settings/ruleset";
import { change, get, getBytes, sleep } from "./client";
import type { EditableFile } from "./editable_file";
import { can } from "./permissions";
import { Problem } from "./problem";
import type { RulesetChange } from "./schema";

/** Interval at which the result of a trial is read. A trial takes some seconds, and at most three minutes for each host. */
const POLL_INTERVAL = 1_000;

interface Edit {
    action: "create" | "replace" | "delete";
    path: string;
    content?: string;
}

/** Starts a change, and waits until a host has accepted it. A refusal is an error with the messages of the host. */
export async function changeRuleset(edit: Edit): Promise<RulesetChange> {
    return acceptedTrial(await change("POST /v1/ruleset/changes", { json: { edits: [edit] } }));
}

/** Waits for the end of a trial. */
export async function acceptedTrial(started: RulesetChange): Promise<RulesetChange> {
    let trial = started;
    while (trial.state === "trying") {
        await sleep(POLL_INTERVAL);
        trial = await get("GET /v1/ruleset/changes/{change}", { path: { change: trial.change } });
    }
    if (trial.state === "accepted") return trial;
    throw new Problem(`Rejected${trial.host ? ` by ${trial.host}` : ""}: ${trial.reason}. Nothing was changed.`, 409, 0, "", trial.messages.join("\n"));
}

export async function effectOfChange(): Promise<string> {
    return trialInWords((await get("GET /v1/ruleset")).hosts);
}

/** `exists`: whether the list of files has it. Replacing a file needs more permissions than creating one. */
export function rulesetFile(path: string, exists: boolean): EditableFile {
    const folder = folderOf(path);
    return {
        name: path,
        path,
        isXml: folder !== "lists",
        isWritable: can(`${folder}:update`) && (!exists || can(`${folder}:delete`)),
        read: async (signal) => {
            const { files } = await get("GET /v1/ruleset", { signal });
            return files.some((file) => file.path === path) ? getBytes("GET /v1/ruleset/files/{path}", { path: { path }, signal }) : null;
        },
        effect: effectOfChange,
        write: async (bytes, isNew) => {
            const { host, messages } = await changeRuleset({ action: isNew ? "create" : "replace", path, content: base64(bytes) });
            return { message: `${path} saved.${host ? ` Validated on ${host}.` : ""}`, warnings: messages };
        },
    };
}
