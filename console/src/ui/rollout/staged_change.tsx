/** What a staged change of group files contains, whom it waits for, and why it was rolled back. */

import { h } from "preact";
import { stored } from "../../api/editable_file";
import { groupFile } from "../../api/group_files";
import { readChangedFile } from "../../api/groups/versions";
import { can } from "../../api/permissions";
import type { Command, Delivery, RollbackProgress } from "../../api/schema";
import { decode } from "../../lib/editor/content";
import { link } from "../../lib/route";
import { count, local, plural } from "../../lib/time";
import { stopInWords } from "../../lib/words";
import { draftKey, drafts } from "../editor/drafts";
import { Affected } from "../group/affected";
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
    location.hash = link(["groups", group], { file: changed?.path, fix: String(version) });
}

/** `first` is the first failed delivery. */
export function Rollback({ command, first }: { command: Command; first: Delivery | undefined }): JSX.Element {
    const { group, version = 0 } = command.configuration ?? {};
    if (command.stopped_by === "superseded") return <p class="why" role="status">This version was replaced by a newer version before its rollout finished.</p>;
    return (
        <div class="notice bad rollback" role="status">
            <div>
                <p><b>Rolled back: {stopInWords(command)}.</b></p>
                {first ? <p><a href={link(["agents", first.agent])}>{first.name ?? first.agent}</a>: {evidenceOf(first)}</p> : null}
                <p>The group stays on its previous version, and agents that received the change are reverted to that version.</p>
            </div>
            {group && can("group:update_config") ? <button type="button" onClick={() => void correct(group, version).catch(notifyFailure)}>Fix the change</button> : null}
        </div>
    );
}

/** Who had a version that was rolled back, by the reports of the agents. */
export function RollbackAgents({ rollback }: { rollback: RollbackProgress | undefined }): JSX.Element | null {
    if (!rollback || rollback.received.total + rollback.offered.total === 0) return null;
    return (
        <Panel title="Rollback status">
            <Affected label="Received the new files" list={rollback.received} />
            <Affected label="May have received the new files" list={rollback.offered} />
            <Affected label="Rollback confirmed" list={rollback.restored} />
            <Affected label="Rollback not confirmed yet" list={rollback.outstanding} />
        </Panel>
    );
}

/** How a staged change continues if only offline members remain. */
export function AwaitedMembers({ command: { configuration, waiting, stages, send_before: deadline } }: { command: Command }): JSX.Element | null {
    if (!configuration || waiting?.reason !== "offline_agents") return null;
    const end = waiting.needed === 0
        ? "Enough agents have confirmed the change, but the offline members' maintenance windows are closed."
        : `The change will be rolled back at ${local(deadline)} unless ${waiting.needed ? `at least ${count(waiting.needed)}` : "enough"} of these agents confirm it.`;
    const untested = waiting.untested?.length ? `There is no canary yet for ${waiting.untested.join("; ")}. ` : "";
    return <p class="why" role="status">This version is still staged, waiting for {plural(stages.held, "offline member")}. The rollout continues as they reconnect. {untested}{end}</p>;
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
