/**
 * Addresses of the nodes. The page uses the node that served it. If this node does not respond, the page continues with
 * another one.
 */

import { Observable } from "../lib/emitter";
import { type Health, isLeaderless } from "../lib/health";

export interface Connection {
    state: "connected" | "waiting";
    /** Address of the node in use. */
    node: string;
    /** What the page waits for. Empty while it tries another node. */
    detail: string;
}

/** Node that served the page. */
export const HOME = location.origin;

/** Nodes that the page lists. The node that served it may have another address there. */
export const LISTED = listed();

/** All nodes, starting with the one that served the page. */
export const NODES: string[] = [HOME, ...LISTED.filter((node) => node !== HOME)];

export const connection = new Observable<Connection>({ state: "connected", node: HOME, detail: "" });

/** `health.ts` keeps it current. */
export const health = new Observable<Health>({ state: "unknown", members: [], changing: false });

/** Reports each node that did not serve a request. */
export const doubts = new Observable("");

function listed(): string[] {
    const meta = document.querySelector<HTMLMetaElement>('meta[name="muster-nodes"]');
    return (meta?.content ?? "").split(" ").filter((node) => node.startsWith("https://"));
}

/**
 * Uses the next node, because `failed` did not respond. Does nothing if the page already uses another one, or if no node has a
 * leader: then the check of the health chooses the node.
 */
export function switchFrom(failed: string): void {
    const { node } = connection.value;
    if (node !== failed || isLeaderless(health.value)) return;
    doubts.set(failed);
    const next = NODES[(NODES.indexOf(node) + 1) % NODES.length] ?? HOME;
    connection.set({ ...connection.value, state: "waiting", node: next });
}

/** Continues with a node that is known to respond. */
export function use(node: string): void {
    if (connection.value.node === node) responded(node);
    else connection.set({ state: "connected", node, detail: "" });
}

/** Reports that a node responded. */
export function responded(node: string): void {
    const current = connection.value;
    if (current.node === node && current.state !== "connected") connection.set({ state: "connected", node, detail: "" });
}

/** Reports why the page waits, although a node responded. */
export function waitFor(detail: string): void {
    connection.set({ ...connection.value, state: "waiting", detail });
}

export function host(address: string): string {
    return address.replace(/^https?:\/\//, "");
}

/** Time between two checks whether the node that served the page responds again. */
const RETURN_INTERVAL = 10_000;

/** Returns to the node that served the page when it is ready again. Then the page can be reloaded. */
export function returnHome(): void {
    setInterval(async () => {
        if (connection.value.node === HOME || document.hidden) return;
        const isReady = await fetch(`${HOME}/readyz`, { credentials: "omit", cache: "no-store" }).then((response) => response.ok, () => false);
        if (isReady) use(HOME);
    }, RETURN_INTERVAL);
}
