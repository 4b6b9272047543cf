/** Audit records as sentences, and the filter for objects. */

import type { AuditRecord } from "../api/schema";
import { count } from "./time";

/** Returns what a user did, such as `create group web`. */
export function sentence(record: AuditRecord): string {
    const change = record.change === "roll_out" || record.change === "issue_command" ? "" : record.change.replace(/_/g, " ");
    // The hash of a record covers its text, so the stored number has no separators.
    const target = record.target.replace(/ and (\d+) more\b/g, (_, number: string) => ` and ${count(Number(number))} more`);
    return [change, target].filter(Boolean).join(" ");
}

/** Returns the result, such as `done`, `refused: unknown group` or `done, 12 times`. */
export function outcome(record: AuditRecord): string {
    const result = record.result ?? (record.refused ? "refused" : "done");
    const words = { done: "done", partial: "done in part", refused: `refused: ${record.refused}`, unchanged: "nothing changed", unknown: "result unknown" };
    return (record.count ?? 1) > 1 ? `${words[result]}, ${record.count} times` : words[result];
}

/** Returns the names of the agents and nodes of a record. Its sentence has only their ids. */
export function names(record: AuditRecord): string {
    const named = (record.objects ?? []).filter(({ kind, name }) => (kind === "agent" || kind === "node") && name && name !== record.target);
    const shown = named.slice(0, SHOWN_NAMES).map(({ name, skipped }) => (skipped ? `${name} (skipped)` : name));
    return shown.join(", ") + (named.length > SHOWN_NAMES ? ", …" : "");
}

const SHOWN_NAMES = 8;

/** A kind of objects in front of an id or a name, such as `group web`. */
const OBJECT = /^(agent|group|node|user|command|role|policy|rule|file|token) (\S+)$/i;

/** Whether a record names this object, such as `agent 001`. Any other text may be a part of the sentence, a name or the address. */
export function concerns(record: AuditRecord, text: string): boolean {
    const [, kind = "", name = ""] = OBJECT.exec(text) ?? [];
    if (name && record.objects) return hasObject(record, kind.toLowerCase(), name);
    if (name && record.target.split(/[\s/:]+/).includes(name)) return true;
    const words = [sentence(record), record.change, record.action, record.address, ...(record.objects ?? []).map((object) => object.name)];
    return words.filter(Boolean).join(" ").toLowerCase().includes(text.toLowerCase());
}

function hasObject(record: AuditRecord, kind: string, name: string): boolean {
    const number = /^\d+$/.test(name) ? Number(name) : NaN;
    const isInRange = (range: string) => {
        const ends = range.split("-").map(Number);
        return Math.min(...ends) <= number && number <= Math.max(...ends);
    };
    if (kind === "agent" && record.more_agents?.some(isInRange)) return true;
    return (record.objects ?? []).some((object) => object.kind === kind && (object.name === name || object.id === name || Number(object.id ?? NaN) === number));
}
