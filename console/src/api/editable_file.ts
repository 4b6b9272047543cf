/** A file that the editor can open. Groups, the ruleset and managers each have their own operations for it. */

import { type Content, decode } from "../lib/editor/content";
import type { ConfigurationFinding } from "./schema";

export interface EditableFile {
    /** Name in titles and messages, such as `agent.conf of group web`. No other file has it. */
    name: string;
    path: string;
    isXml: boolean;
    isWritable: boolean;
    /** Returns `null` if the file does not exist. */
    read: (signal?: AbortSignal) => Promise<Uint8Array | null>;
    /** Checks a text while the user types. */
    check?: (text: string, signal: AbortSignal) => Promise<ConfigurationFinding[]>;
    /** Returns whom a change reaches, as sentences. */
    effect: () => Promise<string>;
    /** Returns a sentence about the result, and the warnings. */
    write: (bytes: Uint8Array, isNew: boolean) => Promise<{ message: string; warnings: string[] }>;
}

/** A file as the cluster has it. */
export interface StoredFile extends Content {
    exists: boolean;
}

export function stored(bytes: Uint8Array | null): StoredFile {
    return { ...decode(bytes ?? new Uint8Array()), exists: bytes !== null };
}
