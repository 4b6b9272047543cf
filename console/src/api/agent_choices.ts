/** Values by which the list of agents can be filtered. */

import type { Chip, Choice } from "../lib/agents/chips";
import type { FilterKey } from "../lib/query";
import { get } from "./client";

const STATUSES = ["active", "disconnected", "pending", "never_connected"] as const;

/** The choices that need no request. */
export const FIXED_CHOICES: Choice[] = [
    ...STATUSES.map((value) => ({ key: "status" as const, value })),
    ...["synced", "not synced"].map((value) => ({ key: "files" as const, value })),
];

/** Labels in one response. If the fleet has more, the node searches them. */
const LABELS = 500;

/** Adds up the agents of equal values, the most frequent value first. */
export function counted(key: FilterKey, items: [string | undefined, number | undefined][]): Choice[] {
    const counts = new Map<string, number>();
    for (const [value, agents = 0] of items) if (value && value !== "N/A") counts.set(value, (counts.get(value) ?? 0) + agents);
    return [...counts].sort((a, b) => b[1] - a[1]).map(([value, agents]) => ({ key, value, agents }));
}

/** Reads all choices except the labels. */
export async function readChoices(): Promise<Choice[]> {
    const { data } = await get("GET /overview/agents");
    return [
        ...counted("status", STATUSES.map((status) => [status, data.agent_status.connection[status]])),
        ...counted("group", data.groups.map((group) => [group.name, group.count])),
        ...counted("node", data.nodes.map((node) => [node.node_name, node.count])),
        ...counted("version", data.agent_version.map((item) => [item.version, item.count])),
        ...counted("os", data.agent_os.map((item) => [item.os.platform, item.count])),
        ...FIXED_CHOICES.filter(({ key }) => key === "files"),
    ];
}

/** Returns the filter for the agents that `GET /agents/outdated` lists. */
export async function readOutdated(): Promise<Chip> {
    return { key: "q", value: `version<${(await get("GET /")).data.api_version}` };
}

/** Reads the most frequent labels that contain a text, as `key=value`, and their keys. */
export async function readLabels(contains = ""): Promise<{ choices: Choice[]; isComplete: boolean }> {
    const { labels, total } = await get("GET /v1/agents/labels", { query: { contains, limit: LABELS } });
    const keys = [...new Set(labels.map(({ key }) => key))].map((value) => ({ key: "label" as const, value }));
    const pairs = counted("label", labels.map(({ key, value, agents }) => [`${key}=${value}`, agents]));
    return { choices: [...pairs, ...keys], isComplete: total <= LABELS };
}
