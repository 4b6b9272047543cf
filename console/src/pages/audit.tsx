/** Who changed what, who logged in, and what was refused. */

import { Component, h } from "preact";
import { get } from "../api/client";
import { readGroupChanges } from "../api/group_changes";
import type { AuditRecord, GroupChange } from "../api/schema";
import { concerns, names, outcome, sentence } from "../lib/audit";
import { rangeOf, RANGES } from "../lib/days";
import { link } from "../lib/route";
import { local, plural } from "../lib/time";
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
    records: AuditRecord[];
    total: number;
    /** Changes of groups, by log index. */
    changes: Map<number, GroupChange>;
}

/** Reads the records of a time range, the newest first. The text filter runs here, because it also finds kinds of changes. */
async function load(query: Record<string, string>, signal: AbortSignal): Promise<Found> {
    const { from, until } = rangeOf(query.time ?? "");
    const latest = await readGroupChanges(undefined, PAGE, signal);
    const changes = new Map(latest.map((change) => [change.index, change] as const));
    const found: AuditRecord[] = [];
    for (let offset = 0; ; offset += PAGE) {
        const options = { query: { user: query.user, offset, limit: PAGE }, signal };
        const { deeds: records, total } = await get("GET /v1/audit", options);
        const matches = (record: AuditRecord) => {
            const at = Date.parse(record.at);
            return at >= from && at < until && concerns(record, query.object ?? "");
        };
        found.push(...records.filter(matches));
        const last = records[records.length - 1];
        const isEnd = !last || Date.parse(last.at) < from || offset + PAGE >= total;
        if (isEnd || found.length >= SHOWN) return { records: found.slice(0, SHOWN), total: isEnd ? found.length : total, changes };
    }
}

export class AuditPage extends Component<Props, {}> {
    private set(name: string, text: string): void {
        location.replace(link(["audit"], { ...this.props.query, [name]: text }));
    }

    render(): JSX.Element {
        const { query } = this.props;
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
                <header class="head"><h1>Audit</h1></header>
                <div class="filters" role="search">
                    <div class="choice" role="group" aria-label="Time">
                        {RANGES.map(([name, label]) => (
                            <button key={name} type="button" aria-pressed={(query.time ?? "") === name ? "true" : "false"} onClick={() => this.set("time", name)}>{label}</button>
                        ))}
                    </div>
                    {input("object", "Action, object or address, such as restart, agent 001 or group web")}
                    {input("user", "User")}
                    <button type="button" aria-pressed={query.object === "restart" ? "true" : "false"} onClick={() => this.set("object", query.object === "restart" ? "" : "restart")}>Restarts</button>
                </div>
                <Live
                    id={link([], query)}
                    kinds={["command", "group", "security", "node"]}
                    load={(signal) => load(query, signal)}
                    render={({ records, total, changes }: Found) => (
                        <div>
                            <Table
                                label="Audit log"
                                head={["Time", "User", "Address", "Change", "Result", ""]}
                                empty="No change matches. Choose a longer time, or remove a filter."
                                rows={records.map((record) => row(record, changes.get(record.index)))}
                            />
                            {total > records.length ? <p class="quiet">The newest {plural(records.length, "record")}. Choose a time or a user to see others.</p> : null}
                        </div>
                    )}
                />
            </div>
        );
    }
}

function row(record: AuditRecord, change: GroupChange | undefined): JSX.Element {
    return (
        <tr key={`${record.index} ${record.user} ${record.sequence}`}>
            <td><time dateTime={record.at}>{local(record.at)}</time></td>
            <td>{record.user}{record.run_as ? " (run_as)" : ""}</td>
            <td>{record.address ?? ""}</td>
            <td class="wrap">{sentence(record)} <span class="quiet">{names(record)}</span></td>
            <td class="wrap"><span class={record.refused && record.result !== "unchanged" ? "bad-text" : ""}>{outcome(record)}</span></td>
            <td class="right">{change && change.user === record.user && !record.refused ? <UndoButton change={change} /> : null}</td>
        </tr>
    );
}
