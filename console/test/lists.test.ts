import { deepEqual, equal, throws } from "node:assert/strict";
import { test } from "node:test";
import type { AuditObject } from "../src/api/schema";
import { sample } from "../src/lib/sample";
import { permissionToUndo, undoRemoval } from "../src/lib/undo";
import { COLUMNS, isSameRow } from "../src/lib/columns";
import { concerns, rows } from "../src/lib/audit";
import { typedNumber, typedPercentage } from "../src/lib/numbers";
import { RequestCounter, refreshDelay, retryDelay, typingDelay } from "../src/lib/pace";
import { link, parseRoute } from "../src/lib/route";
import { arrange, readWhole } from "../src/lib/whole_list";

test("a sample of agents is evenly spread and never empty", () => {
    deepEqual(sample([1, 2, 3, 4, 5, 6, 7, 8, 9, 10], 20), [1, 6]);
    deepEqual(sample([1, 2, 3], 1), [1]);
    deepEqual(sample([1, 2, 3], 100), [1, 2, 3]);
    deepEqual(sample([], 50), []);
});

test("paging skips no agent if another one is removed", async () => {
    const all = ["001", "002", "003", "004", "005"];
    let left = all;
    const counts: number[] = [];
    const read = async (after: string) => {
        const page = left.filter((id) => id > after).slice(0, 2);
        left = left.filter((id) => id !== page[0]);
        return page.map((id) => ({ id }));
    };
    const found = await readWhole(2, read, (count) => counts.push(count));
    deepEqual(found.map(({ id }) => id), all);
    deepEqual(counts, [2, 4, 5]);
});

test("a list can be sorted by a list of ids", () => {
    const agents = ["001", "002", "003", "004"].map((id) => ({ id }));
    deepEqual(arrange(agents, ["004", "002", "009", "001"]).map(({ id }) => id), ["004", "002", "001", "003"]);
});

test("an invalid number does not select all agents", () => {
    deepEqual(["10", " 10 % ", "0.5", ""].map(typedPercentage), [10, 10, 0.5, 100]);
    for (const text of ["0", "101", "ten", "-5"]) throws(() => typedPercentage(text), /is not a percentage/);
    deepEqual(["5", " 0 ", ""].map(typedNumber), [5, 0, undefined]);
    for (const text of ["5 agents", "1.5", "5%"]) throws(() => typedNumber(text), /is not a whole number/);
});

test("the undo of a removal restores the order of the groups", () => {
    const before = [
        { id: "001", group: ["default", "web"] },
        { id: "002", group: ["web"] },
        { id: "003", group: ["web", "db"] },
        { id: "004", group: ["db"] },
        { id: "005", group: ["db", "web"] },
    ];
    deepEqual(undoRemoval(before, "web"), [
        { ids: ["001", "005"], group: "web", isOnly: false },
        { ids: ["002"], group: "web", isOnly: true },
        { ids: ["003"], group: "web", isOnly: true },
        { ids: ["003"], group: "db", isOnly: false },
    ]);
});

test("an undo needs the stored previous state", () => {
    const change = { index: 1, at: "", files: [], agents: 1, joined: ["web"], left: [], undoable: true };
    equal(permissionToUndo(change), "agent:modify_group");
    equal(permissionToUndo({ ...change, files: ["web/agent.conf"] }), "group:update_config");
    equal(permissionToUndo({ ...change, undoable: false }), null);
});

test("refreshes start at once and respect the request limit", () => {
    equal(refreshDelay(10_000, 0, 10), 60);
    equal(refreshDelay(10_000, 9_900, 10), 600);
    const counter = new RequestCounter();
    let now = 0;
    // Four parts of a page that read their data again after every change, for ten minutes.
    const last = [0, 0, 0, 0];
    while (now < 600_000) {
        const next = Math.min(...last.map((time) => now + refreshDelay(now, time, counter.inLastMinute(now))));
        const part = last.findIndex((time) => now + refreshDelay(now, time, counter.inLastMinute(now)) === next);
        now = next;
        last[part] = now;
        counter.add(now);
        equal(counter.inLastMinute(now) < 300, true);
    }
});

test("a row changes if one of its columns does", () => {
    const agent = { id: "001", name: "web-01", status: "active", group: ["web"], version: "Wazuh v4.14.7" };
    const columns = COLUMNS.filter(({ id }) => id !== "version");
    equal(isSameRow(columns, agent, { ...agent, group: ["web"], version: "Wazuh v4.9.0" }), true);
    for (const change of [{ id: "002" }, { name: "web-02" }, { status: "disconnected" }, { group: ["web", "db"] }]) {
        equal(isSameRow(columns, agent, { ...agent, ...change }), false);
    }
    equal(isSameRow(columns, agent, undefined), false);
    equal(isSameRow(columns, undefined, undefined), true);
});

test("searches start at once and respect the request limit", () => {
    equal(typingDelay(0), 0);
    const counter = new RequestCounter();
    let planned = Infinity;
    for (let now = 0; now < 300_000; now += 120) {
        if (planned <= now) counter.add(now);
        planned = now + typingDelay(counter.inLastMinute(now));
        if (planned === now) counter.add(now);
        equal(counter.inLastMinute(now) < 300, true);
    }
});

test("the retry delay grows with each failure", () => {
    deepEqual([0, 1, 2, 10].map(retryDelay), [1_000, 2_000, 4_000, 60_000]);
});

test("the audit log can be filtered by object or by any text", () => {
    const stored = { index: 1, at: "", user: "ops", run_as: false, change: "assign_group", target: "001 007 to web", refused: null };
    const summary = { sentence: "ops added the agents 001 and 007.", outcome: "done" as const };
    const [record, page] = [{ ...stored, ...summary }, { deeds: [stored], total: 1, index: 1 }];
    deepEqual(rows({ ...page, summaries: [summary] }), [record]);
    const filters = ["ops added", "agent 001", "group web", "to web", "ASSIGN", "assign_group", ""];
    deepEqual(filters.map((text) => concerns(record, text)), filters.map(() => true));
    deepEqual(["agent 00", "group we", "restart"].map((text) => concerns(record, text)), [false, false, false]);
});

test("typed audit records are found by their objects", () => {
    const objects: AuditObject[] = [{ kind: "group", id: null, name: "db", skipped: false }, { kind: "agent", id: "005", name: "db-05", skipped: false }];
    const words = { index: 1, at: "", user: "ops", run_as: false, change: "roll_out", target: "restart: 005 web", refused: null };
    const record = { ...words, action: "restart", address: "192.0.2.7", objects, more_agents: ["040", "042-500"], sentence: "", outcome: "pending" as const };
    const filters = ["group db", "agent 5", "agent db-05", "agent 040", "agent 499", "db-0", "192.0.2.7"];
    deepEqual(filters.filter((text) => !concerns(record, text)), []);
    deepEqual(["group web", "agent db", "agent 041", "node 005"].filter((text) => concerns(record, text)), []);
});

test("the URL of a page contains its filters", () => {
    const address = link(["agents"], { q: "id=1;id>2", search: "ä b", status: "" });
    deepEqual(parseRoute(address), { path: ["agents"], query: { q: "id=1;id>2", search: "ä b" } });
    deepEqual(parseRoute("#/groups/a%2Fb"), { path: ["groups", "a/b"], query: {} });
    deepEqual(parseRoute(""), { path: [], query: {} });
});
