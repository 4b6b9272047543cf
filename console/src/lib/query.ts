/** Filters of the agent list, and the equivalent query in the language of the parameter `q`. */

/** Filters in the order in which conditions are written. `q` has conditions that the user wrote. */
export const FILTER_KEYS = ["status", "group", "label", "node", "version", "os", "files", "q"] as const;

export type FilterKey = typeof FILTER_KEYS[number];

/** Filters as the address has them. Each can have several values: see `valuesOf`. */
export type AgentFilter = Partial<Record<FilterKey, string>>;

/** Fields of the query language. */
const FIELDS: Record<Exclude<FilterKey, "q">, string> = {
    status: "status",
    group: "group",
    label: "labels",
    node: "node_name",
    version: "version",
    os: "os.platform",
    files: "group_config_status",
};

/** Returns what stands between the values of a filter. Texts that agents report can have commas, but no line feeds. */
function separator(key: FilterKey): string {
    return key === "status" || key === "group" || key === "node" ? "," : "\n";
}

export function valuesOf(filter: AgentFilter, key: FilterKey): string[] {
    return [...new Set((filter[key] ?? "").split(separator(key)).filter((value) => value.trim()))];
}

export function withValues(filter: AgentFilter, key: FilterKey, values: string[]): AgentFilter {
    return filterOf({ ...filter, [key]: [...new Set(values)].join(separator(key)) });
}

/** Returns the filters among the parameters of an address. */
export function filterOf(query: Record<string, string | undefined>): AgentFilter {
    return Object.fromEntries(FILTER_KEYS.filter((key) => query[key]).map((key) => [key, query[key]]));
}

/** Values that mean only themselves without backquotes: no separator, wildcard, operator or keyword. */
const PLAIN = /^(?!(all|null)$)[\p{L}\p{N} _\-.:/@+]+$/u;

/** Returns the condition that a field has exactly this value. */
export function equals(field: string, value: string): string {
    return `${field}=${PLAIN.test(value) ? value : "`" + value.replace(/`/g, "``") + "`"}`;
}

/**
 * Returns the query for a filter. An agent needs one of the values of each filter. Labels with different keys count as different
 * filters. An empty filter returns an empty query.
 */
export function toQuery(filter: AgentFilter): string {
    const alternatives = new Map<string, string[]>();
    for (const key of FILTER_KEYS) {
        for (const value of valuesOf(filter, key)) {
            const name = key === "q" ? `q ${value}` : key === "label" ? `label ${value.split("=")[0].toLowerCase()}` : key;
            alternatives.set(name, [...(alternatives.get(name) ?? []), key === "q" ? value.trim() : equals(FIELDS[key], value)]);
        }
    }
    const clauses = [...alternatives.values()].map((conditions) => conditions.join(","));
    // OR binds weaker than AND, so a clause with OR needs parentheses beside others.
    return clauses.map((clause) => (clause.includes(",") && clauses.length > 1 ? `(${clause})` : clause)).join(";");
}

/** Returns the query that also leaves out agent 000, which is the manager and not an agent. */
export function withoutManager(query: string): string {
    return both("id!=000", query);
}

/** Returns the query that also leaves out this agent, and those with lower ids. */
export function after(id: string, query: string): string {
    return both(`id>${id}`, query);
}

/** Returns the query for agents that match both. */
function both(condition: string, query: string): string {
    if (!query) return condition;
    return `${condition};${query.includes(",") ? `(${query})` : query}`;
}
