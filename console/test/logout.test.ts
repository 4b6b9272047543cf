import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

/** Provides what the client needs of a browser. Returns the list in which `fetch` records its requests. */
function mockBrowser(): string[] {
    const requests: string[] = [];
    const globals = {
        location: { origin: "https://node" },
        document: { querySelector: () => null },
        sessionStorage: { getItem: () => null, setItem() {}, removeItem() {} },
        BroadcastChannel: class {
            postMessage() {}
        },
        async fetch(url: string, { method, headers }: RequestInit) {
            requests.push(`${method} ${new URL(url, "https://node").pathname} ${new Headers(headers).get("Authorization")}`);
            return new Response("{}");
        },
    };
    for (const [name, value] of Object.entries(globals)) Object.defineProperty(globalThis, name, { value });
    return requests;
}

test("logout revokes the token in the cluster", async () => {
    const requests = mockBrowser();
    // These modules use the browser while they load.
    const { begin, session } = await import("../src/api/session");
    const { logOut } = await import("../src/api/client");
    const token = `header.${btoa(JSON.stringify({ sub: "ops", nbf: 0, exp: 900 }))}.signature`;
    begin(token);
    logOut();
    equal(session.value, null);
    deepEqual(requests, [`DELETE /v1/token Bearer ${token}`]);
});
