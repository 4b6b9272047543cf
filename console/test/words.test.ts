import { equal, match } from "node:assert/strict";
import { test } from "node:test";
import { splitAtPages } from "../src/lib/manual";
import { EventParser } from "../src/lib/events";
import { rangeOf } from "../src/lib/days";
import type { Command } from "../src/api/schema";
import { memberState } from "../src/lib/members";
import { ago, bytes, count } from "../src/lib/time";
import { describe, describeGroupChange, isServedByAnyNode, warningsInWords } from "../src/lib/words";

const NOW = Date.parse("2026-01-02T12:00:00Z");
const AGENT = { id: "001", name: "web-01", status: "disconnected", node_name: "node-2" };

test("any node serves an agent of Wazuh 5.x", () => {
    const agent = { ...AGENT, node_name: "unknown", version: "Wazuh v5.0.0" };
    equal(isServedByAnyNode(agent), true);
    equal(isServedByAnyNode({ ...agent, version: "Wazuh v4.14.7" }), false);
    equal(isServedByAnyNode({ ...AGENT, node_name: "unknown" }), false);
    equal(isServedByAnyNode({ ...agent, node_name: "node-1" }), false);
});

test("each warning about an agent names the next step", () => {
    const conflict = { since: "2026-01-02T11:00:00Z", last_refused_at: "2026-01-02T11:59:00Z", refused_peer: "10.0.0.9:40000" };
    const [machine = "", files = ""] = warningsInWords({ key_conflict: conflict, refused_files: { part: "localfile", sum: "" } }, NOW);
    match(machine, /at 10\.0\.0\.9, probably a clone.* To re-enroll it/);
    match(files, /rejected the <localfile> section.* Fix the section/);
    match(warningsInWords({ refused_files: { part: "merged.mg", sum: "" } }, NOW)[0], /could not unpack.* free disk space/);
    const [earlier = ""] = warningsInWords({ key_conflict: { ...conflict, last_refused_at: "2026-01-02T09:00:00Z" } }, NOW);
    match(earlier, /last tried to connect 3 h ago/);
    equal(warningsInWords({}, NOW).length, 0);
});

test("a command names the group of its agents", () => {
    const restart = (fields: Partial<Command>) => describe({ kind: "restart", selector: { agents: 16 }, deliveries: 16, ...fields } as Command);
    equal(restart({}), "restart 16 agents");
    equal(restart({ from_groups: ["database"] }), "restart 16 agents in group database");
    equal(restart({ selector: { groups: ["database"] } }), "restart group database");
});

test("a change of groups is a sentence", () => {
    const change = { index: 1, at: "", files: [], agents: 0, joined: [], left: [], undoable: true };
    equal(describeGroupChange({ ...change, files: ["web/agent.conf"] }), "web/agent.conf changed");
    equal(describeGroupChange({ ...change, agents: 1, joined: ["web"] }), "1 agent added to web");
    equal(describeGroupChange({ ...change, agents: 1200, joined: ["web"], left: ["db"] }), "1,200 agents moved from db to web");
    equal(describeGroupChange({ ...change, agents: 2, left: ["db"] }), "2 agents removed from db");
});

test("times, sizes and numbers are short", () => {
    equal(ago("2026-01-02T11:59:59Z", NOW), "now");
    equal(ago("2026-01-01T11:00:00Z", NOW), "1 d ago");
    equal(ago("2026-01-02T14:00:00Z", NOW), "in 2 h");
    equal(count(50000), "50,000");
    equal(bytes(1536), "1.5 KiB");
});

test("events are parsed across chunk boundaries", () => {
    const parser = new EventParser();
    const text = 'id: 17.2\nevent: agent\ndata: {"id":"001"}\n\n:\nid: 18\n\n';
    const events = [...text].flatMap((character) => parser.push(character));
    equal(JSON.stringify(events), JSON.stringify([
        { id: "17.2", name: "agent", data: '{"id":"001"}' },
        { id: "18", name: "", data: "" },
    ]));
});

test("yesterday ends where today begins", () => {
    const now = new Date(2026, 0, 1, 3, 0);
    equal(rangeOf("yesterday", now).until, rangeOf("today", now).from);
    equal(new Date(rangeOf("yesterday", now).from).getDate(), 31);
});

test("a node without contact to the leader is lost", () => {
    const member = { node_id: 2, peer_address: "", voter: true, leader: false, matched_index: 7, lag: 0, last_contact_ms: 40 };
    equal(memberState(member, true), "follower");
    equal(memberState({ ...member, last_contact_ms: 9_000 }, true), "unreachable");
    equal(memberState({ ...member, last_contact_ms: null, lease_until: null }, true), "unreachable");
    equal(memberState({ ...member, last_contact_ms: 9_000 }, false), "unreachable");
});

test("pages of the manual are found in advice", () => {
    equal(splitAtPages("See docs/README.md. Or deploy/helm/muster/README.md#install, not groups/README.md").join("|"), "See |docs/README.md|. Or |deploy/helm/muster/README.md#install|, not groups/README.md");
});
