import { deepEqual, equal, match } from "node:assert/strict";
import { test } from "node:test";

/** What the node does with the next requests. The last item stays. 0 is a lost connection. */
let statuses: number[] = [];

const globals = {
    location: { origin: "https://node" },
    document: { querySelector: () => null },
    sessionStorage: { getItem: () => null, setItem() {}, removeItem() {} },
    crypto: { getRandomValues: (bytes: Uint8Array) => bytes },
    BroadcastChannel: class {
        postMessage() {}
    },
    async fetch() {
        const status = statuses.length > 1 ? statuses.shift() : statuses[0];
        if (!status) throw new Error("connection lost");
        if (status === 502) return new Response("page of a balancer", { status });
        const type = status === 504 ? "/problems/outcome-unknown" : "/problems/other";
        return new Response(JSON.stringify({ type, detail: status === 503 ? "nothing was changed" : "a reason" }), { status });
    },
};
for (const [name, value] of Object.entries(globals)) Object.defineProperty(globalThis, name, { value });

/** Returns the message after a restart whose attempts end in this way. */
async function restart(...responses: number[]): Promise<string> {
    // This module uses the browser while it loads.
    const { change } = await import("../src/api/client");
    statuses = responses;
    return change("PUT /agents/restart", {}).then(() => "done", (error: Error) => error.message);
}

test("a later error does not hide an unknown outcome", async () => {
    for (const responses of [[504, 503], [0, 401], [504, 429], [502, 409]]) {
        const message = await restart(...responses);
        match(message, /may have been applied: check before you retry/);
        equal(/nothing was changed|try again/i.test(message), false);
    }
    equal(await restart(504, 200), "done");
});

test("only a change that was never applied may be tried again", async () => {
    match(await restart(503, 401), /^Nothing was changed.*Try again/);
});

test("a canary of 0 means a rollout without canaries", async () => {
    const { bodyOf, DEFAULT_ROLLOUT } = await import("../src/api/commands");
    const sent = (canary: string) => bodyOf({ ...DEFAULT_ROLLOUT, kind: "restart", canary }, {}).canary;
    deepEqual(["0", "", "2"].map(sent), [undefined, undefined, 2]);
});
