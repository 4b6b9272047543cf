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

test("a renewal needs the lock, and is not repeated after a final refusal", async () => {
    const { read, session } = await import("../src/api/session");
    const { renewSession } = await import("../src/api/client");
    let tick = async () => {};
    let lock: object | null = null;
    let refusal: object = { detail: "the provider is down", error: 4000 };
    let renewals = 0;
    const globals = {
        setInterval: (callback: typeof tick) => (tick = callback),
        navigator: { locks: { request: (_name: string, _options: object, run: (lock: object | null) => unknown) => run(lock) } },
        async fetch() {
            renewals += 1;
            return new Response(JSON.stringify(refusal), { status: 403 });
        },
    };
    for (const [name, value] of Object.entries(globals)) Object.defineProperty(globalThis, name, { value });
    session.set(read(`header.${btoa(JSON.stringify({ sub: "ops", nbf: 0, exp: 900 }))}.signature`, Date.now() - 700_000));
    renewSession();
    await tick();
    equal(renewals, 0);
    lock = {};
    await tick();
    refusal = { detail: "log in again" };
    await tick();
    await tick();
    equal(renewals, 2);
});
