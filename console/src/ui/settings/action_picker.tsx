import { h } from "preact";
import { get } from "../../api/client";
import type { Actions } from "../../api/schema";
import { Live } from "../live";
import { checked } from "../parts";

/** Reads all actions that permissions can name. */
export function WithActions({ render }: { render: (catalog: Actions) => JSX.Element }): JSX.Element {
    return <Live id="actions" kinds={[]} load={(signal) => get("GET /security/actions", { signal }).then(({ data }) => data)} render={render} />;
}

interface Props {
    catalog: Actions;
    chosen: string[];
    set: (chosen: string[]) => void;
}

/** Chooses actions of a catalog. */
export function ActionPicker({ catalog, chosen, set }: Props): JSX.Element {
    const choice = (action: string) => (
        <label key={action}>
            <input type="checkbox" aria-label={action} checked={chosen.includes(action)} onChange={(event) => set(checked(event) ? [...chosen, action] : chosen.filter((one) => one !== action))} />
            <span><code>{action}</code> <span class="quiet">{catalog[action]?.description}</span></span>
        </label>
    );
    return (
        <fieldset class="field">
            <legend>Actions ({chosen.length})</legend>
            <div class="check-list">{[...new Set([...Object.keys(catalog), ...chosen])].sort().map(choice)}</div>
        </fieldset>
    );
}
