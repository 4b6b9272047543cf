/** All pages. The navigation, the palette and the browser test read this table. */

import bell from "bootstrap-icons/bell.svg";
import boxes from "bootstrap-icons/collection.svg";
import fileCode from "bootstrap-icons/file-earmark-code.svg";
import network from "bootstrap-icons/hdd-network.svg";
import hourglass from "bootstrap-icons/hourglass-split.svg";
import journal from "bootstrap-icons/journal-text.svg";
import key from "bootstrap-icons/key.svg";
import display from "bootstrap-icons/pc-display.svg";
import people from "bootstrap-icons/people.svg";
import person from "bootstrap-icons/person.svg";
import plug from "bootstrap-icons/plug.svg";
import plus from "bootstrap-icons/plus-circle.svg";
import question from "bootstrap-icons/question-circle.svg";
import send from "bootstrap-icons/send.svg";
import shield from "bootstrap-icons/shield-lock.svg";
import speedometer from "bootstrap-icons/speedometer2.svg";
import { h } from "preact";
import { can } from "../api/permissions";
import { AddAgentPage } from "./add_agent";
import { AgentPage } from "./agent";
import { AgentConfigurationPage } from "./agent_configuration";
import { AgentsPage } from "./agents";
import { AuditPage } from "./audit";
import { ClusterPage } from "./cluster";
import { CommandPage } from "./command";
import { CommandsPage } from "./commands";
import { GroupPage } from "./group";
import { HistoryPage } from "./group/history";
import { RolloutsPage } from "./group/rollouts";
import { RulePage } from "./group/rule";
import { GroupsPage } from "./groups";
import { HelpPage } from "./help";
import { ImportPage } from "./import";
import { ManagerPage } from "./managers/manager";
import { ManagersPage } from "./managers/managers";
import { RulesetPage } from "./managers/ruleset";
import { OverviewPage } from "./overview";
import { AccountPage } from "./settings/account";
import { ApiKeysPage } from "./settings/api_keys";
import { AsCodePage } from "./settings/as_code";
import { MappingsPage } from "./settings/mappings";
import { NotificationsPage } from "./settings/notifications";
import { PoliciesPage } from "./settings/policies";
import { RetentionPage } from "./settings/retention";
import { RolesPage } from "./settings/roles";
import { SecurityPage } from "./settings/security";
import { TokensPage } from "./settings/tokens";
import { UsersPage } from "./settings/users";

/** A part of the navigation. The pages of `settings` are tabs under one entry. */
export type Section = "fleet" | "system" | "settings";

export interface Page {
    /** A part `*` stands for the name or id of an object. */
    path: string;
    title: string;
    icon: string;
    /** Without it, the navigation does not list the page. */
    section?: Section;
    /** Entry of the navigation that is marked on this page. Default: the first part of the path. */
    under?: string;
    /** Action that the roles of the user must allow. Of several, one is enough. */
    permission?: string | string[];
    /** `name` is the value of `*`. `visit` counts the addresses that the user opened. */
    render: (address: { name: string; query: Record<string, string>; visit: number }) => JSX.Element;
}

export const PAGES: Page[] = [
    { path: "", title: "Overview", icon: speedometer, section: "fleet", render: ({ query }) => <OverviewPage range={query.range} /> },
    { path: "agents", title: "Agents", icon: display, section: "fleet", permission: "agent:read", render: ({ query, visit }) => <AgentsPage query={query} visit={visit} /> },
    { path: "agents/*", title: "Agent", icon: display, render: ({ name }) => <AgentPage id={name} /> },
    { path: "agents/*/configuration", title: "Merged configuration", icon: display, render: ({ name }) => <AgentConfigurationPage id={name} /> },
    { path: "add-agent", title: "Add agent", icon: plus, under: "agents", permission: "agent:create", render: () => <AddAgentPage /> },
    { path: "import", title: "Import agents", icon: plus, under: "agents", permission: "agent:import", render: () => <ImportPage /> },
    { path: "groups", title: "Groups", icon: boxes, section: "fleet", permission: "group:read", render: () => <GroupsPage /> },
    { path: "groups/*", title: "Group", icon: boxes, render: ({ name, query }) => <GroupPage name={name} path={query.file} fix={query.fix} /> },
    { path: "groups/*/history", title: "History", icon: boxes, render: ({ name }) => <HistoryPage name={name} /> },
    { path: "groups/*/rule", title: "Rule", icon: boxes, render: ({ name }) => <RulePage name={name} /> },
    { path: "groups/*/rollouts", title: "Rollouts", icon: boxes, render: ({ name }) => <RolloutsPage name={name} /> },
    { path: "commands", title: "Commands", icon: send, section: "fleet", render: () => <CommandsPage /> },
    { path: "commands/*", title: "Command", icon: send, render: ({ name }) => <CommandPage id={name} /> },
    { path: "cluster", title: "Cluster", icon: network, section: "system", permission: "cluster:read", render: () => <ClusterPage /> },
    { path: "managers", title: "Managers", icon: plug, section: "system", permission: "cluster:read", render: () => <ManagersPage /> },
    { path: "managers/*", title: "Manager", icon: plug, render: ({ name }) => <ManagerPage node={name} /> },
    { path: "ruleset", title: "Ruleset", icon: fileCode, section: "system", permission: ["rules:read", "decoders:read", "lists:read"], render: ({ query }) => <RulesetPage path={query.file} /> },
    { path: "audit", title: "Audit", icon: journal, section: "system", permission: "security:read_config", render: ({ query }) => <AuditPage query={query} /> },
    { path: "help", title: "Help", icon: question, render: () => <HelpPage /> },
    { path: "settings/users", title: "Users", icon: people, section: "settings", permission: "security:read", render: () => <UsersPage /> },
    { path: "settings/roles", title: "Roles", icon: people, section: "settings", permission: "security:read", render: () => <RolesPage /> },
    { path: "settings/policies", title: "Policies", icon: people, section: "settings", permission: "security:read", render: () => <PoliciesPage /> },
    { path: "settings/mappings", title: "Role mappings", icon: people, section: "settings", permission: "security:read", render: () => <MappingsPage /> },
    { path: "settings/security", title: "Security", icon: shield, section: "settings", permission: ["security:read_config", "security:revoke"], render: () => <SecurityPage /> },
    { path: "settings/tokens", title: "Enrollment tokens", icon: key, section: "settings", permission: "agent:create", render: () => <TokensPage /> },
    { path: "settings/retention", title: "Retention", icon: hourglass, section: "settings", permission: "agent:read", render: () => <RetentionPage /> },
    { path: "settings/notifications", title: "Notifications", icon: bell, section: "settings", permission: "cluster:read", render: () => <NotificationsPage /> },
    { path: "settings/as-code", title: "As code", icon: fileCode, section: "settings", permission: "group:read", render: () => <AsCodePage /> },
    { path: "settings/api-keys", title: "API keys", icon: key, section: "settings", render: () => <ApiKeysPage /> },
    { path: "settings/account", title: "Your account", icon: person, section: "settings", render: () => <AccountPage /> },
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
    return !page.permission || [page.permission].flat().some(can);
}

/** Returns the pages of a section that the user may open. */
export function pagesIn(section: Section): Page[] {
    return PAGES.filter((page) => page.section === section && isAllowed(page));
}
