/** Views of the agent list: filters, search, order and columns under a name. The browser stores them. */

export interface View {
    name: string;
    /** Parameters of the address of the list. */
    query: Record<string, string>;
    /** Ids of the columns. Without them, the columns stay. */
    columns?: string[];
}

export const BUILT_IN_VIEWS: View[] = [
    { name: "Disconnected, longest first", query: { status: "disconnected", sort: "offlineSince" } },
    { name: "Never connected", query: { status: "never_connected" } },
    { name: "Group files out of sync", query: { status: "active", files: "not synced" } },
    { name: "New in the last 24 hours", query: { q: "dateAdd<1d", sort: "-dateAdd" } },
];

const KEY = "muster-views";

/** Returns the valid views in a stored text. */
export function parseViews(stored: string | null): View[] {
    const areTexts = (values: unknown) => typeof values === "object" && values !== null && Object.values(values).every((value) => typeof value === "string");
    const isView = (view: Partial<View> | null) =>
        typeof view?.name === "string" && areTexts(view.query) && (view.columns === undefined || Array.isArray(view.columns));
    try {
        return (JSON.parse(stored ?? "[]") as View[]).filter(isView);
    } catch {
        return [];
    }
}

export function savedViews(): View[] {
    try {
        return parseViews(localStorage.getItem(KEY));
    } catch {
        return []; // The browser stores nothing.
    }
}

/** Saves a view, and replaces one with its name. Throws if the browser does not store it. */
export function saveView(view: View): void {
    const views = [...savedViews().filter(({ name }) => name !== view.name), view];
    localStorage.setItem(KEY, JSON.stringify(views.sort((a, b) => a.name.localeCompare(b.name))));
}

export function removeView(view: View): void {
    localStorage.setItem(KEY, JSON.stringify(savedViews().filter(({ name }) => name !== view.name)));
}
