/** Users of the API and of this console, with their roles. */

import { h } from "preact";
import { change } from "../../api/client";
import { changed, type User } from "../../api/lists";
import { can } from "../../api/permissions";
import { describeRoles, isBuiltIn, isMe, linkNew, names, type Security, setRoles } from "../../api/security";
import { isSsoUser } from "../../lib/sso";
import { ask } from "../../ui/kit/confirmation";
import { PageHeader } from "../../ui/kit/page_header";
import { notify } from "../../ui/notices";
import { Badge } from "../../ui/parts";
import { FormButton } from "../../ui/settings/form";
import { LinkPicker } from "../../ui/settings/link_picker";
import { Listing } from "../../ui/settings/listing";
import { isPasswordReady, NO_PASSWORD, OwnPasswordButton, PasswordButton, passwordFields } from "../../ui/settings/password";
import { BuiltInMark, RemoveButton, WithSecurity } from "../../ui/settings/security_page";

export function UsersPage(): JSX.Element {
    const render = (security: Security) => (
        <div>
            <PageHeader title="Users" about="People and programs that log in to this console and to the API.">
                {can("security:create_user") ? <NewUser security={security} /> : null}
            </PageHeader>
            <Listing<User>
                label="users"
                head={["User", "Roles", "run_as", ""]}
                items={security.users}
                text={(user) => [user.username, ...names(user.roles, security.roles)].join(" ")}
                row={(user) => row(user, security)}
                empty="You do not have permission to view any users."
            />
        </div>
    );
    return <WithSecurity render={render} />;
}

function row(user: User, security: Security): JSX.Element {
    const { id, username: name } = user;
    const isSso = isSsoUser(name);
    const isEditable = can("security:update") && !isSso;
    // Only built-in users can set the password of one.
    const setsPassword = isEditable && (!isBuiltIn(user) || security.users.some((one) => isMe(one) && isBuiltIn(one)));
    const remove = async () => changed(await change("DELETE /security/users", { query: { user_ids: id } }));
    const removal = isSso
        ? "The user will be logged out immediately, but is recreated at their next login. To block them, forbid run_as instead."
        : "The user will be logged out immediately, and their API keys and enrollment tokens revoked.";
    const runAs = user.allow_run_as ? "allowed" : "forbidden";
    return (
        <tr key={String(id)}>
            <td class="wrap">{name} {isMe(user) ? <Badge state="you" tone="busy" /> : null} <BuiltInMark object={user} /></td>
            <td class="wrap">{isSso ? "from role mappings" : names(user.roles, security.roles).join(", ") || "none"}</td>
            <td>{can("security:edit_run_as") ? <button type="button" class="plain" aria-label={`run_as of ${name}: ${runAs}`} onClick={() => switchRunAs(user)}>{runAs}</button> : runAs}</td>
            <td class="right">
                <span class="actions">
                    {isEditable && !isBuiltIn(user) && security.roles.length > 0 ? <EditRoles user={user} security={security} /> : null}
                    {setsPassword ? (isMe(user) ? <OwnPasswordButton label="Password" /> : <PasswordButton id={id} name={name} />) : null}
                    {isBuiltIn(user) || isMe(user) ? null : <RemoveButton kind="user" name={name} effect={removal} remove={remove} />}
                </span>
            </td>
        </tr>
    );
}

function rolePicker(security: Security, chosen: number[], set: (roles: number[]) => void): JSX.Element[] {
    return [
        <LinkPicker label="Roles" add="Add a role" choices={security.roles} chosen={chosen} isOrdered set={set} />,
        <p class="preview" role="status">{describeRoles(chosen, security)}</p>,
    ];
}

function NewUser({ security }: { security: Security }): JSX.Element {
    const initial = { name: "", ...NO_PASSWORD, roles: security.roles.filter((role) => role.name === "readonly").map((role) => role.id) };
    const run = async ({ name, password, roles }: typeof initial) => {
        const username = name.trim();
        const [user] = changed(await change("POST /security/users", { json: { username, password } }));
        await linkNew(`User ${username}`, setRoles(user as User, roles));
        return `User ${username} added.`;
    };
    return (
        <FormButton<typeof initial>
            label="New user"
            class="primary"
            title="New user"
            action="Add the user"
            initial={initial}
            fields={(inputs) => (
                <div>
                    {inputs.text("name", "Name", "4 to 64 letters, digits and _ . % -", { autofocus: true, required: true })}
                    {passwordFields(inputs)}
                    {security.roles.length > 0
                        ? rolePicker(security, inputs.values.roles, (roles) => inputs.set({ roles }))
                        : <p class="why">You do not have permission to view any roles, so the user will have none. An administrator can assign them later.</p>}
                </div>
            )}
            isReady={isPasswordReady}
            run={run}
        />
    );
}

function endOfLogins(user: User): string {
    return isMe(user) ? "You will be logged out everywhere." : `${user.username} will be logged out.`;
}

function EditRoles({ user, security }: { user: User; security: Security }): JSX.Element {
    return (
        <FormButton<{ roles: number[] }>
            label="Roles"
            title={`Roles for ${user.username}`}
            action="Save the roles"
            initial={{ roles: user.roles }}
            fields={({ values, set }) => <div>{rolePicker(security, values.roles, (roles) => set({ roles }))}<p class="why">{endOfLogins(user)}</p></div>}
            isReady={({ roles }) => roles.join() !== user.roles.join()}
            run={({ roles }) => setRoles(user, roles).then(() => `Roles saved for ${user.username}.`)}
        />
    );
}

function switchRunAs(user: User): void {
    const allows = !user.allow_run_as;
    const ofSso = `${user.username} will ${allows ? "" : "no longer "}be able to log in with single sign-on.`;
    const effect = allows
        ? `${user.username} will be able to log in on behalf of others, and obtain any role that a role mapping grants.`
        : `${user.username} will no longer be able to log in on behalf of others. A Wazuh dashboard that uses run_as with this user will stop working.`;
    ask({
        title: `${allows ? "Allow" : "Forbid"} run_as for ${user.username}?`,
        body: `${isSsoUser(user.username) ? ofSso : effect} ${endOfLogins(user)}`,
        action: allows ? "Allow run_as" : "Forbid run_as",
        isDangerous: true,
        run: async () => {
            changed(await change("PUT /security/users/{user_id}/run_as", { path: { user_id: user.id }, query: { allow_run_as: allows } }));
            notify(`run_as is ${allows ? "allowed" : "forbidden"} for ${user.username}.`);
        },
    });
}
