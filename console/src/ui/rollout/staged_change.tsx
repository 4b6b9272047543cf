/** What a staged change of group files contains, and why it was rolled back. */

import { h } from "preact";
import { stored } from "../../api/editable_file";
import { groupFile } from "../../api/group_files";
import { readChangedFile } from "../../api/groups/versions";
import { can } from "../../api/permissions";
import type { Command, Delivery } from "../../api/schema";
import { decode } from "../../lib/editor/content";
import { link } from "../../lib/route";
import { rollbackInWords } from "../../lib/words";
import { draftKey, drafts } from "../editor/drafts";
import { Changes } from "../group/version_diff";
import { notifyFailure } from "../notices";
import { Panel } from "../parts";
import { evidenceOf } from "./evidence_dialog";

/** Opens the editor with the text of a version as its draft. Another draft of the file stays. */
async function correct(group: string, version: number): Promise<void> {
    const changed = await readChangedFile(group, version);
    if (changed) {
        const [file, { text }] = [groupFile(group, changed.path), decode(changed.bytes)];
        const [key, base] = [draftKey(file.name), stored(await file.read()).text];
        if (text !== null && base !== null && !drafts.has(key)) drafts.set(key, { base, text });
    }
    location.hash = link(["groups", group], { file: changed?.path });
}

/** `first` is the first failed delivery. */
export function Rollback({ command, first }: { command: Command; first: Delivery | undefined }): JSX.Element {
    const { group, version = 0 } = command.configuration ?? {};
    return (
        <div class="notice bad rollback" role="status">
            <div>
                <p><b>Rolled back: {rollbackInWords(command.stopped_by)}.</b></p>
                {first ? <p><a href={link(["agents", first.agent])}>{first.name ?? first.agent}</a>: {evidenceOf(first)}</p> : null}
                <p>The group keeps its previous files, and agents that got the change get them back.</p>
            </div>
            {group && can("group:update_config") ? <button type="button" onClick={() => void correct(group, version).catch(notifyFailure)}>Correct it</button> : null}
        </div>
    );
}

export function StagedChange({ command: { configuration } }: { command: Command }): JSX.Element | null {
    if (!configuration?.group || !can("group:read")) return null;
    const { group, version, message } = configuration;
    return (
        <Panel title={`Version ${version}`} action={<a href={link(["groups", group, "history"])}>History of {group}</a>}>
            <div>{message ? <p class="agent-names">{message}</p> : null}</div>
            <Changes group={group} version={version} />
        </Panel>
    );
}
