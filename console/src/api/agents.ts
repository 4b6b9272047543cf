/** Lists and changes of many agents. */

import type { Search } from "../lib/columns";
import { after, withoutManager } from "../lib/query";
import { count } from "../lib/time";
import type { GroupStep } from "../lib/undo";
import { readWhole } from "../lib/whole_list";
import { change } from "./client";
import { type Agent, type Page, readList } from "./lists";
import type { Failure, Responses } from "./schema";

/** Agents that an action is for. */
export interface Target {
    /** Ids, or `null` for all agents that match `q` and `search`. */
    ids: string[] | null;
    q: string;
    search: Search;
    /** Group of which the agents are all members. `q` also matches groups whose name has another case. */
    group?: string;
    /** What they are called in a sentence, such as `group web`. */
    label: string;
}

/** Agents in one request. Their ids have to fit into the address. */
const PER_REQUEST = 5_000;

/** Agents in one page of a long list. A slow connection has to transfer it within the timeout for a response. */
const PAGE = 10_000;

/** Ids in one page. This is the largest limit of the API. */
const PAGE_OF_IDS = 100_000;

/** Returns the parameters that select the target. Without `strict`, a condition such as `name=all` would select every agent. */
function parameters({ q, search }: Pick<Target, "q" | "search">): Record<string, string> {
    return { q: withoutManager(q), ...(q ? { strict: "true" } : {}), ...search };
}

export async function page(
    target: Pick<Target, "q" | "search">,
    options: { offset: number; limit: number; select: string; sort?: string; signal?: AbortSignal; stale?: boolean },
): Promise<Page<Agent>> {
    const { signal, stale = false, ...rest } = options;
    return readList("GET /agents", { query: { ...parameters(target), ...rest }, stale, ...(signal ? { signal } : {}) });
}

/** Reads all agents of a target in the order of their ids, and reports the progress. */
export async function all(target: Target, select: string, progress?: (read: number) => void): Promise<Agent[]> {
    if (target.ids) {
        const found: Agent[] = [];
        for (const ids of parts(target.ids)) {
            const query = { agents_list: ids.join(","), select, limit: PER_REQUEST };
            found.push(...(await readList("GET /agents", { query })).items);
        }
        return found;
    }
    const read = async (id: string) => {
        const { items } = await page({ q: after(id, target.q), search: target.search }, { offset: 0, limit: PAGE, select });
        return items;
    };
    return readWhole(PAGE, read, progress);
}

/**
 * Reads the ids of the agents that match, in the order that `sort` names. If there are several pages, and an agent is removed
 * meanwhile, an id can be missing.
 */
export async function sortedIds(target: Pick<Target, "q" | "search">, sort: string): Promise<string[]> {
    let ids: string[] = [];
    for (let offset = 0; ; offset += PAGE_OF_IDS) {
        const { items } = await page(target, { offset, limit: PAGE_OF_IDS, select: "id", sort });
        ids = ids.concat(items.map((agent) => agent.id));
        if (items.length < PAGE_OF_IDS) return ids;
    }
}

/** An agent, and its index in a list. */
export interface Position {
    index: number;
    id: string;
}

/** Returns the ids from one row of a list to another. `known` has the rows on the page; if one is missing, the range is read. */
export async function idsBetween(
    target: Pick<Target, "q" | "search">,
    sort: string,
    ends: [Position, Position],
    known: (index: number) => string | undefined,
): Promise<string[]> {
    const [first, last] = [...ends].sort((a, b) => a.index - b.index);
    const limit = last.index - first.index + 1;
    if (limit > PAGE_OF_IDS) throw new Error(`A range is limited to ${count(PAGE_OF_IDS)} agents. Filter the list and select all matching agents instead.`);
    let ids = Array.from({ length: limit }, (_, offset) => known(first.index + offset) ?? "");
    if (ids.includes("")) ids = (await page(target, { offset: first.index, limit, select: "id", sort })).items.map((agent) => agent.id);
    if (ids[0] !== first.id || ids[limit - 1] !== last.id) throw new Error("The list changed between the two clicks. Select the range again.");
    return ids;
}

function parts(ids: string[]): string[][] {
    const count = Math.ceil(ids.length / PER_REQUEST);
    return Array.from({ length: count }, (_, index) => ids.slice(index * PER_REQUEST, (index + 1) * PER_REQUEST));
}

export interface Result {
    done: string[];
    failed: Failure[];
}

async function each(ids: string[], send: (list: string) => Promise<Responses["DELETE /agents"]>): Promise<Result> {
    const result: Result = { done: [], failed: [] };
    for (const part of parts(ids)) {
        const { data } = await send(part.join(","));
        result.done.push(...data.affected_items);
        result.failed.push(...data.failed_items);
    }
    return result;
}

export function assign(ids: string[], group: string, isOnly = false): Promise<Result> {
    const query = { group_id: group, force_single_group: isOnly || undefined };
    return each(ids, (list) => change("PUT /agents/group", { query: { ...query, agents_list: list } }));
}

export function unassign(ids: string[], group: string): Promise<Result> {
    return each(ids, (list) => change("DELETE /agents/group", { query: { group_id: group, agents_list: list } }));
}

export function remove(ids: string[]): Promise<Result> {
    const query = { status: "all", older_than: "0s" };
    return each(ids, (list) => change("DELETE /agents", { query: { ...query, agents_list: list } }));
}

/** Restores groups, in the order of the steps. */
export async function restore(steps: GroupStep[]): Promise<void> {
    for (const { ids, group, isOnly } of steps) await assign(ids, group, isOnly);
}

/** Returns the number of connected agents that do not have their current group files. */
export async function countWaiting(signal: AbortSignal): Promise<number> {
    return (await page({ q: "status=active;group_config_status=not synced", search: null }, { offset: 0, limit: 1, select: "id", signal })).total;
}
