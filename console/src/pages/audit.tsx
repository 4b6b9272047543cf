/** Who changed what, who logged in, and what was refused. */

import calendar from "bootstrap-icons/calendar-range.svg";
import journal from "bootstrap-icons/journal-text.svg";
import shield from "bootstrap-icons/shield-check.svg";
import { Component, h } from "preact";
import { get } from "../api/client";
import { readGroupChanges } from "../api/group_changes";
import type { GroupChange } from "../api/schema";
import { type AuditRow, concerns, rows } from "../lib/audit";
import { rangeOf, RANGES } from "../lib/days";
import { link } from "../lib/route";
import { local, plural } from "../lib/time";
import { Outcome } from "../ui/audit/outcome";
import { RetentionDialog } from "../ui/audit/retention";
import { Verification } from "../ui/audit/verification";
import { EmptyState } from "../ui/kit/empty_state";
import { Icon } from "../ui/kit/icon";
import { PageHeader } from "../ui/kit/page_header";
import { Live } from "../ui/live";
import { Table, value } from "../ui/parts";
import { UndoButton } from "../ui/undo_button";

/** Records in one request, and on the page. */
const PAGE = 1_000;
const SHOWN = 500;

interface Props {
    query: Record<string, string>;
}

interface Found {
    records: AuditRow[];
    total: number;
    /** Changes of groups, by log index. */
    changes: Map<number, GroupChange>;
}

/** Reads the records of a time range, the newest first. The text filter runs here, because it also finds kinds of changes. */
async function load(query: Record<string, string>, signal: AbortSignal): Promise<Found> {
    const { from, until } = rangeOf(query.time ?? "");
    const latest = await readGroupChanges(undefined, PAGE, signal);
    const changes = new Map(latest.map((change) => [change.index, change] as const));
    const found: AuditRow[] = [];
    for (let offset = 0; ; offset += PAGE) {
        const options = { query: { user: query.user, offset, limit: PAGE }, signal };
        const page = await get("GET /v1/audit", options);
        const [records, total] = [rows(page), page.total];
        const matches = (record: AuditRow) => {
            const at = Date.parse(record.at);
            return at >= from && at < until && concerns(record, query.object ?? "");
        };
        found.push(...records.filter(matches));
        const last = records[records.length - 1];
        const isEnd = !last || Date.parse(last.at) < from || offset + PAGE >= total;
        if (isEnd || found.length >= SHOWN) return { records: found.slice(0, SHOWN), total: isEnd ? found.length : total, changes };
    }
}

interface State {
    dialog: "retention" | "verification" | null;
}

export class AuditPage extends Component<Props, State> {
    state: State = { dialog: null };

    private set(name: string, text: string): void {
        location.replace(link(["audit"], { ...this.props.query, [name]: text }));
    }

    render(): JSX.Element {
        const { query } = this.props;
        const close = () => this.setState({ dialog: null });
        const input = (name: string, label: string) => (
            <input
                id={name === "object" ? "search" : name}
                type="search"
                placeholder={label}
                aria-label={label}
                value={query[name] ?? ""}
                onChange={(event) => this.set(name, value(event).trim())}
            />
        );
        return (
            <div>
                <PageHeader title="Audit" about="Who changed what, when, and with what outcome.">
                    <button type="button" onClick={() => this.setState({ dialog: "retention" })}><Icon svg={calendar} />Retention</button>
                    <button type="button" onClick={() => this.setState({ dialog: "verification" })}><Icon svg={shield} />Verify</button>
                </PageHeader>
                <div class="filters" role="search">
                    <div class="choice" role="group" aria-label="Time">
                        {RANGES.map(([name, label]) => (
                            <button key={name} type="button" aria-pressed={(query.time ?? "") === name ? "true" : "false"} onClick={() => this.set("time", name)}>{label}</button>
                        ))}
                    </div>
                    {input("object", "Action, object or address")}
                    {input("user", "User")}
                    <button type="button" aria-pressed={query.object === "restart" ? "true" : "false"} onClick={() => this.set("object", query.object === "restart" ? "" : "restart")}>Restarts only</button>
                </div>
                <Live
                    id={link([], query)}
                    kinds={["command", "group", "security", "node"]}
                    load={(signal) => load(query, signal)}
                    render={({ records, total, changes }: Found) => (
                        <div>
                            <Table
                                label="Audit log"
                                head={["Time", "What happened", "Outcome", "Address", ""]}
                                empty={
                                    <EmptyState icon={journal} title="No matching records" text="Widen the time range or remove a filter.">
                                        <a class="button" href={link(["audit"])}>Show all records</a>
                                    </EmptyState>
                                }
                                rows={records.map((record) => row(record, changes.get(record.index)))}
                            />
                            {total > records.length ? <p class="quiet">Showing the latest {plural(records.length, "record")}. Filter by time or user to find older ones.</p> : null}
                        </div>
                    )}
                />
                {this.state.dialog === "retention" ? <RetentionDialog close={close} /> : null}
                {this.state.dialog === "verification" ? <Verification close={close} /> : null}
            </div>
        );
    }
}

function row(record: AuditRow, change: GroupChange | undefined): JSX.Element {
    return (
        <tr key={`${record.index} ${record.user} ${record.sequence}`}>
            <td><time dateTime={record.at}>{local(record.at)}</time></td>
            <td class="wrap">{record.sentence}</td>
            <td><Outcome of={record} /></td>
            <td>{record.address ?? ""}</td>
            <td class="right">{change && change.user === record.user && !record.refused ? <UndoButton change={change} /> : null}</td>
        </tr>
    );
}
