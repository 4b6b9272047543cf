/** One group: its agents, its files with the editor, and its latest changes. */

import { h } from "preact";
import { change } from "../api/client";
import { type StoredFile, stored } from "../api/editable_file";
import { readGroupChanges } from "../api/group_changes";
import { AGENT_CONF, groupFile, isGenerated } from "../api/group_files";
import { createVersion } from "../api/groups/versions";
import { type Group, type GroupFile, type Page, readList } from "../api/lists";
import { can } from "../api/permissions";
import type { GroupChange } from "../api/schema";
import { equals } from "../lib/query";
import { link } from "../lib/route";
import { count, plural } from "../lib/time";
import { describeGroupChange } from "../lib/words";
import { DraftMark } from "../ui/editor/drafts";
import { FileEditor } from "../ui/editor/file_editor";
import { type DeliveryForm, deliveryForm, follow, saveStep } from "../ui/group/delivery";
import { GroupFrame, type GroupState } from "../ui/group/frame";
import { ask } from "../ui/kit/confirmation";
import { Live } from "../ui/live";
import { notify, notifyFailure } from "../ui/notices";
import { Panel, Shares, Time } from "../ui/parts";
import { ReasonToFix } from "../ui/rollout/staged_change";
import { FormButton } from "../ui/settings/form";
import { UndoButton } from "../ui/undo_button";

/** Latest changes on the page. The audit log has all of them. */
const CHANGES = 5;

/** Members that do not have the current files yet, and those of them that are connected. */
interface Waiting {
    waiting: number;
    waitingActive: number;
}

async function countWaiting(name: string, signal: AbortSignal): Promise<Waiting> {
    const total = (more: string) =>
        readList("GET /agents", { query: { q: `${equals("group", name)};group_config_status=not synced${more}`, limit: 1, select: "id" }, signal })
            .then((list) => list.total);
    const [waiting, waitingActive] = await Promise.all([total(""), total(";status=active")]);
    return { waiting, waitingActive };
}

/** `path` is the file in the editor. `fix` is the rolled-back command whose change the user corrects. */
export function GroupPage({ name, path = AGENT_CONF, fix }: { name: string; path?: string; fix?: string }): JSX.Element {
    const file = groupFile(name, path);
    const audit = can("security:read_config") ? <a href={link(["audit"], { object: `group ${name}` })}>Audit log</a> : null;
    const readFiles = (signal: AbortSignal) => readList("GET /groups/{group_id}/files", { path: { group_id: name }, query: { limit: 100_000 }, signal });
    const files = ({ items }: Page<GroupFile>) => <ul class="list file-list">{items.map(({ filename }) => fileRow(name, filename, filename === path))}</ul>;
    const content = ({ group }: GroupState) => (
        <div class="with-side">
            <div>
                <div>{fix ? <ReasonToFix id={fix} /> : null}</div>
                <Live
                    key={file.name}
                    id={file.name}
                    kinds={["group"]}
                    about={`"${name}"`}
                    load={(signal) => file.read(signal).then(stored)}
                    render={(saved: StoredFile) => <FileEditor key={file.name} file={file} saved={saved} prepare={(content) => saveStep(name, file, content, Boolean(fix))} />}
                />
            </div>
            <div>
                <Live id={name} kinds={["group", "agent"]} load={(signal) => countWaiting(name, signal)} render={(counts: Waiting) => <Members group={group} {...counts} />} />
                <Panel title="Files" action={can("group:update_config") ? <NewFile group={name} /> : null}>
                    <Live id={name} kinds={["group"]} about={`"${name}"`} load={readFiles} render={files} />
                </Panel>
                <Panel title="Latest changes" action={audit}>
                    <Live id={name} kinds={["group"]} about={`"${name}"`} load={(signal) => readGroupChanges(name, CHANGES, signal)} render={changes} />
                </Panel>
            </div>
        </div>
    );
    return <GroupFrame name={name} tab="" content={content} />;
}

function Members({ group, waiting, waitingActive }: Waiting & { group: Group }): JSX.Element {
    if (group.count === 0) {
        return (
            <Panel title="Agents">
                <p class="quiet">This group has no agents yet. Select agents in the agent list and choose <i>Add to group</i>.</p>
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
            <Shares shares={shares} label="Agents by sync status" />
            {waiting > 0 ? <p class="quiet">Connected but out of sync: {count(waitingActive)}.{waiting > waitingActive ? " Offline agents sync when they reconnect." : ""}</p> : null}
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
    const hint = "For example, sca/web.yml. Once saved, the file is distributed to etc/shared on the agents.";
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
    if (list.length === 0) return <p class="quiet">No changes yet. You can undo the latest change to each file and to each agent's group membership here.</p>;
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
    const question = ({ fields, action, chosen }: DeliveryForm) => {
        const run = async () => {
            const delivery = chosen();
            const result = delivery ? await createVersion(group, path, null, delivery) : await change("DELETE /v1/groups/{group_id}/files/{path}", { path: { group_id: group, path } });
            location.hash = link(["groups", group]);
            notify("staged" in result ? follow(result, `${path} removed.`) : result.message);
        };
        ask({ title: `Remove ${path}?`, body: fields, action, isDangerous: true, run });
    };
    deliveryForm(group, "Remove", (plan) => createVersion(group, path, null, null, plan)).then(question, notifyFailure);
}
