/** The list of agents with search, filters and actions. The filters are part of the address. */

import { Component, h } from "preact";
import { FIXED_CHOICES, readChoices, readLabels, readOutdated } from "../api/agent_choices";
import type { Target } from "../api/agents";
import { requests } from "../api/client";
import type { Agent } from "../api/lists";
import { can } from "../api/permissions";
import { type Chip, type Choice, parseTyped, withChips } from "../lib/agents/chips";
import { storedPlace, storePlace } from "../lib/agents/place";
import type { View } from "../lib/agents/views";
import { chosenColumns, type Column, columnsFor, columnsOf, keepColumns, searchOf, selectOf } from "../lib/columns";
import { typingDelay } from "../lib/pace";
import { type AgentFilter, filterOf, toQuery, valuesOf } from "../lib/query";
import { link } from "../lib/route";
import { count, plural } from "../lib/time";
import { Actions } from "../ui/actions";
import { AgentTable, type Selection } from "../ui/agent_table";
import { EmptyList } from "../ui/agents/empty_list";
import { toCsv } from "../ui/agents/export";
import { FilterHints } from "../ui/agents/filter_hints";
import { RegistrationDialog } from "../ui/agents/key_dialog";
import { ColumnMenu, ViewMenu } from "../ui/agents/list_menus";
import { Menu } from "../ui/agents/menu";
import { SearchBox } from "../ui/agents/search_box";
import { download } from "../ui/kit/download";
import { PageHeader } from "../ui/kit/page_header";
import { notify, notifyFailure } from "../ui/notices";

interface Props {
    query: Record<string, string>;
    /** Changes when the user opens a link. The page itself changes the address without it. */
    visit: number;
}

/** What the address and the entry in the browser's history determine. */
interface Visit {
    /** Text in the search box. `search` follows it. */
    text: string;
    search: string;
    filter: AgentFilter;
    sort: string;
    selection: Selection;
    isRegistering: boolean;
}

interface State extends Visit {
    /** The columns that the user chose. The filter can replace some: see `columns()`. */
    columns: Column[];
    outdated: Chip | null;
    choices: Choice[];
    hasAllLabels: boolean;
    total: number | null;
    exported: number | null;
}

/** Time without a change after which the address of the page follows. Browsers do much when it changes. */
const ADDRESS_DELAY = 300;

const NONE: Selection = { ids: new Set() };

function visitOf(query: Record<string, string>): Visit {
    const { search = "", sort = "", register } = query;
    return { text: search, search, filter: filterOf(query), sort, selection: { ids: new Set(storedPlace().selected) }, isRegistering: Boolean(register) };
}

export class AgentsPage extends Component<Props, State> {
    state: State = { ...visitOf(this.props.query), columns: columnsOf(chosenColumns()), outdated: null, choices: FIXED_CHOICES, hasAllLabels: true, total: null, exported: null };
    private table: AgentTable | undefined;
    private timer: number | undefined;
    private addressing: number | undefined;
    private top = storedPlace().top;
    /** First agent of the list, or `null` until the list fits to what the user typed. */
    private first: Agent | null | undefined = null;
    private opensFirst = false;
    private shown: Column[] = [];
    /** A click or Enter may lead to another page, so a change that waits is stored before. */
    private readonly beforeLeaving = (event: Event) => {
        if (this.addressing !== undefined && (!(event instanceof KeyboardEvent) || event.key === "Enter")) this.store();
    };

    componentDidMount(): void {
        for (const type of ["click", "keydown"]) window.addEventListener(type, this.beforeLeaving, true);
        void this.loadChoices();
        void readOutdated().then((outdated) => this.setState({ outdated }), () => undefined);
    }

    componentWillReceiveProps(next: Props): void {
        if (next.visit === this.props.visit) return;
        this.clearTimers();
        this.top = storedPlace().top;
        this.setState(visitOf(next.query));
    }

    componentWillUnmount(): void {
        this.clearTimers();
        for (const type of ["click", "keydown"]) window.removeEventListener(type, this.beforeLeaving, true);
    }

    private clearTimers(): void {
        window.clearTimeout(this.timer);
        window.clearTimeout(this.addressing);
        this.addressing = undefined;
    }

    /** Without suggestions, the user can still type each filter. */
    private async loadChoices(): Promise<void> {
        const [others, labels] = await Promise.all([readChoices().catch(() => FIXED_CHOICES), readLabels().catch(() => null)]);
        const hadLabels = this.state.choices.some(({ key }) => key === "label");
        this.setState({ choices: [...others, ...(labels?.choices ?? [])], hasAllLabels: labels?.isComplete ?? true });
        // Other columns can match other agents, so they stay while all agents that match are selected.
        if (!labels?.choices.length || hadLabels || this.state.selection.ids === null) return;
        const columns = columnsOf(chosenColumns(true));
        if (selectOf(columns) !== selectOf(this.state.columns)) this.setState({ columns });
    }

    /** Returns the columns of the list. Equal columns stay the same array, because the table reads its rows again for a new one. */
    private columns(): Column[] {
        const columns = columnsFor(this.state.columns, valuesOf(this.state.filter, "status"));
        if (columns.length !== this.shown.length || columns.some((column, index) => column !== this.shown[index])) this.shown = columns;
        return this.shown;
    }

    private query(): Record<string, string> {
        const { search, sort, filter } = this.state;
        const pairs = Object.entries({ search, ...filter, sort }).filter((pair): pair is [string, string] => Boolean(pair[1]));
        return Object.fromEntries(pairs);
    }

    /** Changes the list and the address, without a new entry in the history of the browser. */
    private set(change: Partial<Visit>): void {
        const { search = this.state.search, filter = this.state.filter } = change;
        const keepsAgents = search === this.state.search && filter === this.state.filter;
        this.setState({ ...this.state, ...(keepsAgents ? {} : { selection: NONE }), ...change });
        this.storeSoon();
    }

    private storeSoon(): void {
        window.clearTimeout(this.addressing);
        this.addressing = window.setTimeout(() => this.store(), ADDRESS_DELAY);
    }

    private store(): void {
        window.clearTimeout(this.addressing);
        this.addressing = undefined;
        storePlace(this.query(), this.top, this.state.selection.ids);
    }

    /** The search covers the columns, so other columns can match other agents. */
    private setColumns(ids: string[]): void {
        keepColumns(ids);
        this.setState({ columns: columnsOf(ids), selection: this.state.search ? NONE : this.state.selection });
    }

    private openView({ query, columns }: View): void {
        if (columns) this.setColumns(columns);
        location.hash = link(["agents"], query);
    }

    private type(text: string, filter: AgentFilter): void {
        const { search, draft } = parseTyped(text);
        if (draft && !parseTyped(this.state.text).draft) void this.loadChoices();
        if (search !== this.state.search || toQuery(filter) !== toQuery(this.state.filter)) this.first = null;
        this.opensFirst = false;
        window.clearTimeout(this.timer);
        const delay = filter === this.state.filter ? typingDelay(requests.inLastMinute(Date.now())) : 0;
        if (delay === 0) return this.set({ text, search, filter });
        this.setState({ text });
        this.timer = window.setTimeout(() => this.set({ search }), delay);
    }

    /** Enter opens the first agent, also if the list is still on its way. The arrow key leads into the list. */
    private key(event: KeyboardEvent): void {
        if (event.key === "Enter") {
            this.opensFirst = true;
            this.openFirst();
        } else if (event.key === "ArrowDown") {
            event.preventDefault();
            this.table?.enter();
        }
    }

    private openFirst(): void {
        if (!this.opensFirst || this.first === null) return;
        this.opensFirst = false;
        if (!this.first) return;
        this.store(); // so that the user can go back to this list
        location.hash = link(["agents", this.first.id]);
    }

    private counted(total: number, first: Agent | undefined): void {
        this.first = parseTyped(this.state.text).search === this.state.search ? first : null;
        if (total !== this.state.total) this.setState({ total });
        this.openFirst();
    }

    private target(): Target {
        const { search, filter, selection, total } = this.state;
        const ids = selection.ids ? [...selection.ids] : null;
        // The command list and the audit log name a whole group.
        const group = this.state.choices.find(({ key, value }) => key === "group" && value === filter.group)?.value;
        const isGroup = group && !ids && !search && Object.keys(filter).length === 1;
        return { ids, group: isGroup ? group : undefined, q: toQuery(filter), search: searchOf(search, this.columns()), label: plural(ids ? ids.length : total ?? 0, "agent") };
    }

    private async exportAll(): Promise<void> {
        const { sort } = this.state;
        this.setState({ exported: 0 });
        try {
            const [file, agents] = await toCsv({ ...this.target(), ids: null }, this.columns(), sort, (exported) => this.setState({ exported }));
            download(file, "agents.csv");
            notify(`${plural(agents, "agent")} exported.`);
        } catch (error) {
            notifyFailure(error);
        } finally {
            this.setState({ exported: null });
        }
    }

    render(): JSX.Element {
        const { text, search, filter, sort, selection, choices, hasAllLabels, isRegistering } = this.state;
        const q = toQuery(filter);
        return (
            <div class="fill">
                {this.header(Boolean(q || search))}
                <SearchBox text={text} filter={filter} choices={choices} hasAllLabels={hasAllLabels} change={(...next) => this.type(...next)} pressed={(event) => this.key(event)} />
                <div class="list-bar">{this.bar()}</div>
                <AgentTable
                    key={String(this.props.visit)}
                    ref={(table: AgentTable | undefined) => (this.table = table ?? this.table)}
                    q={q}
                    search={search}
                    sort={sort}
                    columns={this.columns()}
                    selection={selection}
                    top={this.top}
                    empty={<EmptyList search={search} hasFilter={Boolean(q)} clear={() => this.type("", {})} />}
                    select={(next) => this.set({ selection: next })}
                    sortBy={(next) => this.set({ sort: next })}
                    counted={(next, first) => this.counted(next, first)}
                    scrolled={(top) => {
                        this.top = top;
                        this.storeSoon();
                    }}
                />
                {isRegistering ? <RegistrationDialog close={() => this.set({ isRegistering: false })} /> : null}
            </div>
        );
    }

    private header(isFiltered: boolean): JSX.Element {
        const { columns, total, exported } = this.state;
        const shown = columns.map((column) => column.id);
        const found = total === null ? "" : `${count(total)}${isFiltered ? " found" : ""}`;
        return (
            <PageHeader title="Agents" detail={<span role="status">{exported === null ? found : `Exporting ${count(exported)}…`}</span>}>
                <ViewMenu current={{ query: this.query(), columns: shown }} open={(view) => this.openView(view)} />
                <ColumnMenu shown={shown} set={(ids) => this.setColumns(ids)} />
                <Menu title="More">
                    <button type="button" class="plain item" disabled={exported !== null || !total} onClick={() => void this.exportAll()}>Export CSV</button>
                    {can("agent:create") ? <button type="button" class="plain item" onClick={() => this.set({ isRegistering: true })}>Register manually</button> : null}
                    {can("agent:import") ? <a class="item" href={link(["import"])}>Import from a manager</a> : null}
                </Menu>
                {can("agent:create") ? <a class="button primary" href={link(["add-agent"])}>Add agent</a> : null}
            </PageHeader>
        );
    }

    /** The actions take the place of the hints, so that no row moves under the mouse. */
    private bar(): JSX.Element {
        const { search, filter, choices, outdated, selection, total } = this.state;
        const selected = selection.ids ? selection.ids.size : total ?? 0;
        const type = (text: string, next: AgentFilter) => {
            this.type(text, next);
            document.getElementById("search")?.focus();
        };
        if (selected === 0) {
            return <FilterHints search={search} filter={filter} choices={choices} outdated={outdated} take={(chip, rest = "") => type(rest, withChips(filter, [chip]))} begin={(key) => type(`${search} ${key}:`.trimStart(), filter)} />;
        }
        return (
            <div class="selection" role="region" aria-label="Actions for selected agents">
                <b>{plural(selected, "agent")} selected</b>
                <Actions target={this.target()} removed={() => this.set({ selection: NONE })} />
                <button type="button" class="plain" onClick={() => this.set({ selection: NONE })}>Clear selection</button>
            </div>
        );
    }
}
