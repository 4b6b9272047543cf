/** Names of agents for lists that have only their ids. */

import { readList } from "./lists";

/** Agents in one request. */
const PER_REQUEST = 1_000;

/** The names that a page has read. Agents can be renamed, so each page that opens reads them again. */
export class Names {
    private readonly known = new Map<string, string>();

    /** Reads the names that are missing. */
    async read(ids: string[], signal: AbortSignal): Promise<void> {
        const missing = ids.filter((id) => !this.known.has(id)).slice(0, PER_REQUEST);
        if (missing.length === 0) return;
        const query = { agents_list: missing.join(","), select: "name", limit: PER_REQUEST };
        const list = await readList("GET /agents", { query, signal });
        for (const id of missing) this.known.set(id, "");
        for (const agent of list.items) this.known.set(agent.id, agent.name);
    }

    /** Returns the name of an agent, or its id if it was removed. */
    of(id: string): string {
        return this.known.get(id) || id;
    }
}
