import { equal, match } from "node:assert/strict";
import { webcrypto } from "node:crypto";
import { test } from "node:test";
import type { AuditRecord, RemovedRecords } from "../src/api/schema";
import { hashOf, verify } from "../src/lib/audit_chain";

Object.defineProperty(globalThis, "crypto", { value: webcrypto });

/** Checks a chain of five records in pages of two, after `edit` has changed it. */
async function check(edit: (records: AuditRecord[]) => unknown, removed: RemovedRecords[] = []): Promise<string> {
    const records: AuditRecord[] = [];
    let previous = "";
    for (let sequence = 1; sequence <= 5; sequence += 1) {
        const record = { sequence, previous, index: sequence, at: "", user: "ops", run_as: false, change: "login", target: "", refused: null };
        previous = await hashOf(record);
        records.push({ ...record, hash: previous });
    }
    await edit(records);
    const read = async (after: number) => {
        const page = records.filter(({ index }) => index > after && index <= after + 2);
        return { records: page, removed, next: after < 4 ? after + 2 : null, index: 9, last_sequence: 5, last_hash: previous };
    };
    return verify(read, () => undefined).then((intact) => `${intact.records} intact, ${intact.removed} removed`, String);
}

test("only gaps that the cluster lists are accepted", async () => {
    equal(await check(() => undefined), "5 intact, 0 removed");
    equal(await check((records) => records.splice(1, 2), [{ from: 2, to: 3 }]), "3 intact, 2 removed");
    match(await check((records) => records.splice(1, 2), [{ from: 2, to: 2 }]), /Record 3 is missing/);
    match(await check((records) => records.pop()), /Record 5 is missing/);
});

test("a changed record is named, also with a new hash", async () => {
    match(await check((records) => Object.assign(records[1], { user: "other" })), /Record 2 was changed: its content/);
    for (const index of [1, 4]) {
        const rewrite = async (records: AuditRecord[]) => {
            records[index].user = "other";
            records[index].hash = await hashOf(records[index]);
        };
        match(await check(rewrite), new RegExp(`Record ${index + 1} was changed`));
    }
});
