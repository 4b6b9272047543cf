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
    return { state: "no majority", changing: false, members: members(letters).map((member) => withoutLeader(member, member.last_contact_ms === 40)) };
}

function words(health: Health): string {
    const { tone, nodes, consequence } = summary(health);
    return `${tone}: ${nodes}, ${consequence}`;
}

test("health counts voters, and no learners", () => {
    const ready = (letters: string) => words({ state: "ready", changing: false, members: members(letters) });
    equal(ready("VVVLl"), "good: 3 of 3 nodes, survives one failure");
    equal(ready("VVvLL"), "warn: 2 of 3 nodes, survives no further failure");
    equal(ready("VVVV"), "good: 4 of 4 nodes, survives one failure");
    equal(ready("VVVVV"), "good: 5 of 5 nodes, survives two failures");
    equal(ready("VVVVv"), "warn: 4 of 5 nodes, survives one failure");
    equal(ready("V"), "idle: 1 of 1 node, survives no failure");
});

test("an outage names the nodes to start", () => {
    equal(words(outage("vVvL")), "bad: 1 of 3 nodes runs, changes are impossible");
    match(nextStep(outage("vVvl")), /^Start one of node-1, node-3\./);
    match(nextStep(outage("Vvvvv")), /^Start two of node-2, /);
    match(nextStep(outage("Vv")), /^Start node-2\./);
    match(nextStep(outage("VVV")), /^Enough nodes run/);
});

test("the address of a balancer is not counted as a node", () => {
    const health: Health = { state: "no majority", changing: false, members: [], addresses: { all: 1, responding: 1 } };
    equal(words(health), "bad: No majority, changes are impossible");
    match(nextStep(health), /^Start the other nodes\./);
});

test("a dead leader is not shown as the leader", () => {
    const [leader] = outage("vVv").members;
    deepEqual([memberState(leader, false), leader.last_contact_ms], ["no response", null]);
});

test("a removal states the fault tolerance after it", () => {
    const removal = (letters: string, index: number) => afterRemoval(members(letters), members(letters)[index]);
    match(removal("VVV", 2), /^The cluster loses fault tolerance/);
    equal(removal("VVVV", 3), "With 3 of 3 nodes, the cluster survives one failure.");
    match(removal("VVv", 1), /no majority/);
    match(removal("VVVL", 3), /still survives one failure/);
});

test("an empty list of problems counts only if the cluster can know", () => {
    const ready: Health = { state: "ready", members: members("VVV"), changing: false };
    equal(doubt(ready, true, 0), undefined);
    match(doubt(ready, false, 0) ?? "", /out of date/);
    match(doubt({ ...ready, members: members("VVv") }, true, 0) ?? "", /does not respond/);
    for (const state of ["unknown", "electing", "no majority", "unreachable"] as const) equal(typeof doubt({ ...ready, state }, true, 0), "string");
});
