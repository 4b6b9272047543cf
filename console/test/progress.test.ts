import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";
import { type Canary, canaryRows, platformOf } from "../src/lib/canaries";
import { failuresInWords, stateOf, wavesOf } from "../src/lib/progress";
import { sample } from "../src/lib/sample";

/** Agents 1, 2, ... whose deliveries are confirmed (`a`) or failed (`b`). */
function progress(stages: string): Parameters<typeof wavesOf>[0] {
    return { agents: [...stages].map((_, index) => index + 1), stages, legend: ["confirmed", "failed"] };
}

function rows(...parameters: Parameters<typeof wavesOf>): string[] {
    return wavesOf(...parameters).map(({ title, cells }) => `${title}: ${cells.map((cell) => cell.agent).join(" ")}`);
}

test("only a command without failures is finished", () => {
    equal(stateOf({ state: "finished", outcome: "succeeded" }), "finished");
    equal(stateOf({ state: "finished", outcome: "partly_failed" }), "partly_failed");
    equal(stateOf({ state: "stopped", outcome: "failed" }), "failed");
    equal(stateOf({ state: "paused" }), "paused");
    equal(stateOf({ state: "running", waiting: { reason: "maintenance_window" } }), "waiting_for_window");
    equal(stateOf({ state: "stopped", outcome: "cancelled", stopped_by: "superseded" }), "superseded");
});

test("canaries come first, and each row begins with its failures", () => {
    deepEqual(rows(progress("aaabaa"), { canary: 1 }), ["Canaries: 1", "Remaining agents: 4 2 3 5 6"]);
    deepEqual(rows(progress("a"), { canary: 5 }), ["Canaries: 1"]);
    deepEqual(rows(progress("ab")), ["All agents: 2 1"]);
    deepEqual(rows(progress("")), []);
});

test("unproven agents are not called failed", () => {
    const words = (stages: Record<string, number>) => failuresInWords((stage) => stages[stage] ?? 0);
    deepEqual([words({ unproven: 2, failed: 1, confirmed: 5 }), words({ confirmed: 5 })], ["1 failed, 2 unproven", ""]);
});

test("a percentage takes the same agents as in crates/cli/src/agents/share.rs", () => {
    const items = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];
    deepEqual([sample(items, 25), sample(items, 0.1), sample(items, 99)], [[0, 3, 6], [0], items]);
});

test("each platform has a row of canaries, with the soak time left", () => {
    const since = new Date(0).toISOString();
    const canaries: Canary[] = [
        { agent: "001", name: "web", stage: "confirmed", since, platform: "Linux" },
        { agent: "002", name: "dc", stage: "acknowledged", since, platform: "Windows" },
    ];
    const command = { finished: false, configuration: { version: 2, soak_seconds: 60, rolled_back: false } };
    const notes = (now: number) => canaryRows(canaries, ["darwin", "rhel", "ubuntu", "windows"].map(platformOf), command, now).map(({ note }) => note);
    deepEqual(notes(20_000), ["web", "dc: 40 s of soak time left", "Not started yet"]);
    equal(notes(61_000)[1], "dc: waiting for the final health check");
    canaries[1].prove_by = new Date(300_000).toISOString();
    equal(notes(120_000)[1], "dc: waiting for the final health check, verdict in about 3 min");
    canaries[1].silent_daemons = ["wazuh-logcollector"];
    equal(notes(20_000)[1], "dc: no response from wazuh-logcollector, verdict in about 4 min");
});
