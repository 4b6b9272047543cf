/** The file `client.keys` of a Wazuh manager, as one request of an import. The node checks names, addresses and keys. */

import { count } from "../time";

/** Largest number of agents, and of removed ids, in one request. */
export const IMPORT_LIMIT = 4_000;

export interface KeyFile {
    /** Highest id. */
    through: string;
    agents: { id: string; name: string; address: string; key: string }[];
    removed: string[];
}

/** Like a manager, it ignores comments and lines that begin with a blank. An error never contains a key. */
export function parseClientKeys(text: string): KeyFile {
    const agents: KeyFile["agents"] = [];
    const removed = new Set<number>();
    let through = 0;
    for (const [index, line] of text.replace(/^\ufeff/, "").split("\n").entries()) {
        if (/^([\s#]|$)/.test(line)) continue;
        const words = line.trim().split(/\s+/);
        const [id, name = "", address, key] = words;
        const isRemoved = /^[!#]/.test(name);
        if (!/^\d{1,8}$/.test(id) || !(isRemoved || words.length === 4)) throw new Error(`Line ${index + 1}: expected id, name, address and key, separated by spaces.`);
        through = Math.max(through, Number(id));
        if (isRemoved) removed.add(Number(id));
        else agents.push({ id, name, address, key });
        if (Math.max(agents.length, removed.size) > IMPORT_LIMIT) throw new Error(`The console imports at most ${count(IMPORT_LIMIT)} agents. Use muster import.`);
    }
    if (through === 0) throw new Error("The file contains no agents.");
    for (const { id } of agents) removed.delete(Number(id));
    const padded = (id: number) => String(id).padStart(3, "0");
    return { through: padded(through), agents, removed: [...removed].map(padded) };
}
