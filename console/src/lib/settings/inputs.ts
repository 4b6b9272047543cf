/** Values that users type into the forms of the settings. Each error names its cause. */

const SECONDS: Record<string, number> = { d: 86_400, h: 3_600, m: 60, s: 1 };

/** Returns the seconds of a text such as `30d`, `12 hours` or `15 min`. A number needs its unit: 30 could be days or seconds. */
export function typedSeconds(text: string): number {
    const found = /^(\d{1,9}) *(d|days?|h|hours?|m|mins?|minutes?|s|secs?|seconds?)$/.exec(text.trim().toLowerCase());
    if (!found || Number(found[1]) === 0) throw new Error(`"${text.trim()}" is not a duration with a unit, such as 30d, 12h or 15m.`);
    return Number(found[1]) * SECONDS[found[2][0]];
}

/** Returns seconds in the largest unit that loses nothing, as the API takes them. */
export function timeText(seconds: number): string {
    const [unit, size] = Object.entries(SECONDS).find(([, size]) => seconds > 0 && seconds % size === 0) ?? ["s", 1];
    return `${seconds / size}${unit}`;
}

/** Returns a time for the API. An empty text returns `undefined`. */
export function typedTime(text: string): string | undefined {
    return text.trim() ? timeText(typedSeconds(text)) : undefined;
}

/** Returns the items of a text, separated by commas or white space, without repetitions. */
export function typedList(text: string): string[] {
    return [...new Set(text.split(/[\s,]+/).filter(Boolean))];
}

export function typedObject(text: string): Record<string, unknown> {
    let parsed: unknown;
    try {
        parsed = JSON.parse(text);
    } catch (error) {
        throw new Error(`This is not valid JSON: ${(error as Error).message}`);
    }
    if (typeof parsed !== "object" || parsed === null || Array.isArray(parsed)) throw new Error("Enter a JSON object in curly braces.");
    return parsed as Record<string, unknown>;
}

const PASSWORD_NEEDS: [string, RegExp][] = [
    ["8 to 64 characters", /^.{8,64}$/u],
    ["a lower-case letter", /\p{Lowercase}/u],
    ["an upper-case letter", /\p{Uppercase}/u],
    ["a digit", /\p{N}/u],
    ["a symbol", /[^A-Za-z0-9]/],
];

/** Returns what a password lacks, by the rules of the nodes. */
export function passwordLacks(password: string): string[] {
    return PASSWORD_NEEDS.filter(([, pattern]) => !pattern.test(password)).map(([need]) => need);
}

/** Returns the actions that none of the resources fits. A policy has no effect on them. */
export function unmatchedActions(actions: string[], resources: string[], catalog: Record<string, { resources: string[] }>): string[] {
    const fits = (kind: string) => resources.some((resource) => resource.toLowerCase().startsWith(`${kind}:`));
    return actions.filter((action) => catalog[action]?.resources.some(fits) === false);
}
