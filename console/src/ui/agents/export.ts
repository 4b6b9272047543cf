import { all, sortedIds, type Target } from "../../api/agents";
import { type Column, selectOf } from "../../lib/columns";
import { line } from "../../lib/csv";
import { arrange } from "../../lib/whole_list";

/** Returns all agents of a list as CSV, and their number. `progress` gets the number of agents that were read. */
export async function toCsv(target: Target, columns: Column[], sort: string, progress: (read: number) => void): Promise<[Blob, number]> {
    const found = await all(target, selectOf(columns), progress);
    const agents = sort ? arrange(found, await sortedIds(target, sort)) : found;
    const lines = agents.map((agent) => line(columns.map((column) => column.text(agent))));
    const head = line(columns.map((column) => column.title));
    return [new Blob(["\uFEFF", head, ...lines], { type: "text/csv" }), agents.length];
}
