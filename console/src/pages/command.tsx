/** One command with its progress, and the agents that it did not reach by cause. */

import { Component, h } from "preact";
import { get } from "../api/client";
import { steer } from "../api/commands";
import { Names } from "../api/names";
import { can } from "../api/permissions";
import type { Command, CommandDeliveries } from "../api/schema";
import { link } from "../lib/route";
import { count, plural } from "../lib/time";
import { countedPart, describe, reasonInWords } from "../lib/words";
import { Live } from "../ui/live";
import { notify, notifyFailure } from "../ui/notices";
import { Badge, Panel, Table, Time, value } from "../ui/parts";
import { Progress } from "./commands";

/** A part of the deliveries, and the number of all that match. */
type Part = Pick<CommandDeliveries, "deliveries" | "total">;

interface Data extends CommandDeliveries {
    failures: Part;
}

const SHOWN = 200;

/** Field that identifies the command in its events. */
const ID_FIELD: keyof CommandDeliveries["command"] = "id";

/** Failed deliveries that are read to count their causes. The page reads them again while the command makes progress. */
const FAILURES = 10_000;

export class CommandPage extends Component<{ id: string }, { stage: string }> {
    state = { stage: "" };
    private readonly names = new Names();

    private async load(signal: AbortSignal): Promise<Data> {
        const path = { command_id: this.props.id };
        const page = await get("GET /v1/commands/{command_id}", { path, query: { stage: this.state.stage, limit: SHOWN }, signal });
        await this.names.read(page.deliveries.map((delivery) => delivery.agent), signal);
        const { stages } = page.command;
        const hasFailures = ["failed", "unproven", "expired", "cancelled"].some((stage) => (stages[stage] ?? 0) > 0);
        if (!hasFailures) return { ...page, failures: { deliveries: [], total: 0 } };
        const query = { stage: "failed,unproven,expired,cancelled", limit: FAILURES };
        const failures = await get("GET /v1/commands/{command_id}", { path, query, signal });
        await this.names.read(failures.deliveries.map((delivery) => delivery.agent), signal);
        return { ...page, failures };
    }

    private async steer(action: "pause" | "resume" | "cancel"): Promise<void> {
        if (action === "cancel" && !window.confirm(`Cancel command ${this.props.id}? Agents that already got it still execute it.`)) return;
        try {
            await steer(Number(this.props.id), action);
            const words = { pause: "paused", resume: "resumed", cancel: "cancelled" };
            notify(`Command ${this.props.id} ${words[action]}.`);
        } catch (error) {
            notifyFailure(error);
        }
    }

    render(): JSX.Element {
        const { id } = this.props;
        return (
            <Live
                id={`${id} ${this.state.stage}`}
                kinds={["command"]}
                about={`"${ID_FIELD}":${id},`}
                load={(signal) => this.load(signal)}
                render={(data: Data) => this.shown(data)}
            />
        );
    }

    private shown({ command, deliveries, total, failures }: Data): JSX.Element {
        const button = (action: "pause" | "resume" | "cancel", name: string) => (
            <button key={action} type="button" class={action === "cancel" ? "danger" : ""} onClick={() => void this.steer(action)}>{name}</button>
        );
        const isOpen = command.rollout && !command.finished && can(`agent:${command.kind}`);
        return (
            <div>
                <header class="head">
                    <h1>{describe(command)}</h1>
                    <Badge state={command.state} />
                    {isOpen && command.state === "running" ? button("pause", "Pause") : null}
                    {isOpen && command.state === "paused" ? button("resume", "Resume") : null}
                    {isOpen ? button("cancel", "Cancel") : null}
                </header>
                {command.stopped_by ? <p class="why" role="status">Stopped: {reasonInWords(command.stopped_by)}.</p> : null}
                <Panel title="Progress">
                    <Progress command={command} />
                    <p class="quiet">
                        Command {command.id}, ordered by {command.issuer ?? "an unknown user"} <Time at={command.issued_at} />{planned(command)}.
                    </p>
                </Panel>
                {failures.total > 0 ? <Causes failures={failures} names={this.names} /> : null}
                <Panel title="Agents">
                    <select aria-label="State of the deliveries" value={this.state.stage} onChange={(event) => this.setState({ stage: value(event) })}>
                        <option value="">All states</option>
                        {Object.entries(command.stages).filter(([, number]) => number > 0).map(([stage, number]) => (
                            <option key={stage} value={stage}>{stage} ({count(number)})</option>
                        ))}
                    </select>
                    <Table
                        label="Agents of this command"
                        head={["Agent", "State", "Evidence", "Attempts", "Since"]}
                        empty="No agent is in this state."
                        rows={deliveries.map((delivery) => (
                            <tr key={delivery.agent}>
                                <td class="wrap"><a href={link(["agents", delivery.agent])}>{this.names.of(delivery.agent)}</a></td>
                                <td><Badge state={delivery.stage} /></td>
                                <td class="wrap">{reasonInWords(delivery.reason)}{delivery.answer ? `: ${delivery.answer}` : ""}</td>
                                <td>{delivery.attempts}</td>
                                <td><Time at={delivery.since} /></td>
                            </tr>
                        ))}
                    />
                    {total > deliveries.length ? <p class="quiet">{plural(total - deliveries.length, "more agent")}. Choose a state to see fewer.</p> : null}
                </Panel>
            </div>
        );
    }
}

function planned({ rollout }: Command): string {
    if (!rollout) return "";
    const parts = [
        rollout.canary ? `${plural(rollout.canary, "canary agent")} first` : "",
        rollout.max_in_flight ? `at most ${count(rollout.max_in_flight)} at the same time` : "",
        rollout.stop_after_failures ? `stops after ${rollout.stop_after_failures} failures` : "",
        rollout.offline === "wait" ? "waits for agents that are not connected" : "",
    ].filter(Boolean);
    return parts.length > 0 ? `; ${parts.join(", ")}` : "";
}

function Causes(props: { failures: Part; names: Names }): JSX.Element {
    const { names } = props;
    const { deliveries, total } = props.failures;
    const causes = new Map<string, string[]>();
    for (const { reason, answer, agent, stage } of deliveries) {
        const cause = [reasonInWords(reason) || stage, answer].filter(Boolean).join(": ");
        const agents = causes.get(cause);
        if (agents) agents.push(agent);
        else causes.set(cause, [agent]);
    }
    const sorted = [...causes].sort(([, a], [, b]) => b.length - a.length);
    const part = countedPart(deliveries.length, total);
    return (
        <Panel title="Not reached, by cause">
            <ul class="causes">
                {sorted.map(([cause, agents]) => (
                    <li key={cause}>
                        <b>{count(agents.length)}</b> {cause}
                        <span class="quiet"> (
                            {agents.slice(0, 5).map((agent, index) => <span key={agent}>{index > 0 ? ", " : ""}<a href={link(["agents", agent])}>{names.of(agent)}</a></span>)}
                            {agents.length > 5 ? ", …" : ""})
                        </span>
                    </li>
                ))}
            </ul>
            {part ? <p class="quiet">{part}</p> : null}
        </Panel>
    );
}
