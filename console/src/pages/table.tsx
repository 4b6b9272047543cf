/** All pages. The navigation, the palette and the browser test read this table. */

import boxes from "bootstrap-icons/collection.svg";
import network from "bootstrap-icons/hdd-network.svg";
import journal from "bootstrap-icons/journal-text.svg";
import display from "bootstrap-icons/pc-display.svg";
import people from "bootstrap-icons/people.svg";
import send from "bootstrap-icons/send.svg";
import speedometer from "bootstrap-icons/speedometer2.svg";
import { h } from "preact";
import { can } from "../api/permissions";
import { AgentPage } from "./agent";
import { AgentsPage } from "./agents";
import { AuditPage } from "./audit";
import { ClusterPage } from "./cluster";
import { CommandPage } from "./command";
import { CommandsPage } from "./commands";
import { GroupPage } from "./group";
import { GroupsPage } from "./groups";
import { OverviewPage } from "./overview";
import { UsersPage } from "./users";

/** A part of the navigation. The pages of `settings` are tabs under one entry. */
export type Section = "fleet" | "system" | "settings";

export interface Page {
    /** A part `*` stands for the name or id of an object. */
    path: string;
    title: string;
    icon: string;
    /** Without it, the navigation does not list the page. */
    section?: Section;
    /** Action that the roles of the user must allow. */
    permission?: string;
    /** `name` is the value of `*`. `visit` counts the addresses that the user opened. */
    render: (address: { name: string; query: Record<string, string>; visit: number }) => JSX.Element;
}

export const PAGES: Page[] = [
    { path: "", title: "Overview", icon: speedometer, section: "fleet", render: () => <OverviewPage /> },
    { path: "agents", title: "Agents", icon: display, section: "fleet", permission: "agent:read", render: ({ query, visit }) => <AgentsPage query={query} visit={visit} /> },
    { path: "agents/*", title: "Agent", icon: display, render: ({ name }) => <AgentPage id={name} /> },
    { path: "groups", title: "Groups", icon: boxes, section: "fleet", permission: "group:read", render: () => <GroupsPage /> },
    { path: "groups/*", title: "Group", icon: boxes, render: ({ name }) => <GroupPage name={name} /> },
    { path: "commands", title: "Commands", icon: send, section: "fleet", render: () => <CommandsPage /> },
    { path: "commands/*", title: "Command", icon: send, render: ({ name }) => <CommandPage id={name} /> },
    { path: "cluster", title: "Cluster", icon: network, section: "system", permission: "cluster:read", render: () => <ClusterPage /> },
    { path: "audit", title: "Audit", icon: journal, section: "system", permission: "security:read_config", render: ({ query }) => <AuditPage query={query} /> },
    { path: "users", title: "Users", icon: people, section: "settings", permission: "security:read", render: () => <UsersPage /> },
];

/** Returns the first page that matches, and the value of its `*`. The settings begin with their first tab. */
export function findPage(path: string[]): { page: Page; name: string } | undefined {
    if (path.join("/") === "settings") return pagesIn("settings").map((page) => ({ page, name: "" }))[0];
    for (const page of PAGES) {
        const parts = page.path.split("/").filter(Boolean);
        const matches = parts.length === path.length && parts.every((part, index) => part === "*" || part === path[index]);
        if (matches) return { page, name: path[parts.indexOf("*")] ?? "" };
    }
    return undefined;
}

export function isAllowed(page: Page): boolean {
    return !page.permission || can(page.permission);
}

/** Returns the pages of a section that the user may open. */
export function pagesIn(section: Section): Page[] {
    return PAGES.filter((page) => page.section === section && isAllowed(page));
}
