/** Parts that the pages of users, roles, policies and role mappings share. */

import { h } from "preact";
import { can } from "../../api/permissions";
import { isBuiltIn, readSecurity, type Security } from "../../api/security";
import { ask } from "../kit/confirmation";
import { Live } from "../live";
import { notify } from "../notices";
import { Badge } from "../parts";

export function WithSecurity({ render }: { render: (security: Security) => JSX.Element }): JSX.Element {
    return <Live id="security" kinds={["security"]} load={readSecurity} render={render} />;
}

export function BuiltInMark({ object }: { object: { id: number } }): JSX.Element | null {
    return isBuiltIn(object) ? <Badge state="built-in" /> : null;
}

/** Returns a list with the objects of users first. Nobody can change the others. */
export function ownFirst<T extends { id: number }>(objects: T[]): T[] {
    return [...objects.filter((object) => !isBuiltIn(object)), ...objects.filter(isBuiltIn)];
}

interface Removal {
    kind: string;
    name: string;
    effect: string;
    remove: () => Promise<unknown>;
}

export function RemoveButton({ kind, name, effect, remove }: Removal): JSX.Element | null {
    if (!can("security:delete")) return null;
    const run = () => remove().then(() => notify(`Removed ${kind} ${name}.`));
    const question = { title: `Remove ${kind} ${name}?`, body: `${effect} You cannot undo this.`, action: `Remove the ${kind}`, isDangerous: true, run };
    return <button type="button" class="danger" aria-label={`Remove ${kind} ${name}`} onClick={() => ask(question)}>Remove</button>;
}
