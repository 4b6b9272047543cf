/** Permissions of API keys: from the choices of the form, and in words. */

import type { ApiKeyPermission } from "../../api/schema";
import { plural } from "../time";
import { typedList } from "./inputs";

/** `chosen`, or a pattern for actions that the node expands. */
export type Scope = "chosen" | "*:read" | "*:*";

/** Returns the permission for a new key. Only chosen actions can be limited to resources. */
export function permissionOf(scope: Scope, actions: string[], resources: string): ApiKeyPermission {
    return scope === "chosen" ? { actions, resources: typedList(resources) } : { actions: [scope], resources: [] };
}

/** Actions above which a list shows only their number. */
const FEW = 4;

/** Returns a short text for a list of actions that is too long for a row. */
export function actionsInShort(actions: string[]): string | undefined {
    if (actions.length <= FEW) return undefined;
    const onlyReads = actions.every((action) => /:(read|read_config|status)$/.test(action));
    return `${plural(actions.length, "action")}${onlyReads ? ", read only" : ""}`;
}
