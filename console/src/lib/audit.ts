/** Audit records with the sentences of the node, and the filter for objects. */

import type { Audit, AuditRecord, AuditSummary } from "../api/schema";

export type AuditRow = AuditRecord & AuditSummary;

/** Gives each record its sentence. */
export function rows({ deeds, summaries }: Audit): AuditRow[] {
    return deeds.map((record, place) => ({ ...record, ...(summaries[place] as AuditSummary) }));
}

/** A kind of objects in front of an id or a name, such as `group web`. */
const OBJECT = /^(agent|group|node|user|command|role|policy|rule|file|token) (\S+)$/i;

/** Whether a record names this object, such as `agent 001`. Any other text may be a part of the sentence, a name or the address. */
export function concerns(record: AuditRow, text: string): boolean {
    const [, kind = "", name = ""] = OBJECT.exec(text) ?? [];
    if (name && record.objects) return hasObject(record, kind.toLowerCase(), name);
    if (name && record.target.split(/[\s/:]+/).includes(name)) return true;
    const words = [record.sentence, record.outcome, record.target, record.change, record.action, record.address, ...(record.objects ?? []).map((object) => object.name)];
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
