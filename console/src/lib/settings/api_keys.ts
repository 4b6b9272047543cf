/** Permissions of API keys: from the choices of the form, and in words. */

import type { ApiKeyPermission } from "../../api/schema";
import { typedList } from "./inputs";

/** `chosen`, or a pattern for actions. */
export type Scope = "chosen" | "*:read" | "*:*";

/** Returns the permission for a new key. Only chosen actions can be limited to resources. */
export function permissionOf(scope: Scope, actions: string[], resources: string): ApiKeyPermission {
    return scope === "chosen" ? { actions, resources: typedList(resources) } : { actions: [scope], resources: [] };
}

const PATTERNS: Record<string, string> = { "*:read": "all read actions", "*:*": "all actions" };

export function actionsInWords(actions: string[]): string {
    return (actions.length === 1 && PATTERNS[actions[0]]) || actions.join(", ");
}
