/** Where the user is in the list of agents. The entry in the browser's history stores it, so Back and a reload return there. */

import { link, parseRoute } from "../route";

export interface Place {
    /** Scroll position in pixels. */
    top: number;
    selected: string[];
}

/** Largest selection that is stored. Browsers limit the size of an entry. */
const MAX_SELECTED = 10_000;

export function storedPlace(): Place {
    return (history.state as { agents?: Place } | null)?.agents ?? { top: 0, selected: [] };
}

/** Changes the address and the place of the current entry, unless the user has left the list. */
export function storePlace(query: Record<string, string>, top: number, selected: Set<string> | null): void {
    if (parseRoute(location.hash).path.join("/") !== "agents") return;
    const agents: Place = { top, selected: selected && selected.size <= MAX_SELECTED ? [...selected] : [] };
    history.replaceState({ ...history.state, agents }, "", link(["agents"], query));
}
