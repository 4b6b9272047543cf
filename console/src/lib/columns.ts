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
    /** Usual width in pixels. The name gets the rest. */
    width?: number;
    /** Pixels that a cell needs in addition to its text. With it, the width follows the texts: see `widthsOf`. */
    padding?: number;
    isOptional?: boolean;
}

export const COLUMNS: Column[] = [
    { id: "name", title: "Name", fields: ["name"], searched: "name", text: (agent) => agent.name },
    { id: "id", title: "Id", fields: ["id"], searched: "id", text: (agent) => agent.id, width: 68, isOptional: true },
    { id: "status", title: "Status", fields: ["status", "offlineReason"], text: (agent) => agent.status, width: 142, padding: 32 },
    { id: "offline", title: "Offline since", fields: ["offlineSince"], text: (agent) => agent.offlineSince ?? "", width: 116, isOptional: true },
    { id: "reason", title: "Offline because", fields: ["offlineReason"], text: (agent) => agent.offlineReason ?? "", width: 200, padding: 28, isOptional: true },
    { id: "ip", title: "Address", fields: ["ip"], searched: "ip", text: (agent) => agent.ip ?? "", width: 140, padding: 24, isOptional: true },
    {
        id: "group",
        title: "Groups",
        fields: ["group"],
        searched: "group",
        text: (agent) => (agent.group ?? []).join(" "),
        width: 96,
        padding: 20,
        isOptional: true,
    },
    { id: "labels", title: "Labels", fields: ["labels"], searched: "labels", text: (agent) => labelsOf(agent).join(", "), width: 112, padding: 48, isOptional: true },
    {
        id: "node",
        title: "Node",
        fields: ["node_name", "version"],
        searched: "node_name",
        text: (agent) => (isServedByAnyNode(agent) ? "any" : agent.node_name ?? ""),
        width: 92,
        isOptional: true,
    },
    {
        id: "version",
        title: "Version",
        fields: ["version"],
        searched: "version",
        text: (agent) => (agent.version ?? "").replace(/^Wazuh /, ""),
        width: 80,
        isOptional: true,
    },
    {
        id: "os",
        title: "System",
        fields: ["os.name", "os.version"],
        searched: "os",
        text: (agent) => [agent.os?.name, agent.os?.version].filter(Boolean).join(" "),
        width: 112,
        padding: 12,
        isOptional: true,
    },
    {
        id: "seen",
        title: "Last seen",
        fields: ["lastKeepAlive"],
        text: (agent) => agent.lastKeepAlive ?? "",
        width: 100,
        isOptional: true,
    },
    { id: "event", title: "Last event", fields: ["lastEvent"], text: (agent) => agent.lastEvent ?? "", width: 100, isOptional: true },
    {
        id: "files",
        title: "Group files",
        fields: ["group_config_status"],
        text: (agent) => agent.group_config_status ?? "",
        width: 112,
        isOptional: true,
    },
    { id: "added", title: "Registered", fields: ["dateAdd"], text: (agent) => agent.dateAdd ?? "", width: 104, isOptional: true },
];

const DEFAULT = ["name", "id", "status", "ip", "group", "node", "version", "os", "seen"];
const KEY = "muster-columns";

/** Width of a window, in pixels, below which the labels take the place of the node. */
const WIDE = 1_440;

/** Whether this tab has seen labels. Then the next list has their column at once. */
let hasLabels = false;

/** Returns the labels of an agent as `key=value`. */
export function labelsOf(agent: Agent): string[] {
    return Object.entries(agent.labels ?? {}).map(([key, value]) => `${key}=${value}`);
}

export function columnsOf(ids: string[]): Column[] {
    return COLUMNS.filter((column) => !column.isOptional || ids.includes(column.id));
}

/** Columns that make room for the time and the cause in a list of offline agents. */
const DISPLACED = ["node", "seen", "labels", "os"];

/** Returns the columns of a list with a filter for these states. A user who has chosen the cause keeps all chosen columns. */
export function columnsFor(chosen: Column[], states: string[]): Column[] {
    if (states.length === 0 || states.includes("active") || chosen.some(({ id }) => id === "reason")) return chosen;
    return columnsOf([...chosen.map(({ id }) => id).filter((id) => !DISPLACED.includes(id)), "offline", "reason"]);
}

/** Smallest width for names, and the average width of a character, in pixels. */
const NAME_WIDTH = 140;
const CHARACTER = 8;

/** Columns that can have texts of any length. They share the width that the others leave. */
const OPEN_ENDED = ["name", "reason", "group", "labels", "os"];

/** Returns the width of each column. `longest` has the length of the longest text by column, `available` the width of all. */
export function widthsOf(columns: Column[], longest: Record<string, number>, available: number): number[] {
    const usual = ({ width = NAME_WIDTH }: Column) => width;
    const needed = (column: Column) => {
        const padding = column.id === "name" ? 20 : column.padding;
        if (padding === undefined || !longest[column.id]) return usual(column);
        return Math.ceil(Math.max(longest[column.id], column.title.length + 2) * CHARACTER) + padding;
    };
    const sum = (numbers: number[]) => numbers.reduce((total, number) => total + number, 0);
    const least = columns.map((column) => Math.min(usual(column), needed(column)));
    const wishes = columns.map((column, index) => (OPEN_ENDED.includes(column.id) ? needed(column) - least[index] : 0));
    // The smallest wish comes first, and gets at most an equal share of what is left.
    const order = [...wishes.keys()].filter((index) => wishes[index] > 0).sort((a, b) => wishes[a] - wishes[b]);
    const widths = [...least];
    order.forEach((index, position) => {
        widths[index] += Math.min(wishes[index], Math.max(0, Math.floor((available - sum(widths)) / (order.length - position))));
    });
    return widths;
}

/** Returns the columns that the user chose in this browser. By default, a fleet with labels shows them. */
export function chosenColumns(seesLabels = false): string[] {
    hasLabels ||= seesLabels;
    try {
        const saved = JSON.parse(localStorage.getItem(KEY) ?? "null") as unknown;
        if (Array.isArray(saved)) return saved.filter((id) => COLUMNS.some((column) => column.id === id)) as string[];
    } catch {
        // The browser does not store anything, or something else.
    }
    return hasLabels ? [...DEFAULT.filter((id) => id !== "node" || window.innerWidth >= WIDE), "labels"] : DEFAULT;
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
    return one.id === other.id && one.name === other.name && one.offlineReason === other.offlineReason
        && columns.every((column) => column.text(one) === column.text(other));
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
