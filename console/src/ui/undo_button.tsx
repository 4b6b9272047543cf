/** Undoes a change of group files or memberships, also later and by another user. It shows the effect first. */

import { Component, h } from "preact";
import { readUndoneFile, undoGroupChange } from "../api/group_changes";
import { reachOfGroup } from "../api/group_files";
import { readStaging } from "../api/groups/versions";
import { can } from "../api/permissions";
import type { GroupChange } from "../api/schema";
import { plural } from "../lib/time";
import { changedFiles, permissionToUndo, undoOfMemberships } from "../lib/undo";
import { describeGroupChange } from "../lib/words";
import { ContentDiff } from "./editor/diff_view";
import { ask } from "./kit/confirmation";
import { notify, notifyFailure } from "./notices";

/** Files whose diff the question shows. An import can change thousands. */
const COMPARED = 5;

async function reachOfUndo(group: string): Promise<string> {
    const staging = await readStaging(group);
    return staging?.required ? `Group ${group} requires staging, so the undo goes out as a rollout. You can follow it from the group's page.` : reachOfGroup(group);
}

async function effect(change: GroupChange): Promise<string | JSX.Element> {
    const files = changedFiles(change);
    if (files.length === 0) return undoOfMemberships(change);
    const [compared, others] = [files.slice(0, COMPARED), change.files.slice(COMPARED)];
    const reaches = await Promise.all([...new Set(compared.map((file) => file.group))].map(reachOfUndo));
    const versions = await Promise.all(compared.map(({ group, path }) => readUndoneFile(change.index, group, path)));
    return (
        <div>
            {reaches.map((reach) => <p class="why">{reach}</p>)}
            {versions.map(({ current, previous }, index) => (
                <div>
                    {files.length > 1 ? <h3>{change.files[index]}</h3> : null}
                    <ContentDiff before={current} after={previous} />
                </div>
            ))}
            {others.length > 0 ? <p class="why">The undo also restores {plural(others.length, "more file")}, which affects the agents in the corresponding groups: {others.join(", ")}</p> : null}
        </div>
    );
}

export class UndoButton extends Component<{ change: GroupChange }, { isBusy: boolean }> {
    state = { isBusy: false };

    private async review(): Promise<void> {
        const { change } = this.props;
        this.setState({ isBusy: true });
        try {
            const run = async () => notify(`Undone. ${await undoGroupChange(change.index)}`);
            ask({ title: `Undo: ${describeGroupChange(change)}?`, body: await effect(change), action: "Undo the change", run });
        } catch (error) {
            notifyFailure(error);
        }
        this.setState({ isBusy: false });
    }

    render(): JSX.Element | null {
        const { change } = this.props;
        const permission = permissionToUndo(change);
        if (!permission || !can(permission)) return null;
        return (
            <button type="button" aria-label={`Undo: ${describeGroupChange(change)}`} disabled={this.state.isBusy} onClick={() => void this.review()}>
                Undo
            </button>
        );
    }
}
