/** Checks the hash chain of the audit log in the browser, as `muster audit verify` does for a cluster. */

import type { AuditChain, AuditRecord } from "../api/schema";

export interface Intact {
    records: number;
    /** Number of records that the cluster has removed. */
    removed: number;
    /** Number and hash of the newest record. */
    anchor: string;
}

/** The chain is not intact. Other errors mean that no check was possible. */
export class BrokenChain extends Error {}

/** Returns the hash of a record: SHA-256 of its JSON with sorted keys, and without the hash itself. */
export async function hashOf(record: AuditRecord): Promise<string> {
    const sorted = (_: string, value: unknown) =>
        value && typeof value === "object" && !Array.isArray(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;
    const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(JSON.stringify({ ...record, hash: undefined }, sorted)));
    return Array.from(new Uint8Array(digest), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Reads the chain page by page. `progress` gets the numbers of the checked record and of the newest one. */
export async function verify(read: (after: number) => Promise<AuditChain>, progress: (at: number, last: number) => void): Promise<Intact> {
    /** Last number of each run of removed records, by its first number. */
    const gaps = new Map<number, number>();
    let last = { sequence: 0, hash: "" };
    let records = 0;
    const requireRemoved = (until: number) => {
        let next = last.sequence + 1;
        if (next > until) return;
        for (const [from, to] of gaps) if (from <= next && next <= to) next = to + 1;
        if (next <= until) throw new BrokenChain(`Record ${next} is missing.`);
    };
    for (let after = 0; ; ) {
        const page = await read(after);
        for (const { from, to } of page.removed) gaps.set(from, Math.max(to, gaps.get(from) ?? 0));
        const hashes = await Promise.all(page.records.map(hashOf));
        page.records.forEach(({ sequence = 0, previous, hash }, index) => {
            if (sequence <= last.sequence) throw new BrokenChain(`The record after number ${last.sequence} was changed or inserted.`);
            if (hash !== hashes[index]) throw new BrokenChain(`Record ${sequence} was changed: its content does not match its hash.`);
            requireRemoved(sequence - 1);
            if (last.hash && sequence === last.sequence + 1 && previous !== last.hash) {
                throw new BrokenChain(`Record ${last.sequence} was changed: the next record links to a different hash.`);
            }
            last = { sequence, hash };
        });
        records += page.records.length;
        progress(last.sequence, page.last_sequence);
        if (page.next !== null && page.next > after) {
            after = page.next;
            continue;
        }
        requireRemoved(page.last_sequence);
        if (records === 0) throw new Error("The audit log has no hashed records yet.");
        if (last.sequence === page.last_sequence && last.hash !== page.last_hash) throw new BrokenChain(`Record ${last.sequence} was changed: the chain ends with a different hash.`);
        return { records, removed: page.last_sequence - records, anchor: `${page.last_sequence}:${page.last_hash}` };
    }
}
