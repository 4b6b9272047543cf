/** One group: its agents, its files with the editor, and its latest changes. */

import { h } from "preact";
import { change } from "../api/client";
import { type StoredFile, stored } from "../api/editable_file";
import { readGroupChanges } from "../api/group_changes";
import { AGENT_CONF, groupFile, isGenerated, reachOfGroup } from "../api/group_files";
import { changed, type Group, type GroupFile, readList } from "../api/lists";
import { can } from "../api/permissions";
import { Problem } from "../api/problem";
import type { GroupChange } from "../api/schema";
import { equals } from "../lib/query";
import { link } from "../lib/route";
import { count, plural } from "../lib/time";
import { describeGroupChange } from "../lib/words";
import { Actions } from "../ui/actions";
import { DraftMark } from "../ui/editor/drafts";
import { FileEditor } from "../ui/editor/file_editor";
import { ask } from "../ui/kit/confirmation";
import { PageHeader } from "../ui/kit/page_header";
import { Live } from "../ui/live";
import { notify, notifyFailure } from "../ui/notices";
import { Panel, Shares, Time } from "../ui/parts";
import { FormButton } from "../ui/settings/form";
import { UndoButton } from "../ui/undo_button";
import { groupTarget } from "./groups";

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
        readList("GET /groups/{group_id}/files", { path: { group_id: name }, query: { limit: 100_000 }, signal }),
        waiting(""),
        waiting(";status=active"),
    ]);
    const group = groups.items[0];
    if (!group) throw new Problem(`No group has the name ${name}, or your roles do not show it.`, 404);
    return { group, files: files.items, waiting: all, waitingActive: active };
}

/** `path` is the file in the editor. */
export function GroupPage({ name, path = AGENT_CONF }: { name: string; path?: string }): JSX.Element {
    const file = groupFile(name, path);
    const audit = can("security:read_config") ? <a href={link(["audit"], { object: `group ${name}` })}>Audit log</a> : null;
    const render = (data: Data) => (
        <div>
            <PageHeader title={`Group ${name}`} parent={{ title: "Groups", href: link(["groups"]) }}>
                {data.group.count > 0 ? <Actions target={groupTarget(name)} only={["restart", "reconnect", "upgrade"]} /> : null}
                {can("group:delete") && name !== "default" ? <button type="button" class="danger" onClick={() => removeGroup(data.group)}>Remove group</button> : null}
            </PageHeader>
            <div class="with-side">
                <div>
                    <Live
                        key={file.name}
                        id={file.name}
                        kinds={["group"]}
                        about={`"${name}"`}
                        load={(signal) => file.read(signal).then(stored)}
                        render={(saved: StoredFile) => <FileEditor key={file.name} file={file} saved={saved} />}
                    />
                </div>
                <div>
                    <Members {...data} />
                    <Panel title="Files" action={can("group:update_config") ? <NewFile group={name} /> : null}>
                        <ul class="list file-list">{data.files.map(({ filename }) => fileRow(name, filename, filename === path))}</ul>
                    </Panel>
                    <Panel title="Latest changes" action={audit}>
                        <Live id={name} kinds={["group"]} about={`"${name}"`} load={(signal) => readGroupChanges(name, CHANGES, signal)} render={changes} />
                    </Panel>
                </div>
            </div>
        </div>
    );
    const header = <PageHeader title={`Group ${name}`} parent={{ title: "Groups", href: link(["groups"]) }} />;
    return <Live id={name} kinds={["group", "agent"]} header={header} load={(signal) => load(name, signal)} render={render} />;
}

function Members({ group, waiting, waitingActive }: Data): JSX.Element {
    if (group.count === 0) {
        return (
            <Panel title="Agents">
                <p class="quiet">This group has no agents yet. Select some in the list, and choose <i>Add to group</i>.</p>
                <a class="button" href={link(["agents"])}>Choose agents</a>
            </Panel>
        );
    }
    const shares = [
        { name: "synced", value: group.count - waiting, href: link(["agents"], { group: group.name, files: "synced" }) },
        { name: "not synced", value: waiting, href: link(["agents"], { group: group.name, files: "not synced" }) },
    ];
    return (
        <Panel title="Agents">
            <p class="big"><a href={link(["agents"], { group: group.name })}>{plural(group.count, "agent")}</a></p>
            <Shares shares={shares} label="Agents by state of their group files" />
            {waiting > 0 ? <p class="quiet">Connected, and without the current files: {count(waitingActive)}.{waiting > waitingActive ? " The others get them when they connect." : ""}</p> : null}
        </Panel>
    );
}

function fileRow(group: string, path: string, isOpen: boolean): JSX.Element {
    const file = groupFile(group, path);
    return (
        <li key={path} class="beside">
            <span><a href={link(["groups", group], { file: path })} aria-current={isOpen ? "true" : undefined}>{path}</a> {isOpen ? null : <DraftMark name={file.name} />}</span>
            {isGenerated(path) ? <span class="quiet">generated</span> : null}
            {file.isWritable && path !== AGENT_CONF
                ? <button type="button" class="plain" aria-label={`Remove ${path}`} onClick={() => removeFile(group, path)}>Remove</button>
                : null}
        </li>
    );
}

function NewFile({ group }: { group: string }): JSX.Element {
    const open = async ({ path }: { path: string }) => {
        location.hash = link(["groups", group], { file: path.trim() });
        return undefined;
    };
    const hint = "Such as sca/web.yml. Agents get the file below etc/shared when you save it.";
    return (
        <FormButton
            label="New file"
            title={`New file in group ${group}`}
            action="Open the editor"
            initial={{ path: "" }}
            fields={({ text }) => text("path", "Path", hint, { autofocus: true, required: true })}
            run={open}
        />
    );
}

function changes(list: GroupChange[]): JSX.Element {
    if (list.length === 0) return <p class="quiet">Nothing has changed yet. Here you can undo the last change of each file and of each agent's groups.</p>;
    return (
        <ul class="list">
            {list.map((one) => (
                <li key={String(one.index)} class="beside">
                    <span>{describeGroupChange(one)} <span class="quiet"><Time at={one.at} />{one.user ? ` by ${one.user}` : ""}</span></span>
                    <UndoButton change={one} />
                </li>
            ))}
        </ul>
    );
}

function removeFile(group: string, path: string): void {
    const run = async () => {
        notify((await change("DELETE /v1/groups/{group_id}/files/{path}", { path: { group_id: group, path } })).message);
        location.hash = link(["groups", group]);
    };
    const question = (reach: string) => ask({ title: `Remove ${path}?`, body: `${reach} You cannot undo this.`, action: "Remove the file", isDangerous: true, run });
    reachOfGroup(group).then(question, notifyFailure);
}

function removeGroup({ name, count: members }: Group): void {
    const leave = members > 0 ? `${plural(members, "agent")} will leave it, and lose its settings. Those without another group join default. ` : "";
    ask({
        title: `Remove group ${name}?`,
        body: `${leave}Its files are removed with it. You cannot undo this.`,
        action: "Remove the group",
        isDangerous: true,
        typed: members > 0 ? name : undefined,
        run: async () => {
            changed(await change("DELETE /groups", { query: { groups_list: name } }));
            notify(`Group ${name} removed.`);
            location.hash = link(["groups"]);
        },
    });
}
