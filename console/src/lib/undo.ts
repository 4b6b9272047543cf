/** Takes back changes of groups. */

import type { GroupChange } from "../api/schema";
import { plural } from "./time";

export interface GroupStep {
    ids: string[];
    group: string;
    /** Whether the group replaces all groups of the agents. */
    isOnly: boolean;
}

/**
 * Returns the assignments that restore the groups which the agents had before they left `group`.
 *
 * The last group of an agent wins, and a new group goes last. Therefore agents in which `group` was not the last one get
 * all their groups again, in order.
 */
export function undoRemoval(before: { id: string; group?: string[] }[], group: string): GroupStep[] {
    const byGroups = new Map<string, string[]>();
    for (const agent of before) {
        const groups = agent.group ?? [];
        if (!groups.includes(group)) continue;
        const isLast = groups.length > 1 && groups[groups.length - 1] === group;
        const key = isLast ? "" : groups.join(" ");
        const ids = byGroups.get(key);
        if (ids) ids.push(agent.id);
        else byGroups.set(key, [agent.id]);
    }
    return [...byGroups].flatMap(([key, ids]) => {
        if (key === "") return [{ ids, group, isOnly: false }];
        return key.split(" ").map((name, index) => ({ ids, group: name, isOnly: index === 0 }));
    });
}

/** Returns the permission that the undo of a change requires. `null` if the node cannot undo the change. */
export function permissionToUndo(change: GroupChange): string | null {
    if (!change.undoable) return null;
    return change.files.length > 0 ? "group:update_config" : "agent:modify_group";
}

/** Returns the files of a change. The API names them as `group/path`. */
export function changedFiles(change: GroupChange): { group: string; path: string }[] {
    return change.files.map((file) => ({ group: file.slice(0, file.indexOf("/")), path: file.slice(file.indexOf("/") + 1) }));
}

/** Returns what the undo of a change of memberships does, as sentences. */
export function undoOfMemberships({ agents, joined, left }: GroupChange): string {
    const moves = [joined.length > 0 ? `leave ${joined.join(", ")}` : "", left.length > 0 ? `return to ${left.join(", ")}` : ""];
    const move = moves.filter(Boolean).join(" and ") || "revert to the previous group order";
    return `${plural(agents, "agent")} will ${move}. Each receives updated files at its next keepalive and may restart to load them.`;
}
