/** Lists of the Wazuh API. The parameter `select` can leave out any field, so the schema marks all of them as optional. */

import { get, type Options } from "./client";
import type { Arguments } from "./operations";
import { Problem } from "./problem";
import type { Failure, Responses } from "./schema";

/** Fields that each item of a list has, unless `select` leaves them out. */
interface PresentFields {
    "GET /agents": "id" | "name" | "status";
    "GET /groups": "name" | "count";
    "GET /groups/{group_id}/files": "filename" | "hash";
    "GET /security/policies": "id" | "name" | "policy" | "roles";
    "GET /security/roles": "id" | "name" | "policies" | "rules" | "users";
    "GET /security/rules": "id" | "name" | "rule" | "roles";
    "GET /security/users": "id" | "username" | "roles" | "allow_run_as";
}

type List = keyof PresentFields;
type Data<L extends List> = Responses[L]["data"];
type Complete<T, Field> = T & Required<Pick<T, Field & keyof T>>;
type Item<L extends List> = Complete<Data<L>["affected_items"][number], PresentFields[L]>;

export type Agent = Item<"GET /agents">;
export type Group = Item<"GET /groups">;
export type GroupFile = Item<"GET /groups/{group_id}/files">;
export type Mapping = Item<"GET /security/rules">;
export type Policy = Item<"GET /security/policies">;
export type Role = Item<"GET /security/roles">;
export type User = Item<"GET /security/users">;

/** Items of one response, and the number of all that match. */
export interface Page<T> {
    items: T[];
    total: number;
}

/** Reads one page of a list. */
export async function readList<L extends List>(operation: L, ...options: Arguments<L, Options>): Promise<Page<Item<L>>> {
    const { data } = await get(operation, ...options);
    return { items: data.affected_items as Item<L>[], total: data.total_affected_items };
}

export async function groupNames(signal?: AbortSignal): Promise<string[]> {
    return (await readList("GET /groups", { query: { select: "name", limit: 100_000 }, signal })).items.map(({ name }) => name);
}

/** Returns the items of a response. The Wazuh API reports a refusal with the status 200, so this throws its reason. */
export function changed<T>({ data }: { data: { affected_items: T[]; failed_items: Failure[] } }): T[] {
    const error = data.failed_items[0]?.error;
    if (error) throw new Problem(error.message, 400, error.code, "", error.remediation);
    return data.affected_items;
}
