/** Users of the API and of this console, with their roles. */

import { Component, h } from "preact";
import { change } from "../api/client";
import { can } from "../api/permissions";
import { type Role, type User, readList } from "../api/lists";
import type { Responses } from "../api/schema";
import { focusField } from "../ui/focus";
import { Live } from "../ui/live";
import { notify, notifyFailure } from "../ui/notices";
import { Field, Panel, Table, value } from "../ui/parts";

/** Response to a change of users. */
type Changed = Responses["POST /security/users"];

interface Data {
    users: User[];
    roles: Role[];
}

async function load(signal: AbortSignal): Promise<Data> {
    const [users, roles] = await Promise.all([
        readList("GET /security/users", { query: { limit: 1000 }, signal }),
        readList("GET /security/roles", { query: { limit: 1000 }, signal }),
    ]);
    return { users: users.items, roles: roles.items };
}

/** Returns the reason of a change that failed, although its status is 200. */
function check(result: Changed): Changed["data"]["affected_items"][number] {
    const failure = result.data.failed_items[0];
    const item = result.data.affected_items[0];
    if (failure || !item) throw new Error(failure?.error.message ?? result.message);
    return item;
}

export function UsersPage(): JSX.Element {
    return (
        <div>
            <header class="head"><h1>Users</h1></header>
            <Live
                id="users"
                kinds={["security"]}
                load={load}
                render={({ users, roles }: Data) => (
                    <div>
                        {can("security:create_user") ? <NewUser roles={roles} /> : null}
                        <Table label="Users" head={["User", "Roles", ""]} empty="Your roles show no users." rows={users.map((user) => row(user, roles))} />
                    </div>
                )}
            />
        </div>
    );
}

function row(user: User, roles: Role[]): JSX.Element {
    const names = user.roles.map((id) => roles.find((role) => role.id === id)?.name ?? String(id));
    return (
        <tr key={String(user.id)}>
            <td class="wrap">{user.username}</td>
            <td class="wrap">{names.join(", ") || "none"}</td>
            <td class="right">
                {user.id >= 100 && can("security:delete")
                    ? <button type="button" class="danger" onClick={() => void removeUser(user)}>Remove</button>
                    : null}
            </td>
        </tr>
    );
}

async function removeUser(user: User): Promise<void> {
    if (!window.confirm(`Remove user ${user.username}? Their tokens end at once.`)) return;
    try {
        check(await change("DELETE /security/users", { query: { user_ids: user.id } }));
        notify(`User ${user.username} removed.`);
    } catch (error) {
        notifyFailure(error);
    }
}

interface State {
    name: string;
    password: string;
    role: string;
}

class NewUser extends Component<{ roles: Role[] }, State> {
    state: State = { name: "", password: "", role: "readonly" };

    componentDidMount(): void {
        focusField();
    }

    private async send(event: Event): Promise<void> {
        event.preventDefault();
        const { name, password, role } = this.state;
        const id = this.props.roles.find((known) => known.name === role)?.id;
        try {
            const json = { username: name.trim(), password };
            const user = check(await change("POST /security/users", { json }));
            if (id) check(await change("POST /security/users/{user_id}/roles", { path: { user_id: String(user.id) }, query: { role_ids: id } }));
            this.setState({ name: "", password: "" });
            notify(`User ${name} added with the role ${role}.`);
        } catch (error) {
            notifyFailure(error);
        }
    }

    render(): JSX.Element {
        const { name, password, role } = this.state;
        return (
            <Panel title="Add a user">
                <form class="fields" onSubmit={(event) => void this.send(event)}>
                    <Field label="Name" hint="4 to 64 characters">
                        <input autofocus required minLength={4} maxLength={64} autocomplete="off" value={name} onInput={(event) => this.setState({ name: value(event) })} />
                    </Field>
                    <Field label="Password" hint="8 characters with both cases, a digit and a symbol">
                        <input type="password" required minLength={8} maxLength={64} autocomplete="new-password" value={password} onInput={(event) => this.setState({ password: value(event) })} />
                    </Field>
                    <Field label="Role" hint="readonly sees everything and changes nothing">
                        <select value={role} onChange={(event) => this.setState({ role: value(event) })}>
                            {this.props.roles.map((known) => <option key={known.name} value={known.name}>{known.name}</option>)}
                        </select>
                    </Field>
                    <button type="submit">Add</button>
                </form>
            </Panel>
        );
    }
}
