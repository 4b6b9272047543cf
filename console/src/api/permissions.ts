/** What the roles of the user allow. Pages leave out actions that the node would refuse. */

import { Observable } from "../lib/emitter";
import { get } from "./client";
import type { Effects } from "./schema";
import { session } from "./session";

/** Effects on resources, by action. */
type Policies = Record<string, Effects>;

export const permissions = new Observable<{ policies: Policies; isBlack: boolean } | null>(null);

/** Reads the permissions after each login. */
export function followPermissions(): void {
    const read = async () => {
        const { data } = await get("GET /security/users/me/policies");
        const { rbac_mode: mode, ...policies } = data;
        permissions.set({ policies: policies as Policies, isBlack: mode === "black" });
    };
    let token = "";
    const check = () => {
        const next = session.value?.token ?? "";
        if (next && !token) read().catch(() => undefined);
        token = next;
    };
    session.follow(check);
    check();
}

/** Whether the user may perform an action on any object. The node decides for each object. */
export function can(action: string): boolean {
    const known = permissions.value;
    if (!known) return true;
    const effects = Object.values(known.policies[action] ?? {});
    return effects.includes("allow") || (known.isBlack && effects.length === 0);
}
