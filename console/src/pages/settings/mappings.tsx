/** Role mappings: conditions under which a run_as login or single sign-on gets roles. */

import { h } from "preact";
import { change } from "../../api/client";
import { changed, type Mapping } from "../../api/lists";
import { can } from "../../api/permissions";
import { describeRoles, isBuiltIn, linkNew, names, type Security, setMappedRoles } from "../../api/security";
import { typedObject } from "../../lib/settings/inputs";
import { PageHeader } from "../../ui/kit/page_header";
import { Field, value } from "../../ui/parts";
import { FormButton, type Inputs } from "../../ui/settings/form";
import { LinkPicker } from "../../ui/settings/link_picker";
import { Listing } from "../../ui/settings/listing";
import { BuiltInMark, ownFirst, RemoveButton, WithSecurity } from "../../ui/settings/security_page";

interface Values {
    name: string;
    condition: string;
    source: Mapping["source"];
    roles: number[];
}

const SOURCES = { sso: "Single sign-on", run_as: "run_as (Wazuh dashboard)" };

const HINT = 'For example, {"FIND": {"groups": "soc"}} for a single sign-on claim, or {"FIND": {"user_name": "alice"}} for the dashboard. MATCH looks only at the top level. AND, OR and NOT combine conditions.';

export function MappingsPage(): JSX.Element {
    const render = (security: Security) => (
        <div>
            <PageHeader title="Role mappings" about="Users who log in with single sign-on, or through the Wazuh dashboard with run_as, get the roles of every matching mapping.">
                {can("security:create") ? <MappingForm security={security} /> : null}
            </PageHeader>
            <Listing<Mapping>
                label="role mappings"
                head={["Mapping", "Source", "Condition", "Roles", ""]}
                items={ownFirst(security.mappings)}
                text={({ name, rule }) => `${name} ${JSON.stringify(rule)}`}
                row={(mapping) => row(mapping, security)}
                empty="You do not have permission to view any role mappings."
            />
        </div>
    );
    return <WithSecurity render={render} />;
}

function row(mapping: Mapping, security: Security): JSX.Element {
    const remove = async () => changed(await change("DELETE /security/rules", { query: { rule_ids: mapping.id } }));
    const roles = names(mapping.roles, security.roles).join(", ");
    const source = isBuiltIn(mapping) ? "run_as" : mapping.source;
    const effect = roles ? `This mapping will no longer grant ${roles}. Everyone with one of these roles will be logged out.` : "It grants no roles.";
    return (
        <tr key={String(mapping.id)}>
            <td class="wrap">{mapping.name} <BuiltInMark object={mapping} /></td>
            <td class="wrap">{source ? SOURCES[source] : "Both"}</td>
            <td class="wrap"><code>{JSON.stringify(mapping.rule)}</code></td>
            <td class="wrap">{roles || "none"}</td>
            <td class="right one-line">
                {isBuiltIn(mapping)
                    ? null
                    : <span class="actions">
                        {can("security:update") ? <MappingForm mapping={mapping} security={security} /> : null}
                        <RemoveButton kind="mapping" name={mapping.name} effect={effect} remove={remove} />
                    </span>}
            </td>
        </tr>
    );
}

async function save(mapping: Mapping | undefined, values: Values): Promise<string> {
    const json = { name: values.name.trim(), rule: typedObject(values.condition), source: values.source ?? undefined };
    if (!mapping) {
        const [created] = changed(await change("POST /security/rules", { json }));
        await linkNew(`Mapping ${json.name}`, setMappedRoles((created as Mapping).id, [], values.roles));
        return `Mapping ${json.name} created.`;
    }
    // In this order, the old condition never gives a new role, and the new condition never gives an old one.
    const kept = mapping.roles.filter((role) => values.roles.includes(role));
    await setMappedRoles(mapping.id, mapping.roles, kept);
    if (json.name !== mapping.name || json.source !== mapping.source || JSON.stringify(json.rule) !== JSON.stringify(mapping.rule)) {
        changed(await change("PUT /security/rules/{rule_id}", { path: { rule_id: mapping.id }, json }));
    }
    await setMappedRoles(mapping.id, kept, values.roles);
    return `Mapping ${json.name} saved.`;
}

/** Creates a mapping, or changes the given one. */
function MappingForm({ mapping, security }: { mapping?: Mapping; security: Security }): JSX.Element {
    const fields = ({ values, set, text }: Inputs<Values>) => (
        <div>
            {text("name", "Name", undefined, { autofocus: true, required: true, maxLength: 64 })}
            <Field label="Source" hint="A run_as login supplies its own claims, so it can satisfy the condition of any mapping that applies to run_as logins.">
                <select value={values.source ?? ""} onChange={(event) => set({ source: (value(event) || undefined) as Values["source"] })}>
                    {mapping?.source ? null : <option value="">Both</option>}
                    <option value="sso">{SOURCES.sso}</option>
                    <option value="run_as">{SOURCES.run_as}</option>
                </select>
            </Field>
            <Field label="Condition" hint={HINT}>
                <textarea required rows={6} value={values.condition} onInput={(event) => set({ condition: value(event) })} />
            </Field>
            <LinkPicker label="Roles" add="Add a role" choices={security.roles} chosen={values.roles} set={(roles) => set({ roles })} />
            <p class="preview" role="status">{describeRoles(values.roles, security)}</p>
            <p class="why">Changing the roles logs out all run_as and single sign-on users.{mapping ? " Changing the name, source or condition logs out everyone with one of these roles." : ""}</p>
        </div>
    );
    return (
        <FormButton<Values>
            label={mapping ? "Edit" : "New mapping"}
            class={mapping ? "" : "primary"}
            title={mapping ? `Edit mapping ${mapping.name}` : "New role mapping"}
            action={mapping ? "Save the mapping" : "Create the mapping"}
            initial={{ name: mapping?.name ?? "", source: mapping ? mapping.source : "sso", condition: mapping ? JSON.stringify(mapping.rule, null, 2) : "", roles: mapping?.roles ?? [] }}
            fields={fields}
            run={(values) => save(mapping, values)}
        />
    );
}
