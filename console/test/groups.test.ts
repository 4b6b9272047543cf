import { deepEqual, equal, throws } from "node:assert/strict";
import { test } from "node:test";
import { diff, parseUnified } from "../src/lib/editor/diff";
import { parsePlan, planInWords, typedPlan } from "../src/lib/groups/staging";
import { configPath } from "../src/lib/settings/config_files";

test("a plan survives its form", () => {
    for (const soak of [0, 90, 300, 7_200]) {
        const plan = { canary: 0, max_in_flight: 100, stop_after_failures: "5%", soak_seconds: soak };
        deepEqual(parsePlan(typedPlan(plan)), plan);
    }
    equal(JSON.stringify(parsePlan({ canary: "", maxInFlight: " ", stopAfter: "2 %", soak: "" })), '{"stop_after_failures":"2%"}');
    equal(planInWords({ canary: 1, stop_after_failures: 1, soak_seconds: 90 }), "1 canary agent per platform, soak time 90s, stops after 1 failure");
});

test("a soak time needs its unit", () => {
    const typedSeconds = (soak: string) => parsePlan({ ...typedPlan({}), soak }).soak_seconds;
    deepEqual(["5m", "5 MIN", "1h", "0"].map(typedSeconds), [300, 300, 3_600, 0]);
    for (const text of ["5", "1.5 h", "-1s", "5 ms"]) throws(() => typedSeconds(text), /is not a duration/);
});

test("the diff of a node looks like that of the editor", () => {
    const unified = "--- a/f\n+++ b/f\n@@ -1,3 +1,3 @@\n a\r\n--- b\n+++ c\n d\n\\ No newline at end of file\n";
    deepEqual(parseUnified(unified), diff("a\n-- b\nd", "a\n++ c\nd"));
    deepEqual(parseUnified("@@ -9 +12,0 @@\n-x\n").hunks, [[{ kind: "removed", text: "x", before: 9 }]]);
});

test("only the files that the cluster reads leave the machine", () => {
    const chosen = ["d/roles.toml", "d/groups/web/agent.conf", "d/.git/config", "d/groups/web/.env", "d/README.md", "d/keys/a.toml"];
    deepEqual(chosen.map(configPath), ["roles.toml", "groups/web/agent.conf", null, null, null, null]);
});
