/** Follows `/v1/watch` while the page is visible, and notifies the parts of the page of changes. */

import { EventParser, ServerEvent } from "../lib/events";
import { isLeaderless } from "../lib/health";
import { sleep } from "./client";
import { connection, health, responded, switchFrom } from "./nodes";
import type { WatchEnd, WatchEvent } from "./schema";
import { end, session } from "./session";

type EventName = WatchEvent["event"];

/** Events about objects. The other events describe the stream. */
export type Kind = Exclude<EventName, "start" | "gap" | "end">;

const GAP: EventName = "gap";
const END: EventName = "end";
const NODE_STOPS: WatchEnd["reason"] = "node_stops";

interface Follower {
    kinds: Kind[];
    /** Gets the events of one part of the stream. `null` means that changes may be missing. */
    notify: (events: ServerEvent[] | null) => void;
}

/** Longest time without data. Nodes send a heartbeat every 15 s. */
const IDLE_TIMEOUT = 25_000;

const followers = new Set<Follower>();
let current: { kinds: string; aborter: AbortController } | null = null;
let lastId = "";

/** Calls `notify` after changes of these kinds. Returns a function that ends this. */
export function follow(kinds: Kind[], notify: Follower["notify"]): () => void {
    const follower = { kinds, notify };
    followers.add(follower);
    adjust();
    return () => {
        followers.delete(follower);
        adjust();
    };
}

let isScheduled = false;

/** Starts, changes or ends the stream, after the page has been rendered. */
function adjust(): void {
    if (isScheduled) return;
    isScheduled = true;
    setTimeout(() => {
        isScheduled = false;
        const followed = document.hidden || !session.value || isLeaderless(health.value) ? [] : [...followers].flatMap((follower) => follower.kinds);
        const kinds = [...new Set(followed)].sort().join(",");
        if (kinds === (current?.kinds ?? "")) return;
        if (!kinds) lastId = ""; // The page may be hidden for hours. Then it reads its data again.
        current?.aborter.abort();
        current = kinds ? { kinds, aborter: new AbortController() } : null;
        if (current) void run(current.kinds, current.aborter.signal);
    }, 0);
}

// Browsers open few connections to one address, so hidden tabs close theirs.
document.addEventListener("visibilitychange", adjust);
session.follow(adjust);
// Nothing changes without a leader. The stream after an outage makes the page read its data again.
health.follow(adjust);

function notifyFollowers(events: ServerEvent[] | null): void {
    for (const follower of [...followers]) {
        const own = events?.filter((event) => follower.kinds.includes(event.name as Kind)) ?? null;
        if (own === null || own.length > 0) follower.notify(own);
    }
}

async function run(kinds: string, signal: AbortSignal): Promise<void> {
    for (let attempt = 0; !signal.aborted; attempt += 1) {
        const node = connection.value.node;
        const start = Date.now();
        try {
            await stream(node, kinds, signal);
        } catch {
            if (signal.aborted) return;
            lastId = "";
            switchFrom(node);
        }
        if (Date.now() - start > 10_000) attempt = 0;
        await sleep(Math.min(3_000, 100 * 2 ** attempt), signal).catch(() => undefined);
    }
}

/** Reads one stream to its end. */
async function stream(node: string, kinds: string, signal: AbortSignal): Promise<void> {
    const headers: Record<string, string> = { Authorization: `Bearer ${session.value?.token ?? ""}` };
    if (lastId) headers["Last-Event-ID"] = lastId;
    const aborter = new AbortController();
    const stop = () => aborter.abort();
    signal.addEventListener("abort", stop);
    let timer = setTimeout(stop, IDLE_TIMEOUT);
    try {
        const init: RequestInit = { headers, credentials: "omit", cache: "no-store", signal: aborter.signal };
        const response = await fetch(`${node}/v1/watch?kinds=${kinds}`, init);
        if (response.status === 401) return end();
        if (!response.ok || !response.body) throw new Error(`status ${response.status}`);
        responded(node);
        if (!lastId) notifyFollowers(null); // Something may have changed since the page read its data.
        const reader = response.body.getReader();
        const decoder = new TextDecoder();
        const parser = new EventParser();
        for (;;) {
            const { done, value } = await reader.read();
            if (done) throw new Error("the stream ended");
            clearTimeout(timer);
            timer = setTimeout(stop, IDLE_TIMEOUT);
            const events = parser.push(decoder.decode(value, { stream: true }));
            lastId = events[events.length - 1]?.id || lastId;
            // A node that has lost the others sends heartbeats, but no changes. The page notices it when it reads its data again.
            const isHeartbeat = events.some((event) => !event.name);
            if (isHeartbeat || events.some((event) => event.name === GAP)) notifyFollowers(null);
            else notifyFollowers(events);
            if (isHeartbeat && connection.value.node !== node) return stop(); // The next stream is from the node that the page uses.
            const last = events.find((event) => event.name === END);
            if (!last) continue;
            // An expired token is renewed meanwhile. A node that stops is replaced by another one.
            if (last.data.includes(NODE_STOPS)) switchFrom(node);
            return;
        }
    } finally {
        clearTimeout(timer);
        signal.removeEventListener("abort", stop);
    }
}
