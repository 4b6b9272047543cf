import { deepEqual, equal } from "node:assert/strict";
import { webcrypto } from "node:crypto";
import { test } from "node:test";

/** Provides what the client needs of a browser. Returns the list in which `fetch` records its requests. */
function mockBrowser(): string[] {
    const requests: string[] = [];
    const globals = {
        crypto: webcrypto,
        location: { origin: "https://node" },
        document: { querySelector: () => null },
        sessionStorage: { getItem: () => null, setItem() {}, removeItem() {} },
        BroadcastChannel: class {
            postMessage() {}
        },
        async fetch(url: string, { method, headers, signal }: RequestInit) {
            if (signal?.aborted) throw new Error("aborted");
            requests.push(`${method} ${new URL(url, "https://node").pathname} ${new Headers(headers).get("Authorization")}`);
            return new Response("{}");
        },
    };
    for (const [name, value] of Object.entries(globals)) Object.defineProperty(globalThis, name, { value });
    return requests;
}

const requests = mockBrowser();

test("logout revokes the token in the cluster", async () => {
    // These modules use the browser while they load.
    const { begin, session } = await import("../src/api/session");
    const { logOut } = await import("../src/api/client");
    const token = `header.${btoa(JSON.stringify({ sub: "ops", nbf: 0, exp: 900 }))}.signature`;
    begin(token);
    logOut();
    equal(session.value, null);
    deepEqual(requests, [`DELETE /v1/token Bearer ${token}`]);
});

test("a cancelled task neither waits nor sends requests", async () => {
    const { get, sleep } = await import("../src/api/client");
    const aborter = new AbortController();
    aborter.abort();
    const { signal } = aborter;
    const ends = await Promise.allSettled([get("GET /v1/cluster/members", { signal }), sleep(1, signal)]);
    deepEqual(ends.map(({ status }) => status), ["rejected", "rejected"]);
    deepEqual(requests.filter((request) => request.startsWith("GET")), []);
});
