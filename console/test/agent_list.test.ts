import { deepEqual, equal, throws } from "node:assert/strict";
import { test } from "node:test";
import { type Choice, isCondition, matching, parseTyped, withChips, withoutChip } from "../src/lib/agents/chips";
import { parseClientKeys } from "../src/lib/agents/client_keys";
import { filesInWords, overdueInWords } from "../src/lib/agents/files";
import { matchesFirst, splitAtMatches } from "../src/lib/agents/matches";
import { parseViews } from "../src/lib/agents/views";
import { columnsFor, columnsOf, widthsOf } from "../src/lib/columns";

test("complete filters become chips, and the rest is the search", () => {
    const { chips, ...others } = parseTyped('Status:Never-Connected web label:"site=New York" files: not_synced group:d');
    deepEqual(withChips({}, chips), { status: "never_connected", label: "site=New York", files: "not synced" });
    deepEqual(others, { draft: { key: "group", value: "d" }, search: "web", rest: "web group:d" });
    deepEqual(parseTyped("group:web "), { chips: [{ key: "group", value: "web" }], draft: null, search: "", rest: "" });
});

test("a condition and an open quote reach to the end", () => {
    deepEqual(parseTyped("q:os.name=Debian GNU group:a").draft, { key: "q", value: "os.name=Debian GNU group:a" });
    deepEqual(parseTyped('label:"site=New ').draft, { key: "label", value: "site=New" });
    deepEqual(["version<4.12", "web-01"].map(isCondition), [true, false]);
});

test("other texts with colons are searched", () => {
    for (const text of ["fd00::5", "macos:14", "Debian GNU "]) deepEqual(parseTyped(text), { chips: [], draft: null, search: text.trim(), rest: text });
});

test("a chip is added once, and removed alone", () => {
    const filter = withChips({ status: "active" }, [{ key: "status", value: "pending" }, { key: "status", value: "active" }]);
    deepEqual(filter, { status: "active,pending" });
    deepEqual(withoutChip(filter, { key: "status", value: "active" }), { status: "pending" });
});

test("an equal value is the first suggestion", () => {
    const choices: Choice[] = ["old-web", "web-eu", "Web", "db", "webs"].map((value) => ({ key: "group", value }));
    deepEqual(matching(choices, "web", { group: "webs" }).map(({ value }) => value), ["Web", "web-eu", "old-web"]);
});

test("matches are literal, and ignore only ASCII case", () => {
    deepEqual(splitAtMatches("İWeb.web", "WEB"), ["İ", "Web", ".", "web", ""]);
    deepEqual([splitAtMatches("Éa", "é"), splitAtMatches("abc", "."), splitAtMatches("abc", "")], [["Éa"], ["abc"], ["abc"]]);
    deepEqual(matchesFirst(["a=1", "env=Prod"], "prod"), ["env=Prod", "a=1"]);
});

test("damaged views are left out", () => {
    const view = { name: "web", query: { group: "web" } };
    deepEqual(parseViews(JSON.stringify([null, { name: "a" }, { name: "b", query: { q: 1 } }, view])), [view]);
    deepEqual(["{", "{}", null].map(parseViews), [[], [], []]);
});

test("overdue files are not promised for the next keepalive", () => {
    const agent = { id: "001", name: "web", status: "active", group_config_status: "not synced" };
    const facts = (overdue: boolean) => ({ outstanding_files: { since: "2027-01-15T08:00:00Z", overdue } });
    equal(filesInWords(agent, facts(false)), "The files will sync after the next keepalive.");
    equal(filesInWords(agent, facts(true)), "The agent has not applied the files.");
    equal(filesInWords(agent, { refused_files: { part: "localfile", sum: "0" } }), "The agent received the files but rejected them.");
    equal(overdueInWords(facts(false)), "");
    equal(overdueInWords(facts(true), Date.parse("2027-01-15T10:00:00Z")).split(",")[0], "The agent has been out of sync for 2 h");
});

test("groups and labels get the width that other columns do not need", () => {
    const columns = columnsOf(["group", "labels"]);
    const longest = { name: 10, status: "active".length, group: 25, labels: 500 };
    deepEqual(widthsOf(columns, longest, 800), [100, 96, 220, 384]);
    deepEqual(widthsOf(columns, longest, 300), [100, 96, 96, 112]);
    equal(widthsOf(columns, { ...longest, status: "never_connected".length }, 800)[1], 142);
});

test("a list of offline agents shows since when and why", () => {
    const ids = (states: string[]) => columnsFor(columnsOf(["ip", "node", "seen"]), states).map(({ id }) => id).join();
    equal(ids(["disconnected", "never_connected"]), "name,status,offline,reason,ip");
    deepEqual([ids([]), ids(["active", "disconnected"])], Array(2).fill("name,status,ip,node,seen"));
    equal(columnsFor(columnsOf(["reason", "os"]), ["disconnected"]).pop()?.id, "os");
});

test("client.keys is read as a manager reads it", () => {
    const text = "\ufeff001 web any k1\r\n# comment\n 002 indented any k\n\n007 !gone any k\n3 #old\n003 db 10.0.0.0/8 k3 \n";
    const agents = [{ id: "001", name: "web", address: "any", key: "k1" }, { id: "003", name: "db", address: "10.0.0.0/8", key: "k3" }];
    deepEqual(parseClientKeys(text), { through: "007", agents, removed: ["007"] });
    throws(() => parseClientKeys("001 web any k\n002 db secret\n"), /: Line 2: expected id, name, address and key, separated by spaces.$/);
    throws(() => parseClientKeys("# nothing\n"), /no agents/);
    throws(() => parseClientKeys("1 a any k\n".repeat(4_001)), /at most 4,000/);
});
