/** One group: its agents, its files and the editor for `agent.conf`. */

import { h } from "preact";
import { readGroupChanges } from "../api/group_changes";
import { can } from "../api/permissions";
import { Problem } from "../api/problem";
import { type Group, type GroupFile, readList } from "../api/lists";
import type { GroupChange } from "../api/schema";
import { equals } from "../lib/query";
import { link } from "../lib/route";
import { count, plural } from "../lib/time";
import { describeGroupChange } from "../lib/words";
import { Actions } from "../ui/actions";
import { ConfigurationEditor, readConfiguration } from "../ui/configuration_editor";
import { Live } from "../ui/live";
import { Panel, Shares, Table, Time } from "../ui/parts";
import { UndoButton } from "../ui/undo_button";
import { groupTarget, removeGroup } from "./groups";

/** Latest changes on the page. The audit log has all of them. */
const CHANGES = 5;

interface Data {
    group: Group;
    files: GroupFile[];
    /** Members that do not have the current files yet, and those of them that are connected. */
    waiting: number;
    waitingActive: number;
}

async function load(name: string, signal: AbortSignal): Promise<Data> {
    const waiting = (more: string) =>
        readList("GET /agents", { query: { q: `${equals("group", name)};group_config_status=not synced${more}`, limit: 1, select: "id" }, signal })
            .then((list) => list.total);
    const [groups, files, all, active] = await Promise.all([
        readList("GET /groups", { query: { groups_list: name }, signal }),
        readList("GET /groups/{group_id}/files", { path: { group_id: name }, query: { limit: 1000 }, signal }),
        waiting(""),
        waiting(";status=active"),
    ]);
    const group = groups.items[0];
    if (!group) throw new Problem(`No group has the name ${name}, or your roles do not show it.`, 404);
    return { group, files: files.items, waiting: all, waitingActive: active };
}

export function GroupPage(props: { name: string }): JSX.Element {
    const { name } = props;
    return (
        <div>
            <Live
                id={name}
                kinds={["group", "agent"]}
                load={(signal) => load(name, signal)}
                render={(data: Data) => <Shown {...data} />}
            />
            <Panel title="Latest changes" action={can("security:read_config") ? <a href={link(["audit"], { object: `group ${name}` })}>Audit log</a> : null}>
                <Live id={`changes of ${name}`} kinds={["group"]} about={`"${name}"`} load={(signal) => readGroupChanges(name, CHANGES, signal)} render={changes} />
            </Panel>
            <Live
                id={`editor of ${name}`}
                kinds={["group"]}
                about={`"${name}"`}
                load={(signal) => readConfiguration(name, signal)}
                render={(text: string) => <ConfigurationEditor key={name} group={name} text={text} />}
            />
        </div>
    );
}

function changes(list: GroupChange[]): JSX.Element {
    if (list.length === 0) return <p class="quiet">No change can be undone.</p>;
    return (
        <ul class="list">
            {list.map((change) => (
                <li key={String(change.index)} class="beside">
                    <span>{describeGroupChange(change)} <span class="quiet"><Time at={change.at} />{change.user ? ` by ${change.user}` : ""}</span></span>
                    <UndoButton change={change} />
                </li>
            ))}
        </ul>
    );
}

function Shown(props: Data): JSX.Element {
    const { group, files, waiting, waitingActive } = props;
    const shares = [
        { name: "synced", value: group.count - waiting, href: link(["agents"], { group: group.name, files: "synced" }) },
        { name: "not synced", value: waiting, href: link(["agents"], { group: group.name, files: "not synced" }) },
    ];
    return (
        <div>
            <header class="head">
                <h1>Group {group.name}</h1>
                {group.count > 0 ? <Actions target={groupTarget(group.name)} only={["restart", "reconnect", "upgrade"]} /> : null}
                {can("group:delete") && group.name !== "default"
                    ? <button type="button" class="danger" onClick={() => void removeGroup(group)}>Remove group</button>
                    : null}
            </header>
            <div class="columns">
                <Panel title="Agents">
                    <p class="big"><a href={link(["agents"], { group: group.name })}>{plural(group.count, "agent")}</a></p>
                    {group.count > 0 ? <Shares shares={shares} label="Agents by state of their group files" /> : null}
                    {waiting > 0 ? <p class="quiet">{count(waitingActive)} of those without the current files are connected and get them soon.</p> : null}
                </Panel>
                <Panel title="Files">
                    <Table
                        label="Files"
                        head={["File", "MD5"]}
                        empty="No files."
                        rows={files.map((file) => <tr key={file.filename}><td class="wrap">{file.filename}</td><td><code>{file.hash.slice(0, 12)}</code></td></tr>)}
                    />
                </Panel>
            </div>
        </div>
    );
}
