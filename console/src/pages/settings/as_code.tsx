/** Configuration as code: exports the cluster as plain files, compares a directory with it, and applies the difference. */

import { Component, h } from "preact";
import { applyConfig, type ConfigPlan, type ConfigRequest, exportConfig, planConfig, readDirectory } from "../../api/config";
import type { GroupEffect } from "../../api/schema";
import { link } from "../../lib/route";
import { plural } from "../../lib/time";
import { DiffView } from "../../ui/editor/diff_view";
import { Affected } from "../../ui/group/affected";
import { CopyBlock } from "../../ui/kit/copy_block";
import { download } from "../../ui/kit/download";
import { PageHeader } from "../../ui/kit/page_header";
import { Live, reload } from "../../ui/live";
import { notifyFailure } from "../../ui/notices";
import { Badge, Panel, type Tone, Checkbox } from "../../ui/parts";
import { FormButton } from "../../ui/settings/form";

type Step = ConfigPlan["changes"][number];

/** Changes whose diffs are open, and items of a list that are named. */
const OPEN = 20;
const NAMED = 200;

const TONES: Record<string, Tone> = { create: "good", update: "busy", delete: "bad" };

interface State extends ConfigRequest {
    directory: string;
    /** Number of directories that the user has chosen. */
    choice: number;
}

export class AsCodePage extends Component<object, State> {
    state: State = { files: [], prune: false, directory: "", choice: 0 };

    private async choose(input: HTMLInputElement): Promise<void> {
        const chosen = [...input.files ?? []];
        input.value = ""; // The user may choose the same directory again, after an edit.
        if (chosen.length === 0) return;
        this.setState({ files: [] });
        this.setState({ files: await readDirectory(chosen), directory: chosen[0].webkitRelativePath.split("/")[0], choice: this.state.choice + 1 });
    }

    render(): JSX.Element {
        const { files, prune, directory, choice } = this.state;
        const save = () => exportConfig().then((archive) => download(new Blob([archive]), "muster-config.tar"), notifyFailure);
        const request = { files, prune };
        return (
            <div>
                <PageHeader title="Configuration as code" about="Manage groups (including their files and membership rules), roles, policies, retention and the ruleset as plain files in Git." />
                <div class="columns">
                    <Panel title="Export" action={<button type="button" onClick={save}>Download</button>}>
                        <p>Download the configuration as an archive. Files with recognizable secrets are left out, but check the rest before you commit them.</p>
                        <CopyBlock text="muster config export DIR" label="command" />
                    </Panel>
                    <Panel title="Compare and apply" action={<button type="button" class="primary" onClick={() => document.getElementById("directory")?.click()}>Choose directory</button>}>
                        <p>You review the plan first. The plan is applied atomically, and rejected if the cluster's configuration has changed in the meantime.</p>
                        <CopyBlock text="muster config apply DIR" label="command" />
                        <input id="directory" type="file" hidden {...{ webkitdirectory: true }} onChange={(event) => void this.choose(event.target as HTMLInputElement).catch(notifyFailure)} />
                    </Panel>
                </div>
                {files.length > 0
                    ? <Panel title={`Plan for ${directory}`} action={<button type="button" onClick={reload}>Compare again</button>}>
                        <Checkbox label="Prune: delete objects that are not in the files" isOn={prune} set={(on) => this.setState({ prune: on })} />
                        {/* With the key, the plan of an earlier choice cannot be applied. */}
                        <Live key={`${choice} ${prune}`} id="" kinds={[]} load={(signal) => planConfig(request, signal)} render={(result: ConfigPlan) => plan(result, request)} />
                    </Panel>
                    : null}
            </div>
        );
    }
}

function named({ kind, name }: Step): string {
    return `${kind.replace(/_/g, " ")} ${name}`;
}

function step(change: Step, index: number): JSX.Element {
    return (
        <div key={named(change)} class="file-diff">
            <h3><Badge state={change.action} tone={TONES[change.action]} /> {named(change)}</h3>
            {change.note ? <p class="finding warn">{change.note}</p> : null}
            {change.diff && index < OPEN ? <DiffView unified={change.diff} /> : null}
        </div>
    );
}

function effect({ group, joining, leaving, recipients }: GroupEffect): JSX.Element {
    return (
        <div key={group}>
            <Affected label={`Joining ${group}`} list={joining} />
            <Affected label={`Leaving ${group}`} list={leaving} />
            <Affected label={`Receiving updated files from ${group}`} list={recipients} />
        </div>
    );
}

function plan({ id, changes, agents = [], unmanaged, errors, warnings }: ConfigPlan, request: ConfigRequest): JSX.Element {
    const findings = (list: ConfigPlan["errors"], tone: string) =>
        list.slice(0, NAMED).map(({ file, line, message }) => <p class={`finding ${tone}`}><b>{file}{line ? `, line ${line}` : ""}:</b> {message}</p>);
    const others = `${unmanaged.slice(0, OPEN).map(named).join(", ")}${unmanaged.length > OPEN ? ", …" : ""}`;
    return (
        <div>
            <div>{findings(errors, "bad")}{findings(warnings, "warn")}</div>
            <div>{id && changes.length === 0 ? <p class="fine" role="status">No changes: the cluster already matches the files.</p> : changes.slice(0, NAMED).map(step)}</div>
            <div>{agents.map(effect)}</div>
            <div>
                {changes.length > OPEN ? <p class="why">Diffs are shown for the first {OPEN} of {plural(changes.length, "change")}. Run <code>muster config diff</code> to see them all.</p> : null}
                {unmanaged.length > 0 ? <p class="quiet agent-names">Left unchanged, because your files do not include them: {others}</p> : null}
            </div>
            <footer>{id && changes.length > 0 ? applyButton(id, changes, request) : null}</footer>
        </div>
    );
}

function applyButton(id: string, changes: Step[], request: ConfigRequest): JSX.Element {
    const deleted = changes.filter(({ action }) => action === "delete").length;
    const run = async ({ message }: { message: string }) => {
        const { changes: applied, staged_groups: staged } = await applyConfig(request, id, message.trim());
        if (staged.length > 0) location.hash = link(["commands"]);
        else reload();
        return `${plural(applied, "change")} applied.${staged.length > 0 ? ` Rollout started for ${plural(staged.length, "group")}.` : ""}`;
    };
    return (
        <FormButton
            label="Apply"
            class="primary"
            title={`Apply ${plural(changes.length, "change")}`}
            action="Apply the plan"
            initial={{ message: "" }}
            fields={({ text }) => (
                <div>
                    <p class="why">{deleted > 0 ? `This deletes ${plural(deleted, "object")}. ` : ""}Changed files reach all members of a group at once, unless the group requires staging.</p>
                    {text("message", "Reason for the change", "Shown in the history of each affected group.", { autofocus: true })}
                </div>
            )}
            run={run}
        />
    );
}
