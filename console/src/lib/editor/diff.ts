/** Differences between two texts, by lines. */

import { diffArrays } from "diff";

/** Replaces `removed` lines of the old text, from the index `start` on. */
interface Edit {
    start: number;
    removed: number;
    added: string[];
}

export interface DiffLine {
    kind: "same" | "added" | "removed";
    text: string;
    /** Numbers in the old and the new text, from 1. */
    before?: number;
    after?: number;
}

export interface Diff {
    /** Changed lines with the lines around them. */
    hunks: DiffLine[][];
    added: number;
    removed: number;
}

/** Unchanged lines before and after a change. */
const CONTEXT = 3;

/** Comparisons, beyond two for each line, after which the search for the shortest diff ends. Its cost is quadratic. */
const SEARCH_LIMIT = 200_000;

class TooDifferent extends Error {}

/** Returns the indexes of the lines that stay, as pairs in order. */
function unchanged(before: string[], after: string[]): [number, number][] {
    // A line that only one text has cannot stay. Without these lines, even a rewritten file needs few comparisons.
    const shared = (own: string[], other: Set<string>) => [...own.keys()].filter((index) => other.has(own[index]));
    const [left, right] = [shared(before, new Set(after)), shared(after, new Set(before))];
    let budget = SEARCH_LIMIT + 2 * (left.length + right.length);
    const comparator = (one: string, other: string) => {
        if (--budget < 0) throw new TooDifferent();
        return one === other;
    };
    const pairs: [number, number][] = [];
    let [inLeft, inRight] = [0, 0];
    try {
        for (const part of diffArrays(left.map((index) => before[index]), right.map((index) => after[index]), { comparator })) {
            if (part.added) inRight += part.value.length;
            else if (part.removed) inLeft += part.value.length;
            else for (const _ of part.value) pairs.push([left[inLeft++], right[inRight++]]);
        }
    } catch (error) {
        if (!(error instanceof TooDifferent)) throw error;
    }
    return pairs;
}

function edits(before: string[], after: string[]): Edit[] {
    const shorter = Math.min(before.length, after.length);
    let [head, tail] = [0, 0];
    while (head < shorter && before[head] === after[head]) head += 1;
    while (head + tail < shorter && before[before.length - 1 - tail] === after[after.length - 1 - tail]) tail += 1;
    const [old, next] = [before.slice(head, before.length - tail), after.slice(head, after.length - tail)];
    const found: Edit[] = [];
    let [inOld, inNext] = [0, 0];
    for (const [oldEnd, nextEnd] of [...unchanged(old, next), [old.length, next.length]]) {
        if (oldEnd > inOld || nextEnd > inNext) found.push({ start: head + inOld, removed: oldEnd - inOld, added: next.slice(inNext, nextEnd) });
        [inOld, inNext] = [oldEnd + 1, nextEnd + 1];
    }
    return found;
}

export function diff(before: string, after: string): Diff {
    const old = before.split("\n");
    const result: Diff = { hunks: [], added: 0, removed: 0 };
    let hunk: DiffLine[] = [];
    let next = 0;
    const keepUntil = (end: number) => {
        for (; next < Math.min(end, old.length); next += 1) {
            hunk.push({ kind: "same", text: old[next], before: next + 1, after: next + 1 + result.added - result.removed });
        }
    };
    for (const { start, removed, added } of edits(old, after.split("\n"))) {
        if (hunk.length === 0 || start - next > 2 * CONTEXT) {
            if (hunk.length > 0) keepUntil(next + CONTEXT);
            hunk = [];
            result.hunks.push(hunk);
            next = Math.max(0, start - CONTEXT);
        }
        keepUntil(start);
        const first = start + 1 + result.added - result.removed;
        for (; next < start + removed; next += 1) hunk.push({ kind: "removed", text: old[next], before: next + 1 });
        for (const [index, text] of added.entries()) hunk.push({ kind: "added", text, after: first + index });
        result.added += added.length;
        result.removed += removed;
    }
    if (hunk.length > 0) keepUntil(next + CONTEXT);
    return result;
}

/** Returns a text with the changes of both versions. `null` if they changed the same or adjacent lines in different ways. */
export function merge(base: string, mine: string, theirs: string): string | null {
    const old = base.split("\n");
    const all = [...edits(old, mine.split("\n")), ...edits(old, theirs.split("\n"))].sort((one, other) => one.start - other.start);
    const parts: string[][] = [];
    let next = 0;
    for (const [index, edit] of all.entries()) {
        if (index > 0 && edit.start <= next) {
            if (JSON.stringify(edit) === JSON.stringify(all[index - 1])) continue;
            return null;
        }
        parts.push(old.slice(next, edit.start), edit.added);
        next = edit.start + edit.removed;
    }
    return [...parts, old.slice(next)].flat().join("\n");
}

/** Reads the unified diff of one file, as a node writes it. */
export function parseUnified(unified: string): Diff {
    const result: Diff = { hunks: [], added: 0, removed: 0 };
    let [before, after] = [0, 0];
    for (const line of unified.split("\n")) {
        const head = /^@@ -(\d+)(?:,\d+)? \+(\d+)/.exec(line);
        const [hunk, text] = [result.hunks[result.hunks.length - 1], line.slice(1).replace(/\r$/, "")];
        if (head) {
            [before, after] = [Number(head[1]), Number(head[2])];
            result.hunks.push([]);
        } else if (hunk && line.startsWith(" ")) hunk.push({ kind: "same", text, before: before++, after: after++ });
        else if (hunk && line.startsWith("+")) {
            hunk.push({ kind: "added", text, after: after++ });
            result.added += 1;
        } else if (hunk && line.startsWith("-")) {
            hunk.push({ kind: "removed", text, before: before++ });
            result.removed += 1;
        }
    }
    return result;
}
