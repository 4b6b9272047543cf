/** Columns of the agent list. */

import type { Agent } from "../api/lists";
import { isServedByAnyNode } from "./words";

export interface Column {
    id: string;
    title: string;
    /** Field for `select`, and for `sort` if `isSortable`. */
    fields: string[];
    /** Text in CSV files, and on the page unless the page shows it in another way. */
    text: (agent: Agent) => string;
    /** Value of the parameter `contains_in`, if the search covers the column. */
    searched?: string;
    /** Width in em. The name gets the rest. */
    width?: number;
    isOptional?: boolean;
}

export const COLUMNS: Column[] = [
    { id: "name", title: "Name", fields: ["name"], searched: "name", text: (agent) => agent.name },
    { id: "id", title: "Id", fields: ["id"], searched: "id", text: (agent) => agent.id, width: 5.5, isOptional: true },
    { id: "status", title: "Status", fields: ["status"], text: (agent) => agent.status, width: 10.5 },
    { id: "ip", title: "Address", fields: ["ip"], searched: "ip", text: (agent) => agent.ip ?? "", width: 10.5, isOptional: true },
    {
        id: "group",
        title: "Groups",
        fields: ["group"],
        searched: "group",
        text: (agent) => (agent.group ?? []).join(" "),
        width: 11,
        isOptional: true,
    },
    {
        id: "node",
        title: "Node",
        fields: ["node_name", "version"],
        searched: "node_name",
        text: (agent) => (isServedByAnyNode(agent) ? "any" : agent.node_name ?? ""),
        width: 8,
        isOptional: true,
    },
    {
        id: "version",
        title: "Version",
        fields: ["version"],
        searched: "version",
        text: (agent) => (agent.version ?? "").replace(/^Wazuh /, ""),
        width: 7,
        isOptional: true,
    },
    {
        id: "os",
        title: "System",
        fields: ["os.name", "os.version"],
        searched: "os",
        text: (agent) => [agent.os?.name, agent.os?.version].filter(Boolean).join(" "),
        width: 13,
        isOptional: true,
    },
    {
        id: "seen",
        title: "Last seen",
        fields: ["lastKeepAlive"],
        text: (agent) => agent.lastKeepAlive ?? "",
        width: 8,
        isOptional: true,
    },
    {
        id: "files",
        title: "Group files",
        fields: ["group_config_status"],
        text: (agent) => agent.group_config_status ?? "",
        width: 8,
        isOptional: true,
    },
    { id: "added", title: "Registered", fields: ["dateAdd"], text: (agent) => agent.dateAdd ?? "", width: 8, isOptional: true },
];

const DEFAULT = ["name", "id", "status", "ip", "group", "node", "version", "seen"];
const KEY = "muster-columns";

/** Returns the columns that the user chose in this browser. */
export function chosenColumns(): string[] {
    try {
        const saved = JSON.parse(localStorage.getItem(KEY) ?? "null") as unknown;
        if (Array.isArray(saved)) return saved.filter((id) => COLUMNS.some((column) => column.id === id)) as string[];
    } catch {
        // The browser does not store anything, or something else.
    }
    return DEFAULT;
}

export function keepColumns(ids: string[]): void {
    try {
        localStorage.setItem(KEY, JSON.stringify(ids));
    } catch {
        // The choice lasts until the page is closed.
    }
}

/** Returns whether the rows of two agents have the same content. */
export function isSameRow(columns: Column[], one: Agent | undefined, other: Agent | undefined): boolean {
    if (!one || !other) return one === other;
    return one.id === other.id && one.name === other.name && columns.every((column) => column.text(one) === column.text(other));
}

/** Returns the value of the parameter `select` for these columns. */
export function selectOf(columns: Column[]): string {
    return [...new Set(["id", "name", "status", ...columns.flatMap((column) => column.fields)])].join(",");
}

/** Parameters of `GET /agents` for a search. Without them, all agents match. */
export type Search = { contains: string; contains_in: string } | null;

/** Returns the parameters that find a text, as it is typed, in these columns. */
export function searchOf(text: string, columns: Column[]): Search {
    const contains = text.trim();
    return contains ? { contains, contains_in: columns.flatMap((column) => column.searched ?? []).join(",") } : null;
}
