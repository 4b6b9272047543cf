/** What a staged change of group files contains, whom it waits for, and why it was rolled back. */

import { h } from "preact";
import { get } from "../../api/client";
import { stored } from "../../api/editable_file";
import { groupFile } from "../../api/group_files";
import { readChangedFile } from "../../api/groups/versions";
import { can } from "../../api/permissions";
import type { Command, CommandDeliveries, Delivery, RollbackProgress } from "../../api/schema";
import { decode } from "../../lib/editor/content";
import { FAILED } from "../../lib/progress";
import { link } from "../../lib/route";
import { ago, count, local, plural } from "../../lib/time";
import { stopInWords } from "../../lib/words";
import { draftKey, drafts } from "../editor/drafts";
import { Affected } from "../group/affected";
import { Changes } from "../group/version_diff";
import { Live } from "../live";
import { notifyFailure } from "../notices";
import { Panel } from "../parts";
import { evidenceOf } from "./evidence_dialog";

/** Opens the editor with the text of a version as its draft. Another draft of the file stays. */
async function correct(group: string, version: number, command: number): Promise<void> {
    const changed = await readChangedFile(group, version);
    if (changed) {
        const [file, { text }] = [groupFile(group, changed.path), decode(changed.bytes)];
        const [key, base] = [draftKey(file.name), stored(await file.read()).text];
        if (text !== null && base !== null && !drafts.has(key)) drafts.set(key, { base, text });
    }
    location.hash = link(["groups", group], { file: changed?.path, fix: String(command) });
}

function agentLine(delivery: Delivery): JSX.Element {
    return <p key={delivery.agent}><a href={link(["agents", delivery.agent])}>{delivery.name ?? delivery.agent}</a>: {evidenceOf(delivery)}</p>;
}

function RollbackCause({ command, first }: { command: Command; first: Delivery | undefined }): JSX.Element {
    return <div><p><b>Rolled back: {stopInWords(command)}.</b></p>{first ? agentLine(first) : null}</div>;
}

/** Stands above the editor while the user corrects the change of this command. */
export function ReasonToFix({ id }: { id: string }): JSX.Element {
    const load = (signal: AbortSignal) => get("GET /v1/commands/{command_id}", { path: { command_id: id }, query: { stage: FAILED as Delivery["stage"][], limit: 1 }, signal }).catch(() => null);
    const render = ({ found }: { found: CommandDeliveries | null }) => !found?.command.configuration?.rolled_back ? null : (
        <div class="notice bad rollback" role="status">
            <div>
                <RollbackCause command={found.command} first={found.deliveries[0]} />
                <p>You are correcting <a href={link(["commands", id])}>version {found.command.configuration.version}</a>. A syntax check cannot find every fault, so stage the fix too.</p>
            </div>
        </div>
    );
    return <Live id={id} kinds={[]} load={async (signal) => ({ found: await load(signal) })} render={render} />;
}

/** Number of agents that the warning names. */
const NAMED = 3;

/** Warns about agents whose daemons have stopped, before their verdict is due. `open` are deliveries in flight. */
export function FailingAgents({ open }: { open: Delivery[] }): JSX.Element | null {
    const failing = open.filter(({ silent_daemons: silent }) => silent?.length);
    const [due] = failing.flatMap((delivery) => delivery.prove_by ?? []).sort();
    if (!due) return null;
    return (
        <div class="notice bad rollback" role="alert">
            <div>
                <p><b>This change is failing on {plural(failing.length, "agent")}.</b></p>
                <div>{failing.slice(0, NAMED).map(agentLine)}</div>
                <p>
                    The verdict is due at {local(due)} ({ago(due)}), because the daemons may still start. If a canary fails, the change is
                    rolled back. To roll it back now, cancel the rollout.
                </p>
            </div>
        </div>
    );
}

/** `first` is the first failed delivery. */
export function Rollback({ command, first }: { command: Command; first: Delivery | undefined }): JSX.Element {
    const { group, version = 0 } = command.configuration ?? {};
    if (command.stopped_by === "superseded") return <p class="why" role="status">This version was replaced by a newer version before its rollout finished.</p>;
    return (
        <div class="notice bad rollback" role="status">
            <div>
                <RollbackCause command={command} first={first} />
                <p>The group stays on its previous version, and agents that received the change are reverted to that version.</p>
            </div>
            {group && can("group:update_config") ? <button type="button" onClick={() => void correct(group, version, command.id).catch(notifyFailure)}>Fix the change</button> : null}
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
