/** What policies allow, in words. */

import type { PolicyText } from "../../api/schema";

/** Resources that stand for all objects of a kind. */
const NOTHING = "*:*:*";
const AGENT = "agent:id:*";
const GROUP = "group:id:*";
const NODE = "node:id:*";
const USER = "user:id:*";

/** An action, the resource that stands for all its objects, and its verb. */
type Need = [action: string, all: string, verb?: string];

interface Area {
    name: string;
    read: Need;
    changes: Need[];
}

const files = (name: string, type: string): Area => ({
    name,
    read: [`${name}:read`, `${type}:file:*`],
    changes: [[`${name}:update`, NOTHING, "add"], [`${name}:delete`, `${type}:file:*`, "remove"]],
});

const securityObjects = (name: string, all: string, create: string): Area => ({
    name,
    read: ["security:read", all],
    changes: [[create, NOTHING, "add"], ["security:update", all, "edit"], ["security:delete", all, "remove"]],
});

const AREAS: Area[] = [
    {
        name: "agents",
        read: ["agent:read", AGENT],
        changes: [
            ["agent:create", NOTHING, "add"],
            ["agent:restart", AGENT, "restart"],
            ["agent:reconnect", AGENT, "reconnect"],
            ["agent:upgrade", AGENT, "upgrade"],
            ["agent:modify_group", AGENT, "assign"],
            ["agent:delete", AGENT, "remove"],
        ],
    },
    {
        name: "groups",
        read: ["group:read", GROUP],
        changes: [["group:create", NOTHING, "add"], ["group:update_config", GROUP, "edit"], ["group:modify_assignments", GROUP, "assign"], ["group:delete", GROUP, "remove"]],
    },
    { name: "nodes", read: ["cluster:read", NODE], changes: [["cluster:update_config", NODE, "configure"], ["cluster:restart", NODE, "restart"]] },
    files("rules", "rule"),
    files("decoders", "decoder"),
    files("lists", "list"),
    securityObjects("users", USER, "security:create_user"),
    securityObjects("roles", "role:id:*", "security:create"),
    securityObjects("policies", "policy:id:*", "security:create"),
    securityObjects("role mappings", "rule:id:*", "security:create"),
    { name: "the audit log", read: ["security:read_config", NOTHING], changes: [] },
    { name: "security settings", read: ["security:read_config", NOTHING], changes: [["security:update_config", NOTHING, "edit"]] },
];

/** Abilities that belong to no area, and are named only if a role has them. */
const OTHERS: Need[] = [
    ["active-response:command", AGENT, "run active responses"],
    ["security:revoke", NOTHING, "log out all users"],
    ["security:edit_run_as", NOTHING, "allow run_as logins"],
    ["agent:export", NOTHING, "export agent keys"],
    ["agent:import", NOTHING, "import agents"],
    ["security:import", NOTHING, "import users"],
    ["cluster:snapshot", NOTHING, "save snapshots"],
    ["event:ingest", NOTHING, "send events"],
    ["syscheck:run", AGENT, "start FIM scans"],
    ["rootcheck:run", AGENT, "start rootcheck scans"],
    ["syscheck:clear", AGENT, "clear FIM results"],
    ["rootcheck:clear", AGENT, "clear rootcheck results"],
];

/** Actions that only muster has. They need a policy in black mode too. */
const OWN = ["agent:export", "agent:import", "security:import", "cluster:snapshot"];

type Reach = "all" | "some" | "none";

/** Returns on how many objects an action is allowed. The last statement about a resource counts. */
function reach(policies: PolicyText[], isBlack: boolean, [action, all]: Need): Reach {
    const type = all.slice(0, all.indexOf(":") + 1);
    let isAllowed = isBlack && !OWN.includes(action);
    const exceptions = new Set<string>();
    for (const { actions = [], resources = [], effect } of policies) {
        if (!actions.includes(action)) continue;
        for (const resource of resources.filter((one) => one.startsWith(type))) {
            if (resource === all) {
                isAllowed = effect === "allow";
                exceptions.clear();
            } else if ((effect === "allow") === isAllowed) exceptions.delete(resource);
            else exceptions.add(resource);
        }
    }
    return exceptions.size > 0 ? "some" : isAllowed ? "all" : "none";
}

export interface Abilities {
    sees: string[];
    changes: string[];
    also: string[];
    hidden: string[];
}

/** `policies` are in the order of their roles. `isBlack`: whether all is allowed that no policy denies. */
export function abilities(policies: PolicyText[], isBlack: boolean): Abilities {
    const of = (need: Need) => reach(policies, isBlack, need);
    const verb = (need: Need) => (of(need) === "none" ? [] : [`${need[2]}${of(need) === "some" ? " (some)" : ""}`]);
    const result: Abilities = { sees: [], changes: [], also: OTHERS.flatMap(verb), hidden: [] };
    for (const { name, read, changes } of AREAS) {
        const seen = of(read);
        if (seen === "none") result.hidden.push(name);
        else result.sees.push(seen === "some" ? `some ${name}` : name);
        const allowed = changes.filter((need) => of(need) !== "none");
        const verbs = allowed.map((need) => `${need[2]}${of(need) === "some" ? " some" : ""}`);
        if (allowed.length > 0) result.changes.push(changes.every((need) => of(need) === "all") ? name : `${name} (${verbs.join(", ")})`);
    }
    return result;
}

/** Returns the abilities as sentences. */
export function abilitiesInWords({ sees, changes, also, hidden }: Abilities): string[] {
    if (sees.length + changes.length + also.length === 0) return ["No permissions."];
    const changeable = AREAS.filter((area) => area.changes.length > 0);
    const changesAll = changeable.every((area) => changes.includes(area.name));
    const seesAll = AREAS.every((area) => sees.includes(area.name));
    const list = (items: string[]) => items.join(", ") || "nothing";
    const sentences = seesAll && changesAll ? ["Can view and change everything."] : [`Can view ${seesAll ? "everything" : list(sees)}.`, `Can change ${list(changes)}.`];
    if (also.length > 0) sentences.push(`Can ${list(also)}.`);
    // For a narrow role, the list of what it sees says enough.
    if (hidden.length > 0 && hidden.length <= sees.length) sentences.push(`Cannot view ${list(hidden)}.`);
    return sentences;
}
