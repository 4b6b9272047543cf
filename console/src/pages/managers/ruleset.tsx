/** Rules, decoders and lists: the files, the editor for one of them, and what each host has loaded. */

import fileCode from "bootstrap-icons/file-earmark-code.svg";
import { h } from "preact";
import { change, get } from "../../api/client";
import { type StoredFile, stored } from "../../api/editable_file";
import { changed } from "../../api/lists";
import { can } from "../../api/permissions";
import { changeRuleset, effectOfChange, rulesetFile } from "../../api/ruleset";
import type { Ruleset, RulesetFileInfo, RulesetHostInfo } from "../../api/schema";
import { link } from "../../lib/route";
import { FOLDERS, folderOf, HOST_STATES } from "../../lib/settings/ruleset";
import { bytes, plural } from "../../lib/time";
import { DraftMark } from "../../ui/editor/drafts";
import { FileEditor } from "../../ui/editor/file_editor";
import { ask } from "../../ui/kit/confirmation";
import { CopyBlock } from "../../ui/kit/copy_block";
import { EmptyState } from "../../ui/kit/empty_state";
import { PageHeader } from "../../ui/kit/page_header";
import { Live } from "../../ui/live";
import { notify, notifyFailure } from "../../ui/notices";
import { Badge, Field, Panel, type Tone, value } from "../../ui/parts";
import { FormButton, type Inputs } from "../../ui/settings/form";
import { Listing } from "../../ui/settings/listing";

/** The ruleset has no events, so it is read again after this time. */
const REFRESH = 3_000;

const TONES: Record<RulesetHostInfo["state"], Tone> = { loaded: "good", loading: "busy", down: "warn", stopped: "warn", refused: "bad", failed: "bad" };

/** With `path`, the page shows the editor for this file. */
export function RulesetPage({ path }: { path?: string }): JSX.Element {
    const render = (ruleset: Ruleset) => (
        <div>
            {path ? fileHeader(path, ruleset) : listHeader(ruleset)}
            <div class="with-side">
                <div>{path ? editor(path, ruleset) : files(ruleset)}</div>
                <div>{hosts(ruleset)}</div>
            </div>
        </div>
    );
    return <Live id="ruleset" kinds={[]} every={REFRESH} load={(signal) => get("GET /v1/ruleset", { signal })} render={render} />;
}

function listHeader(ruleset: Ruleset): JSX.Element {
    const folders = FOLDERS.filter((folder) => can(`${folder}:update`));
    return (
        <PageHeader title="Ruleset" detail={plural(ruleset.files.length, "file")} about="Your rules, decoders and lists. Each change is validated on one host before it goes to the other hosts.">
            {folders.length > 0 ? <NewFile folders={folders} /> : null}
        </PageHeader>
    );
}

function fileHeader(path: string, ruleset: Ruleset): JSX.Element {
    const isRemovable = can(`${folderOf(path)}:delete`) && ruleset.files.some((file) => file.path === path);
    return (
        <PageHeader title={path} parent={{ title: "Ruleset", href: link(["ruleset"]) }}>
            {isRemovable ? <button type="button" class="danger" onClick={() => remove(path)}>Remove file</button> : null}
        </PageHeader>
    );
}

function editor(path: string, ruleset: Ruleset): JSX.Element {
    const listed = ruleset.files.find((one) => one.path === path);
    const file = rulesetFile(path, listed !== undefined);
    const render = (saved: StoredFile) => <FileEditor key={path} file={file} saved={saved} />;
    return <Live key={path} id={listed?.sha256 ?? "new"} kinds={[]} load={(signal) => file.read(signal).then(stored)} render={render} />;
}

function files(ruleset: Ruleset): JSX.Element {
    const row = ({ path, size }: RulesetFileInfo) => (
        <tr key={path}>
            <td class="wrap"><a href={link(["ruleset"], { file: path })}>{path}</a> <DraftMark name={path} /></td>
            <td>{bytes(size)}</td>
        </tr>
    );
    const empty = (
        <EmptyState icon={fileCode} title="No files yet" text="Import a manager's rules, decoders and lists once, and the cluster keeps them in sync on all hosts.">
            <CopyBlock text="muster import --ruleset /var/ossec/etc" label="command" />
        </EmptyState>
    );
    return <Listing<RulesetFileInfo> label="files" head={["File", "Size"]} items={ruleset.files} text={(file) => file.path} row={row} empty={empty} />;
}

export function HostState({ host }: { host: RulesetHostInfo }): JSX.Element {
    return <Badge state={host.state} tone={TONES[host.state]} />;
}

function hosts({ hosts: all, on_trial: trial }: Ruleset): JSX.Element {
    const reloads = all.length > 0 && can("cluster:restart");
    return (
        <Panel title="Hosts" action={reloads ? <button type="button" onClick={() => reload(all.length)}>Reload</button> : null}>
            {trial === null ? null : <p class="why" role="status">A change is being validated.</p>}
            {all.length === 0 ? <p class="quiet">Editing the ruleset requires a Wazuh manager. No manager is connected, or you do not have permission to view managers. <a href={link(["managers"])}>Set up a manager</a></p> : null}
            <ul class="list">
                {all.map((host) => (
                    <li key={host.node}>
                        <div class="beside"><a href={link(["managers", host.node])}>{host.node}</a><HostState host={host} /></div>
                        {host.state === "loaded" ? null : <p class="quiet">{HOST_STATES[host.state]}</p>}
                        {host.messages.length > 0 ? <details class="more"><summary>{plural(host.messages.length, "message")}</summary>{host.messages.map((message) => <p>{message}</p>)}</details> : null}
                    </li>
                ))}
            </ul>
        </Panel>
    );
}

function NewFile({ folders }: { folders: string[] }): JSX.Element {
    const initial = { folder: folders[0], name: "" };
    const fields = ({ values, set, text }: Inputs<typeof initial>) => (
        <div>
            <Field label="Folder">
                <select value={values.folder} onChange={(event) => set({ folder: value(event) })}>{folders.map((folder) => <option key={folder} value={folder}>{folder}</option>)}</select>
            </Field>
            {text("name", "Name", values.folder === "lists" ? "A new list is only loaded if the host's ossec.conf references it." : `For example, local_${values.folder}.xml`, { autofocus: true, required: true })}
        </div>
    );
    const open = async ({ folder, name }: typeof initial) => {
        location.hash = link(["ruleset"], { file: `${folder}/${name.trim()}` });
        return undefined;
    };
    return <FormButton<typeof initial> label="New file" class="primary" title="New file in the ruleset" action="Open the editor" initial={initial} fields={fields} run={open} />;
}

function remove(path: string): void {
    const run = async () => {
        await changeRuleset({ action: "delete", path });
        notify(`${path} removed.`);
        location.hash = link(["ruleset"]);
    };
    const question = (effect: string) => ask({ title: `Remove ${path}?`, body: `${effect} You cannot undo this, so download the file first.`, action: "Remove the file", isDangerous: true, run });
    effectOfChange().then(question, notifyFailure);
}

function reload(hostCount: number): void {
    ask({
        title: "Reload the ruleset?",
        body: `The analysis daemon on ${plural(hostCount, "host")} will reload its files, and a few alerts may be lost. Changes saved here are reloaded automatically.`,
        action: "Reload the ruleset",
        run: async () => notify(`${plural(changed(await change("PUT /cluster/analysisd/reload", { isSentOnce: true })).length, "host")} reloaded.`),
    });
}
