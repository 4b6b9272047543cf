/** Finds pages, actions, agents and groups by their names. It is a combobox with a list, as WAI-ARIA describes it. */

import { Component, h } from "preact";
import type { Target } from "../../api/agents";
import { requests, sleep } from "../../api/client";
import { reason } from "../../api/problem";
import { typingDelay } from "../../lib/pace";
import { plural } from "../../lib/time";
import { CommandDialog } from "../command_dialog";
import { Dialog } from "../dialog";
import { Icon } from "../kit/icon";
import { value } from "../parts";
import { type Entry, findEntries, fixedEntries } from "./palette_entries";

/** Time without typing after which the nodes are asked. */
const PAUSE = 100;

interface State {
    text: string;
    /** Agents and groups for the text. `null` while they are read. */
    found: Entry[] | null;
    problem: string;
    active: number;
    toRestart: Target | null;
}

export class Palette extends Component<{ close: () => void }, State> {
    state: State = { text: "", found: [], problem: "", active: 0, toRestart: null };
    private aborter = new AbortController();
    /** The user pressed Enter before the result arrived. */
    private wantsFirst = false;

    componentDidUpdate(): void {
        document.getElementById(`entry-${this.state.active}`)?.scrollIntoView({ block: "nearest" });
    }

    componentWillUnmount(): void {
        this.aborter.abort();
    }

    private entries(): Entry[] {
        const words = this.state.text.toLowerCase().split(/\s+/);
        const matches = ({ title, detail }: Entry) => words.every((word) => `${title} ${detail ?? ""}`.toLowerCase().includes(word));
        return [...fixedEntries().filter(matches), ...(this.state.found ?? [])];
    }

    private async search(text: string): Promise<void> {
        this.aborter.abort();
        this.aborter = new AbortController();
        const { signal } = this.aborter;
        this.wantsFirst = false;
        this.setState({ text, found: text.trim() ? null : [], problem: "", active: 0 });
        if (!text.trim()) return;
        try {
            await sleep(PAUSE + typingDelay(requests.inLastMinute(Date.now())), signal);
            const found = await findEntries(text.trim(), signal);
            if (signal.aborted) return;
            this.setState({ found });
            if (this.wantsFirst) this.choose(found[0]);
        } catch (error) {
            if (!signal.aborted) this.setState({ found: [], problem: reason(error) });
        }
    }

    private choose(entry: Entry | undefined): void {
        const effect = entry?.effect;
        if (typeof effect === "object") this.setState({ toRestart: effect });
        else if (effect) {
            this.props.close();
            if (typeof effect === "string") location.hash = effect;
            else effect();
        }
    }

    private key(event: KeyboardEvent): void {
        const entries = this.entries();
        const { active, found } = this.state;
        const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
        if (event.isComposing || (!step && event.key !== "Enter")) return;
        event.preventDefault();
        if (step) this.setState({ active: (active + step + entries.length) % Math.max(1, entries.length) });
        else if (entries.length === 0) this.wantsFirst = found === null;
        else this.choose(entries[active]);
    }

    render(): JSX.Element {
        const { text, found, problem, active, toRestart } = this.state;
        if (toRestart) return <CommandDialog kind="restart" target={toRestart} close={this.props.close} />;
        const entries = this.entries();
        const status = problem || (found === null ? "Searching…" : entries.length > 0 ? plural(entries.length, "result") : "No results.");
        return (
            <Dialog title="Search or run" class="palette" close={this.props.close}>
                <input
                    autofocus
                    autocomplete="off"
                    role="combobox"
                    aria-label="Page, action, agent or group"
                    aria-autocomplete="list"
                    aria-expanded="true"
                    aria-controls="entries"
                    aria-activedescendant={entries.length > 0 ? `entry-${active}` : undefined}
                    placeholder="Find a page, agent or group, or try “restart web”"
                    value={text}
                    onInput={(event) => void this.search(value(event))}
                    onKeyDown={(event) => this.key(event)}
                />
                <div id="entries" role="listbox" aria-label="Results">
                    {entries.map((entry, index) => (
                        // biome-ignore lint/a11y/useKeyWithClickEvents: the field has the focus, and handles the keys
                        <div key={`${entry.kind} ${entry.title} ${entry.detail}`} id={`entry-${index}`} role="option" tabIndex={-1} aria-selected={String(index === active)} onClick={() => this.choose(entry)}>
                            <Icon svg={entry.icon} />
                            <span>{entry.title} <span class="quiet">{entry.detail ?? ""}</span></span>
                            <small>{entry.kind}</small>
                        </div>
                    ))}
                </div>
                <footer>
                    <span role="status">{status}</span>
                    <span aria-hidden="true"><kbd>↑</kbd> <kbd>↓</kbd> select <kbd>Enter</kbd> open <kbd>Esc</kbd> close</span>
                </footer>
            </Dialog>
        );
    }
}
