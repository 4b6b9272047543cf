/** The menus of the agent list: views and columns. */

import { Component, h } from "preact";
import { reason } from "../../api/problem";
import { BUILT_IN_VIEWS, removeView, savedViews, saveView, type View } from "../../lib/agents/views";
import { COLUMNS } from "../../lib/columns";
import { notify, notifyFailure } from "../notices";
import { value } from "../parts";
import { Menu } from "./menu";

interface Props {
    /** What the list shows now. */
    current: Omit<View, "name">;
    open: (view: View) => void;
}

export class ViewMenu extends Component<Props, { name: string; saved: View[] }> {
    state = { name: "", saved: savedViews() };

    private save(event: Event): void {
        event.preventDefault();
        const name = this.state.name.trim();
        const former = savedViews().find((view) => view.name === name);
        try {
            saveView({ ...this.props.current, name });
            notify(`View "${name}" ${former ? "replaced" : "saved"} in this browser.`, former && (async () => this.restore(former)));
            this.setState({ name: "", saved: savedViews() });
        } catch (error) {
            notifyFailure(`Could not save the view in this browser: ${reason(error)}`);
        }
    }

    private remove(view: View): void {
        removeView(view);
        this.setState({ saved: savedViews() });
        notify(`View "${view.name}" removed.`, async () => this.restore(view));
    }

    private restore(view: View): void {
        saveView(view);
        this.setState({ saved: savedViews() });
    }

    render(): JSX.Element {
        const { name, saved } = this.state;
        const item = (view: View) => <button key={view.name} type="button" class="plain item" onClick={() => this.props.open(view)}>{view.name}</button>;
        return (
            <Menu title="Views">
                {BUILT_IN_VIEWS.map(item)}
                <hr />
                {saved.map((view) => (
                    <div key={view.name} class="saved-view">
                        {item(view)}
                        <button type="button" class="plain" aria-label={`Remove the view ${view.name}`} onClick={() => this.remove(view)}>✕</button>
                    </div>
                ))}
                <form key="save" class="inline" onSubmit={(event) => this.save(event)}>
                    <input aria-label="View name" placeholder="Name this view" maxLength={60} value={name} onInput={(event) => this.setState({ name: value(event) })} />
                    <button type="submit" disabled={!name.trim()}>Save</button>
                </form>
            </Menu>
        );
    }
}

export function ColumnMenu({ shown, set }: { shown: string[]; set: (ids: string[]) => void }): JSX.Element {
    const toggle = (id: string) => set(shown.includes(id) ? shown.filter((other) => other !== id) : [...shown, id]);
    return (
        <Menu title="Columns">
            {COLUMNS.filter((column) => column.isOptional).map((column) => (
                <label key={column.id}>
                    <input type="checkbox" checked={shown.includes(column.id)} onChange={() => toggle(column.id)} /> {column.title}
                </label>
            ))}
        </Menu>
    );
}
