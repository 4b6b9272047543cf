/** All groups, with the actions that concern a whole group. */

import { Component, h } from "preact";
import type { Target } from "../api/agents";
import { change } from "../api/client";
import { can } from "../api/permissions";
import { type Group, type Page, readList } from "../api/lists";
import { equals } from "../lib/query";
import { link } from "../lib/route";
import { count, plural } from "../lib/time";
import { Actions } from "../ui/actions";
import { Live } from "../ui/live";
import { notify, notifyFailure } from "../ui/notices";
import { Table, value } from "../ui/parts";

/** Groups on the page. A search finds the others. */
const SHOWN = 500;

export class GroupsPage extends Component<{}, { search: string; name: string }> {
    state = { search: "", name: "" };

    private async create(event: Event): Promise<void> {
        event.preventDefault();
        const { name } = this.state;
        try {
            await change("POST /groups", { json: { group_id: name } });
            this.setState({ name: "" });
            location.hash = link(["groups", name]);
        } catch (error) {
            notifyFailure(error);
        }
    }

    render(): JSX.Element {
        const { search, name } = this.state;
        const load = (signal: AbortSignal) => {
            const query = { limit: SHOWN, contains: search.trim() || undefined };
            return readList("GET /groups", { query, signal });
        };
        return (
            <div>
                <header class="head">
                    <h1>Groups</h1>
                    {can("group:create")
                        ? <form class="inline" onSubmit={(event) => void this.create(event)}>
                            <input aria-label="Name of the new group" placeholder="New group" value={name} onInput={(event) => this.setState({ name: value(event) })} />
                            <button type="submit" disabled={!name.trim()}>Create</button>
                        </form>
                        : null}
                </header>
                <div class="filters" role="search">
                    <input id="search" type="search" placeholder="Search groups   ( / )" aria-label="Search groups" value={search} onInput={(event) => this.setState({ search: value(event) })} />
                </div>
                <Live
                    id={search}
                    kinds={["group"]}
                    load={load}
                    render={({ items, total }: Page<Group>) => (
                        <div>
                            <Table label="Groups" head={["Group", "Agents", ""]} empty="No group matches." rows={items.map(row)} />
                            {total > SHOWN ? <p class="quiet">{plural(total - SHOWN, "more group")}: search for a name.</p> : null}
                        </div>
                    )}
                />
            </div>
        );
    }
}

function row(group: Group): JSX.Element {
    return (
        <tr key={group.name}>
            <td class="wrap"><a href={link(["groups", group.name])}>{group.name}</a></td>
            <td><a href={link(["agents"], { group: group.name })}>{count(group.count)}</a></td>
            <td class="right one-line">
                {group.count > 0 ? <Actions target={groupTarget(group.name)} only={["restart", "upgrade"]} /> : null}
            </td>
        </tr>
    );
}

/** Returns the members of a group as the target of an action. */
export function groupTarget(name: string): Target {
    return { ids: null, q: equals("group", name), search: null, group: name, label: `group ${name}` };
}

/** Removes a group after a question. */
export async function removeGroup(group: Group): Promise<void> {
    const question = `Remove group ${group.name} with its files? ${plural(group.count, "agent")} will leave it. You cannot undo this.`;
    if (!window.confirm(question)) return;
    try {
        await change("DELETE /groups", { query: { groups_list: group.name } });
        notify(`Group ${group.name} removed.`);
        location.hash = link(["groups"]);
    } catch (error) {
        notifyFailure(error);
    }
}
