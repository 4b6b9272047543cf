import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";
import { base64, decode, EDITOR_LIMIT, encode, isSame } from "../src/lib/editor/content";
import { diff, merge } from "../src/lib/editor/diff";
import { Drafts, laterDraft, remainingDraft } from "../src/lib/editor/drafts";
import { highlight, lineStarts } from "../src/lib/editor/highlight";
import { changedFiles, undoOfMemberships } from "../src/lib/undo";

const numbered = (count: number) => Array.from({ length: count }, (_, index) => `line ${index + 1}`);

/** Returns the text that results from the hunks of a diff. */
function patched(before: string, after: string): string {
    const result: (string | null)[] = before.split("\n");
    const lines = diff(before, after).hunks.flat();
    for (const line of lines) if (line.kind === "removed") result[Number(line.before) - 1] = null;
    const kept = result.filter((line) => line !== null);
    for (const line of lines) if (line.kind === "added") kept.splice(Number(line.after) - 1, 0, line.text);
    for (const line of lines) if (line.kind === "same") equal(kept[Number(line.after) - 1], line.text);
    return kept.join("\n");
}

test("a diff has three lines around each change", () => {
    const after = numbered(30).map((line) => (line === "line 5" ? "five" : line)).filter((line) => line !== "line 20");
    const { hunks, added, removed } = diff(numbered(30).join("\n"), after.join("\n"));
    deepEqual([added, removed], [1, 2]);
    deepEqual(hunks.map((hunk) => hunk.map((line) => line.before ?? line.text)), [[2, 3, 4, 5, "five", 6, 7, 8], [17, 18, 19, 20, 21, 22, 23]]);
    deepEqual(diff("same", "same").hunks, []);
    equal(diff("", "one\ntwo\n").added, 2);
});

test("each diff leads from the old text to the new one", () => {
    const texts = ["", "\n", "a", "a\n", "a\nb\nc", "c\nb\na", "a\na\nb\na", "b\nx\ny\nb\nc\n", numbered(12).join("\n"), ["a", ...numbered(11), "b"].join("\n")];
    for (const before of texts) for (const after of texts) equal(patched(before, after), after);
});

test("large files get a diff, however much they differ", () => {
    const lines = numbered(50_000);
    const count = (after: string[]) => diff(lines.join("\n"), after.join("\n")).added;
    equal(count(lines.map((line, index) => (index % 10 === 0 ? `${line}!` : line))), 5_000);
    // The shortest diff would keep one line, and its search would take hours.
    equal(count([...lines].reverse()), 50_000);
});

test("a merge has the changes of both, or fails", () => {
    const base = "a\nb\nc\nd\ne";
    equal(merge(base, "A\nb\nc\nd\ne", "a\nb\nc\ne\nf"), "A\nb\nc\ne\nf");
    equal(merge(base, "A\nb\nc\nd\nE", "A\nb\nc\nd\ne"), "A\nb\nc\nd\nE");
    equal(merge(base, "a\nB\nc\nd\ne", "a\nX\nc\nd\ne"), null);
    equal(merge("", "mine", "theirs"), null);
});

test("line ends and a byte order mark survive the editor", () => {
    for (const raw of ["a\nb\n", "a\r\nb\r\n", "\ufeffä\r\n", ""]) {
        const bytes = new TextEncoder().encode(raw);
        const { text, lineEnd, hasMixedLineEnds } = decode(bytes);
        deepEqual([encode(String(text), lineEnd), String(text).includes("\r"), hasMixedLineEnds], [bytes, false, false]);
    }
    equal(decode(new TextEncoder().encode("a\r\nb\r\nc\n")).hasMixedLineEnds, true);
});

test("binary, Latin-1 and very large files are no text", () => {
    for (const bytes of [Uint8Array.of(97, 0), Uint8Array.of(0xe4), new Uint8Array(EDITOR_LIMIT + 1).fill(97)]) equal(decode(bytes).text, null);
});

test("an empty file differs from a missing one", () => {
    deepEqual([isSame(null, null), isSame(null, encode("")), isSame(encode("a"), encode("a")), isSame(encode("a"), encode("b"))], [true, false, true, false]);
});

test("large files are encoded as Base64", () => {
    equal(atob(base64(new Uint8Array(1_000_000).fill(0xff))), "\xff".repeat(1_000_000));
});

function store(capacity: number): ConstructorParameters<typeof Drafts>[0] {
    const items = new Map<string, string>();
    return {
        getItem: (key) => items.get(key) ?? null,
        removeItem: (key) => void items.delete(key),
        setItem: (key, value) => {
            if (value.length > capacity) throw new Error("full");
            items.set(key, value);
        },
    };
}

test("a draft survives a reload until it is removed", () => {
    const [shared, draft] = [store(100), { base: "old", text: "new" }];
    new Drafts(shared).set("file", draft);
    const reloaded = new Drafts(shared);
    deepEqual([reloaded.get("file"), reloaded.get("other"), reloaded.isAtRisk], [draft, null, false]);
    reloaded.set("file", null);
    equal(reloaded.has("file"), false);
    deepEqual([remainingDraft(draft, "new"), remainingDraft(draft, "changed")], [null, draft]);
});

test("a save keeps what the user typed meanwhile", () => {
    const sent = { base: "old", text: "new" };
    deepEqual(laterDraft({ base: "old", text: "newer" }, sent, "new"), { base: "new", text: "newer" });
    deepEqual([laterDraft(sent, sent, "new"), laterDraft(sent, sent, "uploaded"), laterDraft(null, sent, "new")], [null, null, null]);
});

test("a draft without space stays in memory, and is at risk", () => {
    const [shared, large] = [store(100), { base: "old", text: "x".repeat(200) }];
    const drafts = new Drafts(shared);
    drafts.set("file", { base: "old", text: "short" });
    drafts.set("file", large);
    deepEqual([drafts.get("file"), drafts.isAtRisk, new Drafts(shared).get("file")], [large, true, null]);
});

test("each part of a text keeps its characters and colours", () => {
    const text = '<!-- one\n<b>two\n-->\n<rule id="1"\n  level="2">a &amp; b</rule>\n';
    const kinds = (start: number, end: number) => highlight(text, start, end).flatMap((span) => [...span.text].map((character) => character + span.kind));
    const [whole, starts] = [kinds(0, text.length), lineStarts(text)];
    deepEqual([whole[10], whole[21], whole[26]], ["bcomment", "rtag", "iattr-name"]);
    for (const start of starts) for (const end of starts.filter((one) => one >= start)) deepEqual(kinds(start, end), whole.slice(start, end));
});

test("a very long line is not parsed", () => {
    const text = "<a>".repeat(100_000);
    deepEqual(highlight(text, 0, text.length), [{ text, kind: "" }]);
});

test("an undo names its files, or where the agents go", () => {
    const change = { index: 1, at: "", undoable: true, files: ["web/sca/a.yml"], agents: 60, joined: ["web"], left: ["db"] };
    deepEqual(changedFiles(change), [{ group: "web", path: "sca/a.yml" }]);
    equal(undoOfMemberships(change).split(".")[0], "60 agents will leave web and return to db");
});
