import { deepEqual, equal, match, throws } from "node:assert/strict";
import { test } from "node:test";
import type { ClusterProblem, PolicyText, RulesetHostInfo } from "../src/api/schema";
import { abilities, abilitiesInWords } from "../src/lib/settings/abilities";
import { passwordLacks, timeText, typedList, typedObject, typedSeconds, unmatchedActions } from "../src/lib/settings/inputs";
import { interfacesOf } from "../src/lib/settings/interfaces";
import { linkSteps, movedUp } from "../src/lib/settings/links";
import { retentionBody } from "../src/lib/settings/retention";
import { trialInWords } from "../src/lib/settings/ruleset";
import { counters } from "../src/lib/settings/statistics";

const policy = (effect: string, actions: string, resources: string): PolicyText => ({ effect, actions: actions.split(" "), resources: resources.split(" ") });

test("a role that reads does not see users and the audit log", () => {
    const reads = policy("allow", "agent:read group:read cluster:read rules:read decoders:read lists:read", "agent:id:* group:id:* node:id:* rule:file:* decoder:file:* list:file:*");
    deepEqual(abilitiesInWords(abilities([reads], false)), [
        "Can view agents, groups, nodes, rules, decoders, lists.",
        "Can change nothing.",
        "Cannot view users, roles, policies, role mappings, the audit log, security settings.",
    ]);
    deepEqual(abilitiesInWords(abilities([], false)), ["No permissions."]);
});

test("the last statement about a resource counts", () => {
    const [all, web, notWeb] = [["allow", "agent:id:*"], ["allow", "agent:group:web"], ["deny", "agent:group:web"]].map(([effect, on]) => policy(effect, "agent:read", on));
    const sees = (...policies: PolicyText[]) => abilities(policies, false).sees;
    deepEqual([sees(web), sees(all, notWeb), sees(notWeb, all), sees(web, notWeb)], [["some agents"], ["some agents"], ["agents"], []]);
    deepEqual(sees(policy("allow", "agent:read", "*:*:*")), []);
    deepEqual(abilities([policy("allow", "agent:restart", "agent:group:web")], false).changes, ["agents (restart some)"]);
});

test("black mode allows all but the actions of muster", () => {
    equal(abilitiesInWords(abilities([], true))[0], "Can view and change everything.");
    equal(abilities([], true).also.includes("export agent keys"), false);
    deepEqual(abilities([policy("deny", "group:read", "group:id:*")], true).hidden, ["groups"]);
});

test("link steps lead to the new list in its order", () => {
    const lists = [[], [1], [1, 2], [2, 1], [1, 2, 3], [3, 1], [4, 1, 2], [1, 3, 2, 4]];
    for (const before of lists) {
        for (const after of lists) {
            let list = before;
            for (const { isRemoval, ids } of linkSteps(before, after)) list = isRemoval ? list.filter((id) => !ids.includes(id)) : [...new Set([...list, ...ids])];
            deepEqual(list, after);
        }
    }
    deepEqual(linkSteps([1, 2], [1, 2]), []);
    deepEqual(linkSteps([1], [2]).map((step) => step.isRemoval), [false, true]);
    deepEqual(movedUp([1, 2, 3], 2), [1, 3, 2]);
});

test("a time needs a unit", () => {
    deepEqual(["30d", " 2 Hours ", "15 min", "90s"].map((text) => timeText(typedSeconds(text))), ["30d", "2h", "15m", "90s"]);
    for (const text of ["30", "0d", "3 months", "1.5h", ""]) throws(() => typedSeconds(text), /not a duration with a unit/);
});

test("a password lacks what the nodes would refuse", () => {
    deepEqual(["Secret.1", "ÄÖ ä 1234", "Secret11", "secret.1", "Se.1"].map(passwordLacks), [[], [], ["a symbol"], ["an upper-case letter"], ["8 to 64 characters"]]);
});

test("conditions and resources are read as people type them", () => {
    deepEqual(typedList(" a:b:c,\n d:e:f, a:b:c,"), ["a:b:c", "d:e:f"]);
    deepEqual(typedObject('{"FIND": {}}'), { FIND: {} });
    throws(() => typedObject("{FIND}"), /not valid JSON/);
    throws(() => typedObject("[]"), /JSON object/);
    const catalog = { "agent:read": { resources: ["agent:id", "agent:group"] }, "agent:create": { resources: ["*:*"] } };
    deepEqual(unmatchedActions(["agent:read", "agent:create", "unknown"], ["agent:group:web"], catalog), ["agent:create"]);
});

test("an empty time of a retention policy keeps the agents", () => {
    const values = { group: "all", disconnected: "90 days", neverConnected: " ", percent: "5 %" };
    equal(JSON.stringify(retentionBody(values)), '{"disconnected_for":"90d","max_percent":5}');
    throws(() => retentionBody({ ...values, percent: "300" }), /between 1% and 100%/);
});

test("faults of a node come first among its interfaces", () => {
    const problems = [{ kind: "manager_interface", node: "one", interface: "router", detail: "It is gone." }] as ClusterProblem[];
    const faults = (node: string, isHost: boolean) => interfacesOf(node, isHost, problems).map((one) => one.fault);
    deepEqual(faults("one", true), ["It is gone.", ...Array(8).fill(undefined)]);
    deepEqual([faults("one", false), faults("two", false)], [["It is gone."], []]);
});

test("a change of the ruleset names its hosts", () => {
    const host: RulesetHostInfo = { node: "one", state: "loaded", revision: 1, messages: [] };
    match(trialInWords([]), /will be rejected/);
    match(trialInWords([host, host]), /all 2 hosts/);
});

test("nested statistics become named counters", () => {
    const metrics = { messages: { received_breakdown: { event: 3 } }, tcp_sessions: 2, name: "text", absent: null };
    deepEqual(counters(metrics), [["messages, received, event", 3], ["tcp sessions", 2]]);
});
