import { deepEqual, equal, match } from "node:assert/strict";
import { test } from "node:test";
import { afterRemoval, doubt, type Health, nextStep, summary } from "../src/lib/health";
import { type Member, memberState, withoutLeader } from "../src/lib/members";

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

test("a voter that lags adds no fault tolerance", () => {
    const lagging = members("VVV").map((member, index) => ({ ...member, lag: index * 10_000 }));
    equal(words({ state: "ready", changing: false, members: lagging }), "warn: 3 of 3 nodes, no fault tolerance");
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
    match(removal("VVV", 2), /^This weakens the cluster/);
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
