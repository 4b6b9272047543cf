/** The text of the search box: filters such as `status:active` become chips, and the rest is the search. */

import { type AgentFilter, type FilterKey, FILTER_KEYS, valuesOf, withValues } from "../query";

export interface Chip {
    key: FilterKey;
    value: string;
}

/** A chip that the page offers, with the number of its agents if it is known. */
export interface Choice extends Chip {
    agents?: number;
}

export interface Typed {
    /** Complete filters: a space follows them. */
    chips: Chip[];
    /** The filter at the end, which the user still types. */
    draft: Chip | null;
    search: string;
    /** The text without the complete filters. */
    rest: string;
}

/** A condition after `q:` may have spaces. Other values need quotes for them. */
const FILTER = new RegExp(`(?<before>^|\\s)(?:q:(?<condition>.*)|(?<key>${FILTER_KEYS.join("|")}): ?(?:"(?<quoted>[^"]*)"?|(?<word>\\S*)))`, "gi");

export function parseTyped(text: string): Typed {
    const chips: Chip[] = [];
    let search = "";
    let position = 0;
    for (const { 0: match, index = 0, groups = {} } of text.matchAll(FILTER)) {
        const chip = chipOf((groups.key?.toLowerCase() ?? "q") as FilterKey, groups.condition ?? groups.quoted ?? groups.word ?? "");
        search += text.slice(position, index);
        position = index + match.length;
        if (position === text.length) return { chips, draft: chip, search: search.trim(), rest: chips.length > 0 ? (search + match).trimStart() : text };
        if (chip.value) chips.push(chip);
    }
    search += text.slice(position);
    return { chips, draft: null, search: search.trim(), rest: chips.length > 0 ? search.trimStart() : text };
}

/** Accepts the usual spellings of the states. */
function chipOf(key: FilterKey, typed: string): Chip {
    const value = typed.trim();
    if (key === "status") return { key, value: value.toLowerCase().replace(/[- ]/g, "_") };
    if (key === "files") return { key, value: value.toLowerCase().replace(/[-_]/g, " ") };
    return { key, value };
}

export function chipsOf(filter: AgentFilter): Chip[] {
    return FILTER_KEYS.flatMap((key) => valuesOf(filter, key).map((value) => ({ key, value })));
}

export function withChips(filter: AgentFilter, chips: Chip[]): AgentFilter {
    return chips.reduce((next, { key, value }) => withValues(next, key, [...valuesOf(next, key), value]), filter);
}

export function withoutChip(filter: AgentFilter, { key, value }: Chip): AgentFilter {
    return withValues(filter, key, valuesOf(filter, key).filter((other) => other !== value));
}

/** Returns the value as the page shows it. */
export function shownValue({ key, value }: Chip): string {
    return key === "version" ? value.replace(/^Wazuh /, "") : value;
}

/** Returns the choices that contain a text and are not in the filter. Equal ones come first, then those that start with it. */
export function matching(choices: Choice[], text: string, filter: AgentFilter): Choice[] {
    const part = text.toLowerCase();
    const textOf = (choice: Choice) => shownValue(choice).toLowerCase();
    const rank = (choice: Choice) => (textOf(choice) === part ? 0 : textOf(choice).startsWith(part) ? 1 : 2);
    const found = choices.filter((choice) => textOf(choice).includes(part) && !valuesOf(filter, choice.key).includes(choice.value));
    return found.sort((a, b) => rank(a) - rank(b));
}

/** Returns whether a text looks like a condition of the query language, such as `lastKeepAlive>1d`. */
export function isCondition(text: string): boolean {
    return /^\(*[a-z][\w.]*(!=|[=<>~])./i.test(text);
}
