/** Roles, each described by what its policies allow. */

import { h } from "preact";
import { change } from "../../api/client";
import { changed, type Role } from "../../api/lists";
import { can } from "../../api/permissions";
import { describePolicies, isBuiltIn, isMe, linkNew, linkPolicies, names, requireOneStep, type Security } from "../../api/security";
import { linkSteps } from "../../lib/settings/links";
import { count, plural } from "../../lib/time";
import { PageHeader } from "../../ui/kit/page_header";
import { FormButton, type Inputs } from "../../ui/settings/form";
import { LinkPicker } from "../../ui/settings/link_picker";
import { Listing } from "../../ui/settings/listing";
import { BuiltInMark, ownFirst, RemoveButton, WithSecurity } from "../../ui/settings/security_page";

interface Values {
    name: string;
    policies: number[];
}

export function RolesPage(): JSX.Element {
    const render = (security: Security) => (
        <div>
            <PageHeader title="Roles" about="A role is an ordered list of policies. Each role's permission summary is derived from its policies.">
                {can("security:create") ? <NewRole security={security} /> : null}
            </PageHeader>
            <Listing<Role>
                label="roles"
                head={["Role", "Permissions", "Users", ""]}
                items={ownFirst(security.roles)}
                text={(role) => role.name}
                row={(role) => row(role, security)}
                empty="You do not have permission to view any roles."
            />
        </div>
    );
    return <WithSecurity render={render} />;
}

function row(role: Role, security: Security): JSX.Element {
    const remove = async () => changed(await change("DELETE /security/roles", { query: { role_ids: role.id } }));
    const effect = `${plural(role.users.length, "user")} will lose this role. ${endOfLogins(role, security)} The role's policies are kept.`;
    return (
        <tr key={String(role.id)}>
            <td>{role.name} <BuiltInMark object={role} /></td>
            <td class="wrap">
                {describePolicies(role.policies, security)}
                {role.policies.length > 0 ? <details class="more"><summary>Policies ({role.policies.length})</summary>{names(role.policies, security.policies).join(", ")}</details> : null}
            </td>
            <td>{count(role.users.length)}</td>
            <td class="right one-line">
                {isBuiltIn(role)
                    ? null
                    : <span class="actions">
                        {can("security:update") ? <EditRole role={role} security={security} /> : null}
                        <RemoveButton kind="role" name={role.name} effect={effect} remove={remove} />
                    </span>}
            </td>
        </tr>
    );
}

function isMine(role: Role, { users }: Security): boolean {
    return users.some((user) => isMe(user) && user.roles.includes(role.id));
}

function endOfLogins(role: Role, security: Security): string {
    return `Everyone with this role will be logged out${isMine(role, security) ? ", including you" : ""}.`;
}

function fields({ values, set, text }: Inputs<Values>, security: Security): JSX.Element[] {
    return [
        text("name", "Name", undefined, { autofocus: true, required: true, maxLength: 64 }),
        <LinkPicker label="Policies" add="Add a policy" choices={ownFirst(security.policies)} chosen={values.policies} isOrdered set={(policies) => set({ policies })} />,
        <p class="preview" role="status">{describePolicies(values.policies, security)}</p>,
    ];
}

function NewRole({ security }: { security: Security }): JSX.Element {
    const run = async (values: Values) => {
        const name = values.name.trim();
        const [role] = changed(await change("POST /security/roles", { json: { name } }));
        await linkNew(`Role ${name}`, linkPolicies((role as Role).id, linkSteps([], values.policies)));
        return `Role ${name} created.`;
    };
    const initial = { name: "", policies: [] };
    return <FormButton<Values> label="New role" class="primary" title="New role" action="Create the role" initial={initial} fields={(inputs) => <div>{fields(inputs, security)}</div>} run={run} />;
}

function EditRole({ role, security }: { role: Role; security: Security }): JSX.Element {
    const run = async (values: Values) => {
        const [name, steps] = [values.name.trim(), linkSteps(role.policies, values.policies)];
        requireOneStep(steps.length + Number(name !== role.name), isMine(role, security));
        if (name !== role.name) changed(await change("PUT /security/roles/{role_id}", { path: { role_id: role.id }, json: { name } }));
        await linkPolicies(role.id, steps);
        return `Role ${name} saved.`;
    };
    return (
        <FormButton<Values>
            label="Edit"
            title={`Edit role ${role.name}`}
            action="Save the role"
            initial={{ name: role.name, policies: role.policies }}
            fields={(inputs) => <div>{fields(inputs, security)}<p class="why">This affects {plural(role.users.length, "user")}. {endOfLogins(role, security)}</p></div>}
            isReady={({ name, policies }) => name.trim() !== role.name || policies.join() !== role.policies.join()}
            run={run}
        />
    );
}
