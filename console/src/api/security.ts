/** Users, roles, policies and role mappings. The API calls a role mapping a rule. */

import { abilities, abilitiesInWords } from "../lib/settings/abilities";
import { type LinkStep, linkSteps } from "../lib/settings/links";
import { change } from "./client";
import { changed, type Mapping, type Policy, type Role, readList, type User } from "./lists";
import { permissions } from "./permissions";
import { Problem } from "./problem";
import type { PolicyText } from "./schema";
import { session } from "./session";

/** All objects that the user may read. */
export interface Security {
    users: User[];
    roles: Role[];
    policies: Policy[];
    mappings: Mapping[];
}

/** The cluster stores at most this many objects of each kind. */
const LIMIT = 10_000;

export async function readSecurity(signal: AbortSignal): Promise<Security> {
    const options = { query: { limit: LIMIT }, signal };
    const [users, roles, policies, mappings] = await Promise.all([
        readList("GET /security/users", options),
        readList("GET /security/roles", options),
        readList("GET /security/policies", options),
        readList("GET /security/rules", options),
    ]);
    return { users: users.items, roles: roles.items, policies: policies.items, mappings: mappings.items };
}

/** Returns whether every cluster has this object. Nobody can change or remove it. */
export function isBuiltIn(object: { id: number }): boolean {
    return object.id < 100;
}

export function isMe(user: User): boolean {
    return user.username === session.value?.user;
}

/** Returns the names of linked objects. Those that the user may not read are numbers. */
export function names(ids: number[], objects: { id: number; name: string }[]): string[] {
    return ids.map((id) => objects.find((object) => object.id === id)?.name ?? `#${id}`);
}

export function policiesInWords(policies: PolicyText[]): string {
    return abilitiesInWords(abilities(policies, permissions.value?.isBlack ?? false)).join(" ");
}

/** Returns what these policies allow together. */
export function describePolicies(ids: number[], { policies }: Security): string {
    const texts = ids.flatMap((id) => policies.find((policy) => policy.id === id)?.policy ?? []);
    return texts.length < ids.length ? "You do not have permission to view these policies." : policiesInWords(texts);
}

/** Returns what these roles allow together. */
export function describeRoles(ids: number[], security: Security): string {
    const roles = ids.flatMap((id) => security.roles.find((role) => role.id === id) ?? []);
    return roles.length < ids.length ? "You do not have permission to view these policies." : describePolicies(roles.flatMap((role) => role.policies), security);
}

/** Each change ends the logins that it concerns. If that is the user's own, a second request would fail halfway. */
export function requireOneStep(steps: number, endsOwnLogin: boolean): void {
    if (steps < 2 || !endsOwnLogin) return;
    throw new Problem("Saving these changes takes several steps, and the first step would log you out. Make one change at a time, or ask another administrator.", 400);
}

export async function setRoles(user: User, roles: number[]): Promise<void> {
    const steps = linkSteps(user.roles, roles);
    requireOneStep(steps.length, isMe(user));
    for (const { isRemoval, ids } of steps) {
        const options = { path: { user_id: user.id }, query: { role_ids: ids.join(",") } };
        changed(await change(isRemoval ? "DELETE /security/users/{user_id}/roles" : "POST /security/users/{user_id}/roles", options));
    }
}

export async function linkPolicies(role: number, steps: LinkStep[]): Promise<void> {
    for (const { isRemoval, ids } of steps) {
        const options = { path: { role_id: role }, query: { policy_ids: ids.join(",") } };
        changed(await change(isRemoval ? "DELETE /security/roles/{role_id}/policies" : "POST /security/roles/{role_id}/policies", options));
    }
}

/** Sets the roles that a mapping gives. */
export async function setMappedRoles(mapping: number, before: number[], after: number[]): Promise<void> {
    const options = (role: number) => ({ path: { role_id: role }, query: { rule_ids: mapping } });
    for (const role of after.filter((id) => !before.includes(id))) changed(await change("POST /security/roles/{role_id}/rules", options(role)));
    for (const role of before.filter((id) => !after.includes(id))) changed(await change("DELETE /security/roles/{role_id}/rules", options(role)));
}

/** Links a new object. If this fails, the error says that the object exists, so that the user does not create it again. */
export async function linkNew(what: string, link: Promise<void>): Promise<void> {
    await link.catch((error: Error) => {
        throw new Problem(`${what} was created, but could not be fully set up: ${error.message}`, 400, 0, "", "Close this form, and edit it in the list.");
    });
}

export async function setPassword(user: number, password: string): Promise<void> {
    changed(await change("PUT /security/users/{user_id}", { path: { user_id: user }, json: { password } }));
}
