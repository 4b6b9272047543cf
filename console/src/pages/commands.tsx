/** Restarts, reconnects, upgrades and active responses, the newest first. */

import send from "bootstrap-icons/send.svg";
import { Component, h } from "preact";
import { get } from "../api/client";
import type { Command } from "../api/schema";
import { FAILED, failuresInWords, progressOf } from "../lib/progress";
import { link } from "../lib/route";
import { count, plural } from "../lib/time";
import { describe } from "../lib/words";
import { Actions } from "../ui/actions";
import { EmptyState } from "../ui/kit/empty_state";
import { PageHeader } from "../ui/kit/page_header";
import { Live } from "../ui/live";
import { Shares, Table, Time, value } from "../ui/parts";
import { CommandBadge } from "../ui/rollout/state_badge";

const SHOWN = 100;

const KINDS = ["restart", "reconnect", "upgrade", "configuration", "active_response"] as const;

export class CommandsPage extends Component<object, { kind: string; finished: string; triggered: string }> {
    state = { kind: "", finished: "", triggered: "false" };

    render(): JSX.Element {
        const { kind, finished, triggered } = this.state;
        const query = { kind: KINDS.find((name) => name === kind), finished: finished ? finished === "true" : undefined, triggered: triggered === "true", limit: SHOWN };
        const load = (signal: AbortSignal) => get("GET /v1/commands", { query, signal });
        const all = { ids: null, q: "", search: null, label: "all agents" };
        return (
            <div>
                <PageHeader title="Commands" about="Restarts, upgrades, staged changes and active responses, with the result for each agent.">
                    <Actions target={all} only={["restart", "upgrade"]} />
                </PageHeader>
                <div class="filters">
                    <select aria-label="Kind" value={kind} onChange={(event) => this.setState({ kind: value(event) })}>
                        <option value="">Kind: any</option>
                        {KINDS.map((name) => <option key={name} value={name}>{name.replace("_", " ")}</option>)}
                    </select>
                    <select aria-label="State" value={finished} onChange={(event) => this.setState({ finished: value(event) })}>
                        <option value="">State: any</option>
                        <option value="false">in progress</option>
                        <option value="true">ended</option>
                    </select>
                    <select aria-label="Origin" value={triggered} onChange={(event) => this.setState({ triggered: value(event) })}>
                        <option value="false">Issued by users</option>
                        <option value="true">Triggered by rules</option>
                    </select>
                </div>
                <Live
                    id={`${kind} ${finished} ${triggered}`}
                    kinds={["command"]}
                    load={load}
                    render={(data: { commands: Command[]; total: number }) => (
                        <div>
                            <Table
                                label="Commands"
                                head={["Command", "ID", "State", "Progress", "Issued by", "When"]}
                                empty={kind || finished || triggered === "true" ? "No command matches these filters." : noCommands()}
                                rows={data.commands.map(row)}
                            />
                            {data.total > SHOWN ? <p class="quiet">{plural(data.total - SHOWN, "older command")} not shown.</p> : null}
                        </div>
                    )}
                />
            </div>
        );
    }
}

function noCommands(): JSX.Element {
    return (
        <EmptyState icon={send} title="No commands yet" text="Restart or upgrade a few agents at a time, and see which ones have confirmed.">
            <a class="button" href={link(["agents"])}>Select agents</a>
        </EmptyState>
    );
}

function row(command: Command): JSX.Element {
    const [{ done }, failed] = [progressOf(command), failuresInWords((stage) => command.stages[stage] ?? 0)];
    return (
        <tr key={String(command.id)}>
            <td class="wrap"><a href={link(["commands", String(command.id)])}>{describe(command)}</a></td>
            <td>{command.id}</td>
            <td><CommandBadge command={command} /></td>
            <td>{count(done)} of {count(command.deliveries)}{failed ? <span class="bad-text">, {failed}</span> : null}</td>
            <td>{command.issuer ?? "–"}</td>
            <td><Time at={command.issued_at} /></td>
        </tr>
    );
}

/** A bar with the state of all deliveries of a command. */
export function Progress(props: { command: Command }): JSX.Element {
    const { done, open, held, cancelled } = progressOf(props.command);
    const shares = [
        { name: "confirmed", value: done },
        ...FAILED.map((name) => ({ name, value: props.command.stages[name] ?? 0 })),
        { name: "running", value: open },
        { name: "held", value: held },
        { name: "cancelled", value: cancelled },
    ];
    return <Shares shares={shares} label="Agents by progress" />;
}
