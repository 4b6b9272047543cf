/** Statistics of Wazuh's daemons. Each version of Wazuh has other ones, so they are shown as they come. */

/** Returns each number in nested objects, with its path in words: `messages, received, event`. */
export function counters(value: unknown, path: string[] = []): [name: string, value: number][] {
    if (typeof value === "number") return [[path.join(", "), value]];
    if (typeof value !== "object" || value === null) return [];
    return Object.entries(value).flatMap(([key, inner]) => counters(inner, [...path, key.replace(/_breakdown$/, "").replace(/_/g, " ")]));
}
