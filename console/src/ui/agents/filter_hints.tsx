/** The line under the search box: the filters that fit to the search, or else the kinds of filters. */

import { h } from "preact";
import { reason } from "../../api/problem";
import { type Chip, type Choice, isCondition, matching } from "../../lib/agents/chips";
import { type AgentFilter, FILTER_KEYS, type FilterKey, toQuery } from "../../lib/query";
import { notify, notifyFailure } from "../notices";
import { ChipText } from "./search_box";

interface Props {
    search: string;
    filter: AgentFilter;
    choices: Choice[];
    /** The filter for agents with an older version than the manager, once this version is known. */
    outdated: Chip | null;
    /** Replaces the search by a filter, and by `rest`. */
    take: (chip: Chip, rest?: string) => void;
    /** Starts a filter in the search box. */
    begin: (key: FilterKey) => void;
}

const HINTS = 4;

export function FilterHints({ search, filter, choices, outdated, take, begin }: Props): JSX.Element {
    const found = search.length > 1 ? matching(choices, search, filter).slice(0, HINTS) : [];
    const chips: Chip[] = found.length === 0 && isCondition(search) ? [{ key: "q", value: search }] : found;
    const q = toQuery(filter);
    return (
        <div class="filter-hints">
            <span class="quiet">Filter by</span>
            {chips.length > 0
                ? chips.map((chip) => <button key={`${chip.key}:${chip.value}`} type="button" onClick={() => take(chip)}><ChipText chip={chip} /></button>)
                : FILTER_KEYS.map((key) => <button key={key} type="button" onClick={() => begin(key)}>{key === "q" ? "condition" : key}</button>)}
            {outdated && chips.length === 0 ? <button type="button" title="Agents with an older version than the manager" onClick={() => take(outdated, search)}>outdated</button> : null}
            {q ? <button type="button" class="plain" title={q} onClick={() => void copy(q)}>Copy as query</button> : null}
        </div>
    );
}

async function copy(q: string): Promise<void> {
    try {
        await navigator.clipboard.writeText(q);
        notify(`Query copied. Use it as the q parameter or with muster agents list -q: ${q}`);
    } catch (error) {
        notifyFailure(`Could not copy ${q}: ${reason(error)}`);
    }
}
