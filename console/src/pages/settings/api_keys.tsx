/** API keys: tokens for scripts, with a part of the permissions of their owner. */

import key from "bootstrap-icons/key.svg";
import { h } from "preact";
import { change, get } from "../../api/client";
import { can } from "../../api/permissions";
import type { Actions, ApiKey, ApiKeyPermission } from "../../api/schema";
import { session } from "../../api/session";
import { actionsInWords, permissionOf, type Scope } from "../../lib/settings/api_keys";
import { typedList, typedTime, unmatchedActions } from "../../lib/settings/inputs";
import { isSsoUser } from "../../lib/sso";
import { ago, local } from "../../lib/time";
import { ask } from "../../ui/kit/confirmation";
import { CopyBlock } from "../../ui/kit/copy_block";
import { EmptyState } from "../../ui/kit/empty_state";
import { PageHeader } from "../../ui/kit/page_header";
import { Live, reload } from "../../ui/live";
import { notify } from "../../ui/notices";
import { Badge, Field, Time, value } from "../../ui/parts";
import { ActionPicker, WithActions } from "../../ui/settings/action_picker";
import { FormButton, type Inputs } from "../../ui/settings/form";
import { Listing } from "../../ui/settings/listing";

interface Values {
    name: string;
    lifetime: string;
    scope: Scope;
    actions: string[];
    resources: string;
}

const INITIAL: Values = { name: "", lifetime: "30d", scope: "chosen", actions: [], resources: "" };

/** Uses and expiries have no events, so the list is read again after this time. */
const REFRESH = 10_000;

export function ApiKeysPage(): JSX.Element {
    const mayCreate = !isSsoUser(session.value?.user ?? "");
    const about = mayCreate
        ? "A key lets a script use the API and the command line, with a subset of your permissions."
        : "A key lets a script use the API and the command line. Single sign-on users cannot create keys, so add a local user for the script.";
    const render = (keys: ApiKey[]) => (
        <Listing<ApiKey>
            label="keys"
            head={["Name", "Owner", "Permissions", "Expires", "Last used", ""]}
            items={keys}
            text={({ id, name, owner }) => `${id} ${name} ${owner}`}
            row={row}
            empty={<EmptyState icon={key} title="No API keys" text="Give scripts a key instead of a password. Each key can be revoked individually." />}
        />
    );
    return (
        <div>
            <PageHeader title="API keys" about={about}>
                {mayCreate
                    ? <FormButton<Values>
                        label="New key"
                        class="primary"
                        title="New API key"
                        action="Create the key"
                        initial={INITIAL}
                        fields={fields}
                        isReady={({ scope, actions }) => scope !== "chosen" || actions.length > 0}
                        run={create}
                    />
                    : null}
            </PageHeader>
            <Live id="keys" kinds={["security"]} every={REFRESH} load={async (signal) => (await get("GET /v1/api-keys", { signal })).items} render={render} />
        </div>
    );
}

function row(apiKey: ApiKey): JSX.Element {
    const { id, name, owner, permissions, expired, expires_at: end, last_used_at: lastUse } = apiKey;
    const mayRevoke = owner === session.value?.user || can("security:revoke");
    return (
        <tr key={id}>
            <td class="wrap">{name}<div class="quiet detail" title={`Created ${local(apiKey.created_at)}`}><code>{id}</code></div></td>
            <td>{owner}</td>
            <td class="wrap">{permissions.map(permission)}</td>
            <td>{expired ? <span title={local(end)}><Badge state="expired" /></span> : <Time at={end} />}</td>
            <td>{lastUse ? <Time at={lastUse} /> : <span class="quiet">never</span>}</td>
            <td class="right">{mayRevoke ? <button type="button" class="danger" aria-label={`Revoke key ${name}`} onClick={() => revoke(apiKey)}>Revoke</button> : null}</td>
        </tr>
    );
}

function permission({ actions, resources = [] }: ApiKeyPermission): JSX.Element {
    return (
        <div>
            {actionsInWords(actions)}
            {resources.length > 0 ? <span class="quiet"> on {resources.join(", ")}</span> : null}
        </div>
    );
}

function fields(inputs: Inputs<Values>): JSX.Element {
    const { values, set, text } = inputs;
    return (
        <div>
            <div class="fields">
                {text("name", "Name", "Letters, digits and _ . % -", { autofocus: true, required: true, maxLength: 64 })}
                {text("lifetime", "Valid for", "For example, 12h or 90d. At most 365d.", { required: true })}
            </div>
            <Field label="Permissions" hint="A key never allows more than your roles do.">
                <select value={values.scope} onChange={(event) => set({ scope: value(event) as Scope })}>
                    <option value="chosen">Selected actions</option>
                    <option value="*:read">Read only</option>
                    <option value="*:*">All my permissions</option>
                </select>
            </Field>
            <div>{values.scope === "chosen" ? <WithActions render={(catalog) => chosenActions(inputs, catalog)} /> : null}</div>
        </div>
    );
}

function chosenActions({ values, set, text }: Inputs<Values>, catalog: Actions): JSX.Element {
    const allowed = Object.fromEntries(Object.entries(catalog).filter(([action]) => can(action)));
    const unmatched = values.resources.trim() ? unmatchedActions(values.actions, typedList(values.resources), catalog) : [];
    return (
        <div>
            <ActionPicker catalog={allowed} chosen={values.actions} set={(actions) => set({ actions })} />
            {text("resources", "Resources", "For example, agent:group:web. Leave empty for all resources.")}
            {unmatched.length > 0 ? <p class="why">None of these resources applies to {unmatched.join(", ")}, so the key will not grant that access.</p> : null}
        </div>
    );
}

async function create({ name, lifetime, scope, actions, resources }: Values): Promise<JSX.Element> {
    const json = { name: name.trim(), lifetime: typedTime(lifetime), permissions: [permissionOf(scope, actions, resources)] };
    const created = await change("POST /v1/api-keys", { json }).finally(reload);
    return (
        <div>
            <p class="why">Copy the key now. It will not be shown again. Anyone who has the key can act as you until {local(created.key.expires_at)}.</p>
            <CopyBlock text={created.token} label="key" />
            <p>Send it as <code>Authorization: Bearer KEY</code>. The command line reads it from <code>MUSTER_TOKEN</code>.</p>
        </div>
    );
}

function revoke({ id, name, owner, last_used_at: lastUse }: ApiKey): void {
    ask({
        title: `Revoke key ${name}?`,
        body: `This key, owned by ${owner}, will stop working immediately on all nodes. ${lastUse ? `Its last recorded use was ${ago(lastUse)}.` : "It has no recorded use."} You cannot undo this.`,
        action: "Revoke the key",
        isDangerous: true,
        run: async () => {
            await change("DELETE /v1/api-keys/{key_id}", { path: { key_id: id } });
            notify(`Key ${name} revoked.`);
            reload();
        },
    });
}
