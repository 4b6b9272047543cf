import { Component, h } from "preact";
import { merge } from "../../lib/editor/diff";
import type { Draft } from "../../lib/editor/drafts";
import { DiffView } from "./diff_view";

interface Props {
    draft: Draft;
    /** The file as it is now. */
    saved: string;
    /** Continues with this text, on the basis of the present file. */
    resolve: (text: string) => void;
}

/** Says that a file has changed since its draft began, and shows how. */
export class Conflict extends Component<Props, { overlaps: boolean }> {
    state = { overlaps: false };

    private combine(): void {
        const { draft, saved, resolve } = this.props;
        const merged = merge(draft.base, draft.text, saved);
        if (merged === null) this.setState({ overlaps: true });
        else resolve(merged);
    }

    render(): JSX.Element {
        const { draft, saved, resolve } = this.props;
        return (
            <div class="conflict" role="alert">
                <p><b>This file has changed since you started your draft.</b> Your draft is missing this change:</p>
                <DiffView before={draft.base} after={saved} />
                {this.state.overlaps ? <p>Your draft changes the same lines. Merge the changes manually, then choose to keep your draft.</p> : null}
                <div class="actions">
                    <button type="button" onClick={() => this.combine()}>Merge it into my draft</button>
                    <button type="button" onClick={() => resolve(draft.text)}>Keep my draft as it is</button>
                </div>
            </div>
        );
    }
}
