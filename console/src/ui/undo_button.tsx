/** Undoes a change of group files or memberships, also later and by another user. */

import { Component, h } from "preact";
import { undoGroupChange } from "../api/group_changes";
import { can } from "../api/permissions";
import type { GroupChange } from "../api/schema";
import { permissionToUndo } from "../lib/undo";
import { describeGroupChange } from "../lib/words";
import { notify, notifyFailure } from "./notices";

export class UndoButton extends Component<{ change: GroupChange }, { isBusy: boolean }> {
    state = { isBusy: false };

    private async undo(): Promise<void> {
        this.setState({ isBusy: true });
        try {
            notify(`Undone. ${await undoGroupChange(this.props.change.index)}`);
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
            <button type="button" aria-label={`Undo: ${describeGroupChange(change)}`} disabled={this.state.isBusy} onClick={() => void this.undo()}>
                Undo
            </button>
        );
    }
}
