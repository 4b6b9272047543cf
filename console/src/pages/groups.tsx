/** All groups, with the actions that concern a whole group. */

import collection from "bootstrap-icons/collection.svg";
import { Component, h } from "preact";
import type { Target } from "../api/agents";
import { change, get } from "../api/client";
import { AGENT_CONF, groupFile } from "../api/group_files";
import { type Group, type Page, readList } from "../api/lists";
import { can } from "../api/permissions";
import type { GroupStagingSummary, GroupWindows } from "../api/schema";
import { equals } from "../lib/query";
import { link } from "../lib/route";
import { ago, plural } from "../lib/time";
import { Actions } from "../ui/actions";
import { DraftMark } from "../ui/editor/drafts";
import { EmptyState } from "../ui/kit/empty_state";
import { PageHeader } from "../ui/kit/page_header";
import { Live } from "../ui/live";
import { Badge, Table, value } from "../ui/parts";
import { FormButton } from "../ui/settings/form";

/** Groups on the page. A search finds the others. */
const SHOWN = 500;

/** Windows open and close without an event. */
const REFRESH = 30_000;

interface Row extends Group {
    rule?: string;
    windows?: GroupWindows;
}

async function load(contains: string, signal: AbortSignal): Promise<Page<Row>> {
    const [{ items, total }, rules, windows] = await Promise.all([
        readList("GET /groups", { query: { limit: SHOWN, contains }, signal }),
        get("GET /v1/group-rules", { signal }),
        get("GET /v1/maintenance-windows", { signal }),
    ]);
    const complete = (item: Group): Row => {
        const isOwn = ({ group }: { group: string }) => group === item.name;
        return { ...item, rule: rules.rules.find(isOwn)?.rule, windows: windows.groups.find(isOwn) };
    };
    return { items: items.map(complete), total };
}

export class GroupsPage extends Component<object, { search: string }> {
    state = { search: "" };

    render(): JSX.Element {
        const { search } = this.state;
        const contains = search.trim();
        const empty = contains
            ? <EmptyState icon={collection} title="No matching groups" text={`No group has "${contains}" in its name.`}>
                <button type="button" onClick={() => this.setState({ search: "" })}>Show all groups</button>
            </EmptyState>
            : <EmptyState icon={collection} title="No groups" text="You do not have permission to view any groups. Ask an administrator for access." />;
        return (
            <div>
                <PageHeader title="Groups" about="Agents in a group share the same configuration and files.">
                    {can("group:create") ? <NewGroup /> : null}
                </PageHeader>
                <div class="filters">
                    <input id="search" type="search" placeholder="Search groups" aria-label="Search groups" value={search} onInput={(event) => this.setState({ search: value(event) })} />
                </div>
                <Live
                    id={contains}
                    kinds={["group"]}
                    every={REFRESH}
                    load={(signal) => load(contains, signal)}
                    render={({ items, total }: Page<Row>) => (
                        <div class="groups">
                            {table(items, empty)}
                            {total > SHOWN ? <p class="quiet">{plural(total - SHOWN, "more group")} not shown. Search by name to find them.</p> : null}
                            {total === 1 && !contains && can("group:create")
                                ? <EmptyState icon={collection} title="One group so far" text="Create a group for each kind of machine that needs its own settings, such as web servers or laptops." />
                                : null}
                        </div>
                    )}
                />
            </div>
        );
    }
}

function NewGroup(): JSX.Element {
    const run = async ({ name }: { name: string }) => {
        await change("POST /groups", { json: { group_id: name.trim() } });
        location.hash = link(["groups", name.trim()]);
        return undefined;
    };
    return (
        <FormButton
            label="New group"
            class="primary"
            title="New group"
            action="Create"
            initial={{ name: "" }}
            fields={({ text }) => text("name", "Group name", "Letters, digits and . _ -", { autofocus: true, required: true })}
            run={run}
        />
    );
}

/** Commands refresh only the versions, because the lists of rules and windows scan all agents. */
function table(items: Row[], empty: JSX.Element): JSX.Element {
    const read = async (signal: AbortSignal) => (await get("GET /v1/group-staging", { signal })).groups;
    const render = (all: GroupStagingSummary[]) => {
        const rows = items.map((item) => row(item, all.find(({ group }) => group === item.name)));
        return <Table label="Groups" head={["Group", "Agents", "Rule", "Window", "Version", "Staging", ""]} empty={empty} rows={rows} />;
    };
    return <Live id="staging" kinds={["group", "command"]} load={read} render={render} />;
}

function schedule({ group, windows, time_zone: zone, open, opens_at: opens }: GroupWindows): JSX.Element {
    return (
        <div>
            <a href={link(["groups", group, "rollouts"])} title={windows.join("\n")}>{windows[0]}{windows.length > 1 ? ` and ${windows.length - 1} more` : ""}</a>
            <div class="quiet">{zone}, {open ? "open now" : opens ? `opens ${ago(opens)}` : "closed"}</div>
        </div>
    );
}

function version({ group, current_version: current, staged_version: staged, command }: GroupStagingSummary): JSX.Element {
    return (
        <div>
            <a href={link(["groups", group, "history"])} aria-label={`Version ${current} of ${group}`}>{current}</a>
            {command ? <div><a href={link(["commands", String(command)])}><Badge state={`rolling out ${staged}`} tone="busy" /></a></div> : null}
        </div>
    );
}

function row({ rule, windows, ...group }: Row, staging: GroupStagingSummary | undefined): JSX.Element {
    return (
        <tr key={group.name}>
            <td class="wrap"><a href={link(["groups", group.name])}>{group.name}</a> <DraftMark name={groupFile(group.name, AGENT_CONF).name} /></td>
            <td>{group.count > 0 ? <a href={link(["agents"], { group: group.name })}>{plural(group.count, "agent")}</a> : <span class="quiet">none</span>}</td>
            <td class="wrap">{rule ? <a href={link(["groups", group.name, "rule"])}><code>{rule}</code></a> : "–"}</td>
            <td class="wrap">{windows ? schedule(windows) : "–"}</td>
            <td>{staging ? version(staging) : "–"}</td>
            <td>{staging ? <Badge state={staging.required ? "required" : "optional"} /> : "–"}</td>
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
