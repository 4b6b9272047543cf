/** What the palette offers. */

import repeat from "bootstrap-icons/arrow-repeat.svg";
import book from "bootstrap-icons/book.svg";
import bookmark from "bootstrap-icons/bookmark.svg";
import exit from "bootstrap-icons/box-arrow-right.svg";
import boxes from "bootstrap-icons/collection.svg";
import network from "bootstrap-icons/hdd-network.svg";
import display from "bootstrap-icons/pc-display.svg";
import { page, type Target } from "../../api/agents";
import { logOut } from "../../api/client";
import { readList } from "../../api/lists";
import { health } from "../../api/nodes";
import { can } from "../../api/permissions";
import { BUILT_IN_VIEWS, savedViews } from "../../lib/agents/views";
import { memberName } from "../../lib/members";
import { equals } from "../../lib/query";
import { link } from "../../lib/route";
import { plural } from "../../lib/time";
import { isAllowed, PAGES } from "../../pages/table";
import { drainAction, start } from "../cluster/member_actions";
import { OPERATIONS } from "../cluster/operations";

export interface Entry {
    kind: "Page" | "View" | "Action" | "Agent" | "Group";
    title: string;
    icon: string;
    detail?: string;
    /** An address to open, a function to call, or agents to restart after a dry run. */
    effect: string | (() => void) | Target;
}

/** Agents, and groups, in the list. */
const SHOWN = 5;

/** Returns the pages, views and actions that the user may use. */
export function fixedEntries(): Entry[] {
    const pages = PAGES.filter((page) => isAllowed(page) && !page.path.includes("*"));
    // A page may also have a former address.
    const distinct = pages.filter((page) => page.section || !pages.some((other) => other.section && other.title === page.title));
    const views = can("agent:read") ? [...BUILT_IN_VIEWS, ...savedViews()] : [];
    return [
        ...distinct.map(({ title, icon, path, section }): Entry => ({ kind: "Page", title, icon, detail: section === "settings" ? "Settings" : "", effect: `#/${path}` })),
        ...views.map(({ name, query }): Entry => ({ kind: "View", title: name, icon: bookmark, detail: "Agents", effect: link(["agents"], query) })),
        ...OPERATIONS.filter(({ permission }) => can(permission)).map(({ title, icon, start: effect }): Entry => ({ kind: "Action", title, icon, effect })),
        ...drainEntries(),
        { kind: "Page", title: "API reference", icon: book, detail: "/docs", effect: () => void window.open("/docs", "_blank", "noopener") },
        { kind: "Action", title: "Log out", icon: exit, effect: logOut },
    ];
}

function drainEntries(): Entry[] {
    const members = can("cluster:update_config") ? health.value.members.filter(({ witness }) => !witness) : [];
    return members.map((member): Entry => {
        const action = drainAction(member);
        return { kind: "Action", title: `${action[0]} ${memberName(member)}`, icon: network, detail: "Host maintenance", effect: () => start(...action) };
    });
}

/** Finds agents and groups. After the word `restart`, it offers their restart. */
export async function findEntries(text: string, signal: AbortSignal): Promise<Entry[]> {
    const toRestart = can("agent:restart") ? /^restart\s+(.+)/i.exec(text)?.[1] : undefined;
    const contains = toRestart ?? text;
    const [agents, groups] = await Promise.all([
        can("agent:read") ? page({ q: "", search: { contains, contains_in: "name,id,ip" } }, { offset: 0, limit: SHOWN, select: "id,name,status", stale: true, signal }) : null,
        can("group:read") ? readList("GET /groups", { query: { contains, limit: SHOWN }, stale: true, signal }) : null,
    ]);
    const entry = (kind: "Agent" | "Group", name: string, detail: string, address: string, target: Omit<Target, "search">): Entry =>
        toRestart
            ? { kind: "Action", title: `Restart ${target.label}`, icon: repeat, detail, effect: { ...target, search: null } }
            : { kind, title: name, icon: kind === "Agent" ? display : boxes, detail, effect: address };
    const entries = [
        ...(groups?.items ?? []).map(({ name, count }) =>
            entry("Group", name, plural(count, "agent"), link(["groups", name]), { ids: null, q: equals("group", name), group: name, label: `group ${name}` })),
        ...(agents?.items ?? []).map(({ id, name, status }) =>
            entry("Agent", name, `${id}, ${status.replace("_", " ")}`, link(["agents", id]), { ids: [id], q: "", label: `agent ${name}` })),
    ];
    if (agents && agents.total > SHOWN) {
        entries.push({ kind: "Page", title: `All ${plural(agents.total, "matching agent")}`, icon: display, effect: link(["agents"], { search: contains }) });
    }
    return entries;
}
