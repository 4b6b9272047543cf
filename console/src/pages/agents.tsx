/** The list of agents with search, filters and actions. The filters are part of the address. */

import { Component, h } from "preact";
import { all, sortedIds, Target } from "../api/agents";
import { requests } from "../api/client";
import { reason } from "../api/problem";
import type { Agent } from "../api/lists";
import { COLUMNS, chosenColumns, Column, keepColumns, searchOf, selectOf } from "../lib/columns";
import { line } from "../lib/csv";
import { typingDelay } from "../lib/pace";
import { AgentFilter, toQuery } from "../lib/query";
import { link } from "../lib/route";
import { count, plural } from "../lib/time";
import { arrange } from "../lib/whole_list";
import { Actions } from "../ui/actions";
import { AgentFilters } from "../ui/agent_filters";
import { AgentTable, Selection } from "../ui/agent_table";
import { notify, notifyFailure } from "../ui/notices";
import { value } from "../ui/parts";

interface Props {
    query: Record<string, string>;
    /** Changes when the user opens a link. The page itself changes the address without it. */
    visit: number;
}

interface State {
    search: string;
    filter: AgentFilter;
    sort: string;
    columns: Column[];
    selection: Selection;
    total: number | null;
    exported: number | null;
}

/** Time without a change after which the address of the page follows. Browsers do much when it changes. */
const ADDRESS_DELAY = 300;

export class AgentsPage extends Component<Props, State> {
    state: State = {
        search: this.props.query.search ?? "",
        filter: filterOf(this.props.query),
        sort: this.props.query.sort ?? "",
        columns: columnsOf(chosenColumns()),
        selection: { ids: new Set() },
        total: null,
        exported: null,
    };
    private timer: number | undefined;
    private addressing: number | undefined;
    private typed = this.state.search;
    /** First agent of the list, or `null` until the list fits to what the user typed. */
    private first: Agent | null | undefined = null;
    private opensFirst = false;

    componentWillReceiveProps(next: Props): void {
        if (next.visit === this.props.visit) return;
        this.typed = next.query.search ?? "";
        this.setState({ search: this.typed, filter: filterOf(next.query), sort: next.query.sort ?? "", selection: { ids: new Set() } });
    }

    componentWillUnmount(): void {
        window.clearTimeout(this.timer);
        window.clearTimeout(this.addressing);
    }

    private query(): Record<string, string> {
        const { search, sort, filter } = this.state;
        const pairs = Object.entries({ search, ...filter, sort }).filter((pair): pair is [string, string] => Boolean(pair[1]));
        return Object.fromEntries(pairs);
    }

    /** Changes the list and the address, without a new entry in the history of the browser. */
    private set(change: Partial<Pick<State, "search" | "filter" | "sort">>): void {
        const keepsAgents = change.search === undefined && change.filter === undefined;
        const selection = keepsAgents ? this.state.selection : { ids: new Set<string>() };
        this.setState({ ...this.state, ...change, selection });
        window.clearTimeout(this.addressing);
        this.addressing = window.setTimeout(() => this.showAddress(), ADDRESS_DELAY);
    }

    /** The search covers the columns, so other columns can match other agents. */
    private setColumns(columns: Column[]): void {
        const { search, selection } = this.state;
        this.setState({ columns, selection: search ? { ids: new Set() } : selection });
    }

    private showAddress(): void {
        history.replaceState(null, "", link(["agents"], this.query()));
    }

    private type(text: string): void {
        this.typed = text;
        this.first = null;
        this.opensFirst = false;
        window.clearTimeout(this.timer);
        const delay = typingDelay(requests.inLastMinute(Date.now()));
        if (delay === 0) this.set({ search: text });
        else this.timer = window.setTimeout(() => this.set({ search: text }), delay);
    }

    /** Enter opens the first agent, also if the list is still on its way. The arrow key leads into the list. */
    private key(event: KeyboardEvent): void {
        if (event.key === "Enter") {
            this.opensFirst = true;
            this.openFirst();
        } else if (event.key === "ArrowDown") {
            event.preventDefault();
            document.querySelector<HTMLElement>(".agents")?.focus();
        }
    }

    private openFirst(): void {
        if (!this.opensFirst || this.first === null) return;
        this.opensFirst = false;
        if (!this.first) return;
        this.showAddress(); // so that the user can go back to this list
        location.hash = link(["agents", this.first.id]);
    }

    private counted(total: number, first: Agent | undefined): void {
        this.first = this.typed === this.state.search ? first : null;
        if (total !== this.state.total) this.setState({ total });
        this.openFirst();
    }

    private clear(): void {
        this.typed = "";
        this.set({ filter: {}, search: "" });
    }

    private target(): Target {
        const { search, filter, columns, selection, total } = this.state;
        const ids = selection.ids ? [...selection.ids] : null;
        return { ids, q: toQuery(filter), search: searchOf(search, columns), label: plural(ids ? ids.length : total ?? 0, "agent") };
    }

    private async exportAll(): Promise<void> {
        const { columns, sort } = this.state;
        const target = { ...this.target(), ids: null };
        this.setState({ exported: 0 });
        try {
            const found = await all(target, selectOf(columns), (exported) => this.setState({ exported }));
            const agents = sort ? arrange(found, await sortedIds(target, sort)) : found;
            const lines = agents.map((agent) => line(columns.map((column) => column.text(agent))));
            const head = line(columns.map((column) => column.title));
            download(new Blob(["\uFEFF", head, ...lines], { type: "text/csv" }), "agents.csv");
            notify(`${plural(agents.length, "agent")} exported.`);
        } catch (error) {
            notifyFailure(error);
        } finally {
            this.setState({ exported: null });
        }
    }

    render(): JSX.Element {
        const { search, filter, sort, columns, selection, total, exported } = this.state;
        const q = toQuery(filter);
        const selected = selection.ids ? selection.ids.size : total ?? 0;
        const isFiltered = Boolean(q || search);
        return (
            <div class="fill">
                <header class="head">
                    <h1>Agents</h1>
                    <p class="total" role="status">{total === null ? "" : `${count(total)}${isFiltered ? " found" : ""}`}</p>
                    <button type="button" disabled={exported !== null || !total} onClick={() => void this.exportAll()}>
                        {exported === null ? "Export CSV" : `Exporting ${count(exported)}…`}
                    </button>
                    <ColumnMenu columns={columns} set={(next) => this.setColumns(next)} />
                </header>
                <div class="filters" role="search">
                    <input
                        id="search"
                        type="search"
                        placeholder="Search name, id, address, group…   ( / )"
                        aria-label="Search agents"
                        autocomplete="off"
                        autofocus
                        value={this.typed}
                        onInput={(event) => this.type(value(event))}
                        onKeyDown={(event: KeyboardEvent) => this.key(event)}
                    />
                    <AgentFilters filter={filter} set={(next) => this.set({ filter: next })} isFiltered={isFiltered} clear={() => this.clear()} />
                </div>
                {q ? <p class="query">As <code>q</code>: <code>{q}</code> <button type="button" class="plain" onClick={() => void copy(q)}>Copy</button></p> : null}
                {selected > 0
                    ? <div class="selection" role="region" aria-label="Actions for selected agents">
                        <b>{plural(selected, "agent")} selected</b>
                        <Actions target={this.target()} removed={() => this.setState({ selection: { ids: new Set() } })} />
                        <button type="button" class="plain" onClick={() => this.setState({ selection: { ids: new Set() } })}>Clear selection</button>
                    </div>
                    : null}
                <AgentTable
                    q={q}
                    search={search}
                    sort={sort}
                    columns={columns}
                    selection={selection}
                    select={(next) => this.setState({ selection: next })}
                    sortBy={(next) => this.set({ sort: next })}
                    counted={(next, first) => this.counted(next, first)}
                />
            </div>
        );
    }
}

function filterOf(query: Record<string, string>): AgentFilter {
    const { status, group, node, version, os, files, q } = query;
    const pairs = Object.entries({ status, group, node, version, os, files, q }).filter(([, item]) => item);
    return Object.fromEntries(pairs) as AgentFilter;
}

function columnsOf(ids: string[]): Column[] {
    return COLUMNS.filter((column) => !column.isOptional || ids.includes(column.id));
}

function ColumnMenu(props: { columns: Column[]; set: (columns: Column[]) => void }): JSX.Element {
    const shown = props.columns.map((column) => column.id);
    const toggle = (id: string) => {
        const next = shown.includes(id) ? shown.filter((other) => other !== id) : [...shown, id];
        keepColumns(next);
        props.set(columnsOf(next));
    };
    return (
        <details class="menu">
            <summary>Columns</summary>
            <div>
                {COLUMNS.filter((column) => column.isOptional).map((column) => (
                    <label key={column.id}>
                        <input type="checkbox" checked={shown.includes(column.id)} onChange={() => toggle(column.id)} /> {column.title}
                    </label>
                ))}
            </div>
        </details>
    );
}

export function download(blob: Blob, name: string): void {
    const address = URL.createObjectURL(blob);
    const anchor = document.createElement("a");
    anchor.href = address;
    anchor.download = name;
    anchor.click();
    setTimeout(() => URL.revokeObjectURL(address), 60_000);
}

async function copy(text: string): Promise<void> {
    try {
        await navigator.clipboard.writeText(text);
        notify("Copied.");
    } catch (error) {
        notifyFailure(`The browser did not copy the text: ${reason(error)}`);
    }
}
