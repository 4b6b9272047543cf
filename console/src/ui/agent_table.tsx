/** The list of agents. It renders only the visible rows, so 100,000 agents cost no more than 100. */

import { Component, h } from "preact";
import * as agents from "../api/agents";
import { requests } from "../api/client";
import { Problem, problemFrom } from "../api/problem";
import type { Agent } from "../api/lists";
import { follow } from "../api/watch";
import { Column, searchOf, selectOf, widthsOf } from "../lib/columns";
import { refreshDelay } from "../lib/pace";
import { link } from "../lib/route";
import { Rows } from "../lib/rows";
import { count } from "../lib/time";
import { AgentRow } from "./agent_row";
import { Failure } from "./live";
import { notifyFailure } from "./notices";
import { checked } from "./parts";

const ROW_HEIGHT = 34;

/** Time after which relative times change. */
const TICK = 10_000;

/** Width of the check boxes, in pixels. */
const CHECK_WIDTH = 36;

/** Room for a scroll bar that appears after the list was measured, in pixels. */
const SCROLL_BAR = 16;

/** Time without typing after which the result of a search is read again, from the leader. */
const SETTLED = 1_000;

/** Time after which a failed request is repeated. */
const RETRY = 5_000;

/** Rows above and below the visible part that are also rendered. At the top of the list, there are only those below. */
const MARGIN = 8;

export interface Selection {
    /** Selected agents by id, or `null` for all that match. */
    ids: Set<string> | null;
}

interface Props {
    q: string;
    search: string;
    sort: string;
    columns: Column[];
    selection: Selection;
    /** Scroll position at which the list begins. */
    top: number;
    /** Stands in place of a list without agents. */
    empty: JSX.Element;
    scrolled: (top: number) => void;
    select: (selection: Selection) => void;
    sortBy: (sort: string) => void;
    /** Gets the number of agents that match, and the first of them. */
    counted: (total: number, first: Agent | undefined) => void;
}

interface State {
    top: number;
    height: number;
    width: number;
    active: number;
    problem: Problem | null;
}

export class AgentTable extends Component<Props, State> {
    state: State = { top: this.props.top, height: 600, width: 0, active: -1, problem: null };
    private rows = this.source(this.props);
    /** Rows for changed properties. The old ones stay on the page until these arrive. */
    private next: Rows<Agent> | null = null;
    /** Whether `next` has other agents, or another order. Then the list begins at the top. */
    private isOther = false;
    /** Search of the rows on the page. */
    private search = this.props.search;
    /** Row that the user selected last. A range begins there. */
    private anchor: agents.Position | null = null;
    /** Length of the longest text that each column has shown. It only grows, so that the columns do not jump. */
    private readonly longest: Record<string, number> = {};
    private box: HTMLElement | undefined;
    private end: () => void = () => undefined;
    private timer: number | undefined;
    private later: number | undefined;
    private lastRefresh = Date.now();
    private readonly resized = () => this.measure();
    private readonly toggled = (index: number, isRange: boolean) => void this.toggle(index, isRange);

    /** `isTyped`: whether the user types the search. Then the node answers without asking the leader, which is faster. */
    private source({ q, search, sort, columns }: Props, isTyped = false): Rows<Agent> {
        const select = selectOf(columns);
        const start = Date.now();
        const rows: Rows<Agent> = new Rows(
            async (offset, limit, signal) => {
                const stale = isTyped && Date.now() - start < SETTLED;
                const options = { offset, limit, select, signal, stale, ...(sort ? { sort } : {}) };
                const { items, total } = await agents.page({ q, search: searchOf(search, columns) }, options);
                return { rows: items, total };
            },
            (error) => this.changed(rows, error ? problemFrom(error) : null),
        );
        return rows;
    }

    private changed(rows: Rows<Agent>, problem: Problem | null): void {
        if (rows === this.next) {
            this.rows.end();
            this.rows = rows;
            this.next = null;
            this.search = this.props.search;
            if (this.isOther) {
                this.anchor = null;
                this.props.scrolled(0);
                if (this.box) this.box.scrollTop = 0;
                this.setState({ top: 0, active: document.activeElement === this.box ? 0 : -1 });
            }
        } else if (rows !== this.rows) return;
        this.setState({ problem });
        if (problem?.isTemporary) this.planIn(RETRY);
        if (rows.total !== null && !this.next) this.props.counted(rows.total, rows.at(0));
    }

    componentDidMount(): void {
        const { box, props: { top } } = this;
        this.setState({ height: box?.clientHeight ?? this.state.height, width: box?.clientWidth ?? 0 }, () => box?.scrollTo(0, top));
        const { from, to } = this.visible(top);
        this.rows.show(from, to);
        window.addEventListener("resize", this.resized);
        this.end = follow(["agent", "session"], () => this.scheduleRefresh());
    }

    componentWillReceiveProps(next: Props): void {
        const { q, search, sort, columns } = this.props;
        const isTyped = next.search !== search;
        const isOther = isTyped || next.q !== q || next.sort !== sort || (search !== "" && next.columns !== columns);
        if (!isOther && next.columns === columns) return;
        this.isOther = isOther || (this.next !== null && this.isOther);
        this.next?.end();
        this.next = this.source(next, isTyped);
        const { from, to } = this.visible(this.isOther ? 0 : this.state.top);
        this.next.show(from, to);
        if (isTyped) this.planIn(SETTLED);
    }

    componentWillUnmount(): void {
        this.end();
        this.rows.end();
        this.next?.end();
        window.clearTimeout(this.timer);
        window.clearTimeout(this.later);
        window.removeEventListener("resize", this.resized);
    }

    private scheduleRefresh(): void {
        if (this.timer !== undefined) return;
        const now = Date.now();
        this.timer = window.setTimeout(() => {
            this.timer = undefined;
            this.lastRefresh = Date.now();
            if (this.next) return this.scheduleRefresh(); // A refresh would delay the rows that are on their way.
            const { from, to } = this.visible(this.state.top);
            void this.rows.refresh(from, to);
        }, refreshDelay(now, this.lastRefresh, requests.inLastMinute(now)));
    }

    private planIn(delay: number): void {
        window.clearTimeout(this.later);
        this.later = window.setTimeout(() => this.scheduleRefresh(), delay);
    }

    private measure(): void {
        if (this.box) this.setState({ height: this.box.clientHeight, width: this.box.clientWidth });
    }

    private visible(top: number): { from: number; to: number } {
        const total = this.rows.total ?? Infinity;
        const first = Math.min(total, Math.floor(top / ROW_HEIGHT));
        const from = Math.max(0, first - MARGIN);
        return { from, to: Math.max(from + 1, Math.min(total, first + Math.ceil(this.state.height / ROW_HEIGHT) + MARGIN)) };
    }

    private scrolled(): void {
        const top = this.box?.scrollTop ?? 0;
        const { from, to } = this.visible(top);
        this.rows.show(from, to);
        this.setState({ top });
        this.props.scrolled(top);
    }

    private key(event: KeyboardEvent): void {
        const total = this.rows.total ?? 0;
        const page = Math.max(1, Math.floor(this.state.height / ROW_HEIGHT) - 2);
        const steps: Record<string, number> = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, Home: -total, End: total };
        const agent = this.rows.at(this.state.active);
        if (event.target !== this.box) return;
        if (event.key in steps) {
            event.preventDefault();
            const [from, to] = [this.state.active, Math.max(0, Math.min(total - 1, this.state.active + (steps[event.key] ?? 0)))];
            this.activate(to);
            if (event.shiftKey && event.key.startsWith("Arrow")) this.mark([from, to].flatMap((index) => this.rows.at(index)?.id ?? []), true);
        } else if (event.key === "Enter" && agent) location.hash = link(["agents", agent.id]);
        else if (event.key === " " && agent) {
            event.preventDefault();
            this.toggled(this.state.active, event.shiftKey);
        }
    }

    /** Moves the focus into the list, to its first row. */
    enter(): void {
        this.box?.focus();
        this.activate(0);
    }

    private activate(active: number): void {
        this.setState({ active });
        const { box } = this;
        if (!box) return;
        const [top, bottom] = [active * ROW_HEIGHT, (active + 2) * ROW_HEIGHT];
        if (top < box.scrollTop) box.scrollTop = top;
        else if (bottom > box.scrollTop + box.clientHeight) box.scrollTop = bottom - box.clientHeight;
    }

    /** Selects or deselects a row. With `isRange`, the rows from the previous one to it get the same state. */
    private async toggle(index: number, isRange: boolean): Promise<void> {
        const { rows, anchor, props: { q, search, sort, columns, selection } } = this;
        const id = rows.at(index)?.id;
        if (!id || !selection.ids) return;
        const isSelected = !selection.ids.has(id);
        this.anchor = { index, id };
        this.mark([id], isSelected);
        if (!isRange || !anchor || this.next) return;
        try {
            const ids = await agents.idsBetween({ q, search: searchOf(search, columns) }, sort, [anchor, this.anchor], (row) => rows.at(row)?.id);
            if (rows === this.rows && !this.next && this.box) this.mark(ids, isSelected);
        } catch (error) {
            notifyFailure(error);
        }
    }

    private mark(changed: string[], isSelected: boolean): void {
        if (this.props.selection.ids === null) return;
        const ids = new Set(this.props.selection.ids);
        changed.forEach((id) => (isSelected ? ids.add(id) : ids.delete(id)));
        this.props.select({ ids });
    }

    render(): JSX.Element {
        const { problem } = this.state;
        const { total } = this.rows;
        const isBusy = this.next !== null || (total === null && !problem);
        return (
            <div class="agent-list" aria-busy={isBusy ? "true" : "false"}>
                <div>{problem ? <Failure problem={problem} hasData={total !== null} retry={() => this.scheduleRefresh()} /> : null}</div>
                {problem && total === null ? null : total === 0 ? this.props.empty : this.table(total)}
            </div>
        );
    }

    private table(total: number | null): JSX.Element {
        const { columns, selection } = this.props;
        const { active } = this.state;
        const { from, to } = this.visible(this.state.top);
        const rows = Array.from({ length: to - from }, (_, index) => this.row(from + index));
        const isAll = selection.ids === null;
        const widths = this.widths(from, to);
        const width = widths.reduce((sum, one) => sum + one, CHECK_WIDTH);
        return (
            <div
                class="agents"
                ref={(box) => (this.box = box as HTMLElement | undefined)}
                onScroll={() => this.scrolled()}
                onKeyDown={(event: KeyboardEvent) => this.key(event)}
                tabIndex={0}
                role="region"
                aria-label="Agents. Use the arrow keys to move, Enter to open, Space to select, Shift for a range."
            >
                <table style={{ minWidth: `${width}px` }} aria-rowcount={(total ?? 0) + 1}>
                    <thead>
                        <tr aria-rowindex={1}>
                            <th class="check" scope="col">
                                <input
                                    type="checkbox"
                                    aria-label={`Select all ${count(total ?? 0)} matching agents`}
                                    title="Select all matching agents"
                                    checked={isAll}
                                    onChange={(event) => this.props.select({ ids: checked(event) ? null : new Set() })}
                                />
                            </th>
                            {columns.map((column, index) => this.heading(column, widths[index]))}
                        </tr>
                    </thead>
                    <tbody>
                        <tr key="above" class="space" aria-hidden="true" style={{ height: `${from * ROW_HEIGHT}px` }} />
                        {rows}
                        <tr key="below" class="space" aria-hidden="true" style={{ height: `${((total ?? to) - to) * ROW_HEIGHT}px` }} />
                    </tbody>
                </table>
                <span class="hidden" role="status">{active >= 0 ? this.rows.at(active)?.name ?? "" : ""}</span>
            </div>
        );
    }

    private widths(from: number, to: number): number[] {
        const { columns } = this.props;
        for (let index = from; index < to; index += 1) {
            const agent = this.rows.at(index);
            if (agent) for (const { id, text } of columns) this.longest[id] = Math.max(this.longest[id] ?? 0, text(agent).length);
        }
        return widthsOf(columns, this.longest, this.state.width - CHECK_WIDTH - SCROLL_BAR);
    }

    private heading(column: Column, width: number): JSX.Element {
        const field = column.fields[0] ?? "id";
        const { sort } = this.props;
        const order = sort === field ? "ascending" : sort === `-${field}` ? "descending" : "none";
        const next = order === "ascending" ? `-${field}` : order === "descending" ? "" : field;
        return (
            <th key={column.id} scope="col" aria-sort={order} class={`c-${column.id}`} style={{ width: column.width ? `${width}px` : "auto" }}>
                <button type="button" class="plain" onClick={() => this.props.sortBy(next)}>
                    {column.title}<span aria-hidden="true">{order === "ascending" ? " ▲" : order === "descending" ? " ▼" : ""}</span>
                </button>
            </th>
        );
    }

    private row(index: number): JSX.Element {
        const agent = this.rows.at(index);
        const { ids } = this.props.selection;
        return (
            <AgentRow
                key={`row-${index}`}
                index={index}
                agent={agent}
                columns={this.props.columns}
                search={this.search}
                isSelected={agent !== undefined && (ids === null || ids.has(agent.id))}
                isFixed={ids === null}
                isActive={index === this.state.active}
                toggle={this.toggled}
                tick={Math.floor(Date.now() / TICK)}
            />
        );
    }
}
