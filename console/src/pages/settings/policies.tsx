/** Policies: each allows or denies actions on resources. */

import { h } from "preact";
import { change } from "../../api/client";
import { changed, type Policy } from "../../api/lists";
import { can } from "../../api/permissions";
import type { Actions } from "../../api/schema";
import { isBuiltIn, names, type Security } from "../../api/security";
import { typedList, unmatchedActions } from "../../lib/settings/inputs";
import { PageHeader } from "../../ui/kit/page_header";
import { Badge, Field, value } from "../../ui/parts";
import { ActionPicker, WithActions } from "../../ui/settings/action_picker";
import { FormButton, type Inputs } from "../../ui/settings/form";
import { Listing } from "../../ui/settings/listing";
import { BuiltInMark, ownFirst, RemoveButton, WithSecurity } from "../../ui/settings/security_page";

interface Values {
    name: string;
    effect: string;
    actions: string[];
    resources: string;
}

export function PoliciesPage(): JSX.Element {
    const render = (security: Security) => (
        <div>
            <PageHeader title="Policies" about="A policy allows or denies actions on resources. A policy takes effect once you add it to a role.">
                {can("security:create") ? <PolicyForm security={security} /> : null}
            </PageHeader>
            <Listing<Policy>
                label="policies"
                head={["Policy", "Statement", "Roles", ""]}
                items={ownFirst(security.policies)}
                text={({ name, policy }) => [name, policy.actions, policy.resources].join(" ")}
                row={(policy) => row(policy, security)}
                empty="You do not have permission to view any policies."
            />
        </div>
    );
    return <WithSecurity render={render} />;
}

function concerned({ roles }: Policy, security: Security): string {
    if (roles.length === 0) return "No role uses this policy.";
    return `This changes the permissions of ${names(roles, security.roles).join(", ")}. Everyone with one of these roles will be logged out.`;
}

function row(policy: Policy, security: Security): JSX.Element {
    const { actions = [], resources = [], effect = "" } = policy.policy;
    const remove = async () => changed(await change("DELETE /security/policies", { query: { policy_ids: policy.id } }));
    return (
        <tr key={String(policy.id)}>
            <td>{policy.name}<div><BuiltInMark object={policy} /></div></td>
            <td class="wrap"><Badge state={effect} tone={effect === "allow" ? "good" : "bad"} /> {actions.join(", ")}<div class="quiet">on {resources.join(", ")}</div></td>
            <td class="wrap">{names(policy.roles, security.roles).join(", ") || "none"}</td>
            <td class="right one-line">
                {isBuiltIn(policy)
                    ? null
                    : <span class="actions">
                        {can("security:update") ? <PolicyForm policy={policy} security={security} /> : null}
                        <RemoveButton kind="policy" name={policy.name} effect={concerned(policy, security)} remove={remove} />
                    </span>}
            </td>
        </tr>
    );
}

function actionsAndResources({ values, set, text }: Inputs<Values>, catalog: Actions): JSX.Element {
    const { actions } = values;
    const kinds = [...new Set(actions.flatMap((action) => catalog[action]?.resources ?? []))];
    const hint = kinds.length > 0 ? `These actions apply to ${kinds.map((kind) => `${kind}:*`).join(", ")}. Replace the last * with a name or ID to target a single object.` : "For example, agent:group:web";
    const unmatched = values.resources.trim() ? unmatchedActions(actions, typedList(values.resources), catalog) : [];
    return (
        <div>
            <ActionPicker catalog={catalog} chosen={actions} set={(chosen) => set({ actions: chosen })} />
            {text("resources", "Resources", hint, { required: true })}
            {unmatched.length > 0 ? <p class="why">None of these resources applies to {unmatched.join(", ")}, so that part of the policy has no effect.</p> : null}
        </div>
    );
}

/** Creates a policy, or changes the given one. */
function PolicyForm({ policy, security }: { policy?: Policy; security: Security }): JSX.Element {
    const { effect = "allow", actions = [], resources = [] } = policy?.policy ?? {};
    const fields = (inputs: Inputs<Values>) => (
        <div>
            {inputs.text("name", "Name", undefined, { autofocus: true, required: true, maxLength: 64 })}
            <Field label="Effect">
                <select value={inputs.values.effect} onChange={(event) => inputs.set({ effect: value(event) })}>
                    <option value="allow">allow</option>
                    <option value="deny">deny</option>
                </select>
            </Field>
            <WithActions render={(catalog) => actionsAndResources(inputs, catalog)} />
            {policy ? <p class="why">{concerned(policy, security)}</p> : null}
        </div>
    );
    const run = async (values: Values) => {
        const json = { name: values.name.trim(), policy: { actions: values.actions, resources: typedList(values.resources), effect: values.effect } };
        changed(await (policy ? change("PUT /security/policies/{policy_id}", { path: { policy_id: policy.id }, json }) : change("POST /security/policies", { json })));
        return policy ? `Policy ${json.name} saved.` : `Policy ${json.name} created. Add it to a role.`;
    };
    return (
        <FormButton<Values>
            label={policy ? "Edit" : "New policy"}
            class={policy ? "" : "primary"}
            title={policy ? `Edit policy ${policy.name}` : "New policy"}
            action={policy ? "Save the policy" : "Create the policy"}
            initial={{ name: policy?.name ?? "", effect: effect === "allow" ? effect : "deny", actions, resources: resources.join(", ") }}
            fields={fields}
            isReady={(values) => values.actions.length > 0}
            run={run}
        />
    );
}
