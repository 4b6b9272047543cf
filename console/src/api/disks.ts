/** Free disk space of the nodes. Each node knows only its own. */

import { sleep } from "./client";
import { NODES } from "./nodes";
import type { Responses } from "./schema";
import { session } from "./session";

/** Time for which the values are used, and time to wait for a node. */
const LIFETIME = 30_000;
const TIMEOUT = 2_000;

/** Time for which the page waits. A lost node must not delay what the others know. */
const WAIT = 150;

let readAt = 0;

/** Id and free bytes of each node, by its address. */
const known = new Map<string, [number, number]>();

/** Returns the free bytes by the id of the node. Nodes without a response are missing. */
export async function freeDiskSpace(): Promise<Map<number, number>> {
    if (Date.now() - readAt >= LIFETIME) {
        readAt = Date.now();
        const all = NODES.map((node) => read(node).catch(() => known.delete(node)));
        await Promise.race([sleep(WAIT), Promise.all(all)]);
    }
    return new Map(known.values());
}

async function read(node: string): Promise<void> {
    const aborter = new AbortController();
    const timer = setTimeout(() => aborter.abort(), TIMEOUT);
    const headers = { Authorization: `Bearer ${session.value?.token ?? ""}`, "Muster-Consistency": "stale" };
    try {
        const response = await fetch(`${node}/v1/cluster`, { headers, credentials: "omit", signal: aborter.signal });
        const { local } = (await response.json()) as Responses["GET /v1/cluster"];
        if (local.free_disk_bytes !== undefined) known.set(node, [local.node_id, local.free_disk_bytes]);
    } finally {
        clearTimeout(timer);
    }
}
