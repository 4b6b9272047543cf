import { deepEqual, equal, match } from "node:assert/strict";
import { test } from "node:test";
import type { MemberHealth } from "../src/api/schema";
import { afterRemoval, doubt, type Health, nextStep, summary } from "../src/lib/health";
import { faults, type Member, memberState, verdict, withoutLeader } from "../src/lib/members";

const HEALTHY: MemberHealth = { voting: "ok", clients: "ok", alerts: "unknown", faults: [] };
const UNKNOWN: MemberHealth = { ...HEALTHY, voting: "unknown", clients: "unknown" };
const SLOW: MemberHealth = { ...HEALTHY, voting: "degraded", faults: [{ duty: "voting", cause: "slow_disk", detail: "has a slow disk" }] };
const NO_ALERTS: MemberHealth = { ...HEALTHY, alerts: "failed", faults: [{ duty: "alerts", cause: "alerts_disk_full", detail: "cannot write alerts" }] };

/** One member for each letter: `v` is a voter and `l` a learner. Capitals run. */
function members(letters: string): Member[] {
    return [...letters].map((letter, index) => ({
        node_id: index + 1,
        name: `node-${index + 1}`,
        peer_address: "",
        voter: /v/i.test(letter),
        leader: index === 0,
        matched_index: 7,
        lag: 0,
        last_contact_ms: /[VL]/.test(letter) ? 40 : 60_000,
    }));
}

function outage(letters: string): Health {
    return { state: "no quorum", changing: false, members: members(letters).map((member) => withoutLeader(member, member.last_contact_ms === 40)) };
}

function words(health: Health): string {
    const { tone, nodes, consequence } = summary(health);
    return `${tone}: ${nodes}, ${consequence}`;
}

test("health counts voters, and no learners", () => {
    const ready = (letters: string) => words({ state: "ready", changing: false, members: members(letters) });
    equal(ready("VVVLl"), "good: 3 of 3 nodes, tolerates 1 failure");
    equal(ready("VVvLL"), "warn: 2 of 3 nodes, no fault tolerance");
    equal(ready("VVVV"), "good: 4 of 4 nodes, tolerates 1 failure");
    equal(ready("VVVVV"), "good: 5 of 5 nodes, tolerates 2 failures");
    equal(ready("VVVVv"), "warn: 4 of 5 nodes, tolerates 1 failure");
    equal(ready("V"), "idle: 1 of 1 node, no fault tolerance");
});

/** Returns the summary of a cluster with a leader, after a change of its last member. */
function withLast(letters: string, change: Partial<Member>): string {
    const changed = members(letters).map((member) => (member.node_id === letters.length ? { ...member, ...change } : member));
    return words({ state: "ready", changing: false, members: changed });
}

test("only the server decides that a voter is impaired", () => {
    equal(withLast("VVV", { lag: 20_000 }), "good: 3 of 3 nodes, tolerates 1 failure");
    equal(withLast("VVV", { impairment: "cannot sync its log" }), "warn: 3 of 3 nodes, no fault tolerance");
});

test("the summary is not green while a voter or learner has a failed duty", () => {
    for (const letters of ["VVV", "VVVL"]) equal(withLast(letters, { health: NO_ALERTS }), "warn: 3 of 3 nodes, tolerates 1 failure, 1 node unhealthy");
    equal(withLast("VVV", { health: SLOW }), "good: 3 of 3 nodes, tolerates 1 failure");
});

test("a missing verdict is unknown, but a node without a manager is healthy", () => {
    const verdicts = [HEALTHY, SLOW, NO_ALERTS, UNKNOWN, undefined].map((health) => verdict({ ...members("V")[0], health }));
    deepEqual(verdicts, ["healthy", "degraded", "unhealthy", "unknown", "unknown"]);
});

test("a cause that affects two duties is named once", () => {
    const full = [{ duty: "voting", cause: "disk_full", detail: "has a full disk" }, { duty: "clients", cause: "disk_full", detail: "is not ready" }];
    deepEqual(faults({ ...members("V")[0], health: { ...HEALTHY, faults: full } }), ["node-1 has a full disk."]);
});

test("without a leader, a verdict shows that a node runs even if the browser cannot reach it", () => {
    const waiting: MemberHealth = { ...HEALTHY, clients: "failed", faults: [{ duty: "clients", cause: "no_leader", detail: "is not ready" }] };
    const outageWith = (...verdicts: MemberHealth[]): Health => ({
        state: "no quorum",
        changing: false,
        members: members("VVV").map((member, index) => withoutLeader({ ...member, health: verdicts[index] }, index === 0)),
    });
    equal(words(outageWith(waiting, SLOW, UNKNOWN)), "bad: No quorum (2 of 3 nodes up), changes are blocked");
    match(nextStep(outageWith(waiting, SLOW, UNKNOWN)), /cannot elect a leader\. node-2 has a slow disk\. Fix/);
    match(nextStep(outageWith(SLOW, UNKNOWN, UNKNOWN)), /^Start one of node-2, node-3\..* node-1 has a slow disk\.$/);
});

test("an outage names the nodes to start", () => {
    equal(words(outage("vVvL")), "bad: No quorum (1 of 3 nodes up), changes are blocked");
    match(nextStep(outage("vVvl")), /^Start one of node-1, node-3\./);
    match(nextStep(outage("Vvvvv")), /^Start two of node-2, /);
    match(nextStep(outage("Vv")), /^Start node-2\./);
    match(nextStep(outage("VVV")), /^Enough nodes are up/);
});

test("the address of a balancer is not counted as a node", () => {
    const health: Health = { state: "no quorum", changing: false, members: [], addresses: { all: 1, responding: 1 } };
    equal(words(health), "bad: No quorum, changes are blocked");
    match(nextStep(health), /^Start the other nodes\./);
});

test("a dead leader is not shown as the leader", () => {
    const [leader] = outage("vVv").members;
    deepEqual([memberState(leader, false), leader.last_contact_ms], ["unreachable", null]);
});

test("a removal states the fault tolerance after it", () => {
    const removal = (letters: string, index: number) => afterRemoval(members(letters), members(letters)[index]);
    match(removal("VVV", 2), /^This reduces fault tolerance: the cluster/);
    equal(removal("VVVV", 3), "With 3 of 3 nodes, the cluster tolerates 1 failure.");
    match(removal("VVv", 1), /not a quorum/);
    match(removal("VVVL", 3), /still tolerates 1 failure/);
});

test("an empty list of problems counts only if the cluster can know", () => {
    const ready: Health = { state: "ready", members: members("VVV"), changing: false };
    equal(doubt(ready, true, 0), undefined);
    match(doubt(ready, false, 0) ?? "", /out of date/);
    match(doubt({ ...ready, members: members("VVv") }, true, 0) ?? "", /is not responding/);
    for (const state of ["unknown", "electing", "no quorum", "unreachable"] as const) equal(typeof doubt({ ...ready, state }, true, 0), "string");
});
