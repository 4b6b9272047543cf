/** What each node knows only about itself, such as its free disk space. */

import { sleep } from "./client";
import { NODES } from "./nodes";
import type { LocalStatus, Responses } from "./schema";
import { session } from "./session";

/** Time for which the values are used, and time to wait for a node. */
const LIFETIME = 30_000;
const TIMEOUT = 2_000;

/** Time for which the page waits. A lost node must not delay what the others know. */
const WAIT = 150;

let readAt = 0;

export type NodeStatus = LocalStatus & { name: string };

/** Status of each node, by its address. */
const known = new Map<string, NodeStatus>();

/** Requests that are on their way. */
let reading: Promise<unknown> = Promise.resolve();

/** Nodes without a response are missing. */
export async function localStatuses(): Promise<NodeStatus[]> {
    if (Date.now() - readAt >= LIFETIME) {
        readAt = Date.now();
        reading = Promise.race([sleep(WAIT), Promise.all(NODES.map((node) => read(node).catch(() => known.delete(node))))]);
    }
    await reading;
    return [...known.values()];
}

async function read(node: string): Promise<void> {
    const aborter = new AbortController();
    const timer = setTimeout(() => aborter.abort(), TIMEOUT);
    const headers = { Authorization: `Bearer ${session.value?.token ?? ""}`, "Muster-Consistency": "stale" };
    try {
        const response = await fetch(`${node}/v1/cluster`, { headers, credentials: "omit", signal: aborter.signal });
        const { local, members } = (await response.json()) as Responses["GET /v1/cluster"];
        known.set(node, { ...local, name: members.find((member) => member.node_id === local.node_id)?.name ?? `node ${local.node_id}` });
    } finally {
        clearTimeout(timer);
    }
}
