/** One command: its failures, its proofs, a cell for each agent, and the evidence of each. */

import { Component, h } from "preact";
import { get } from "../api/client";
import { type Steering, steer } from "../api/commands";
import { can } from "../api/permissions";
import type { Command, CommandDeliveries, CommandProgress, Delivery } from "../api/schema";
import { readWaves } from "../api/waves";
import { planInWords } from "../lib/groups/staging";
import { FAILED, progressOf, type Wave } from "../lib/progress";
import { link } from "../lib/route";
import { count, plural } from "../lib/time";
import { capitalized, describe, filesInWords, stopInWords } from "../lib/words";
import { ask } from "../ui/kit/confirmation";
import { PageHeader } from "../ui/kit/page_header";
import { Live } from "../ui/live";
import { notify, notifyFailure } from "../ui/notices";
import { Badge, Panel, Table, Time, value } from "../ui/parts";
import { EvidenceDialog, evidenceOf } from "../ui/rollout/evidence_dialog";
import { Causes, Proofs } from "../ui/rollout/reasons";
import { RetryDialog } from "../ui/rollout/retry_dialog";
import { AwaitedMembers, FailingAgents, Rollback, RollbackAgents, StagedChange } from "../ui/rollout/staged_change";
import { CommandBadge } from "../ui/rollout/state_badge";
import { Waves } from "../ui/rollout/waves";
import { WindowWait } from "../ui/rollout/windows";
import { Progress } from "./commands";

interface Data extends Pick<CommandProgress, "command" | "reasons"> {
    waves: Wave[];
    /** The first failed deliveries. */
    failures: Delivery[];
    /** The first deliveries of a staged change that are in flight. */
    open: Delivery[];
    /** The first deliveries of the table. */
    rows: Delivery[];
    windows: CommandDeliveries["windows"];
    rollback: CommandDeliveries["rollback"];
}

interface State {
    stage: string;
    /** Agent whose evidence is open. */
    agent: string | null;
    isRetrying: boolean;
}

const SHOWN = 100;

/** A command has no event when its window closes, or when an agent reports its files after a rollback. */
const REFRESH = 5_000;

/** Field that identifies the command in its events. */
const ID_FIELD: keyof CommandDeliveries["command"] = "id";

export class CommandPage extends Component<{ id: string }, State> {
    state: State = { stage: "", agent: null, isRetrying: false };

    private async load(signal: AbortSignal): Promise<Data> {
        const path = { command_id: this.props.id };
        const progress = await get("GET /v1/commands/{command_id}/progress", { path, signal });
        const { command, reasons } = progress;
        const read = async (stages: string[]) => {
            if (!stages.some((stage) => command.stages[stage] > 0)) return [];
            return (await get("GET /v1/commands/{command_id}", { path, query: { stage: stages as Delivery["stage"][], limit: SHOWN }, signal })).deliveries;
        };
        const { stage } = this.state;
        const others = stage ? [stage] : Object.keys(command.stages).filter((name) => !FAILED.includes(name));
        const needsHead = (command.stages.held > 0 && !command.finished) || command.configuration?.rolled_back;
        const [waves, failures, open, rest, head] = await Promise.all([
            readWaves(progress, signal),
            read(FAILED),
            read(command.configuration ? ["sent", "acknowledged"] : []),
            read(others),
            needsHead ? get("GET /v1/commands/{command_id}", { path, query: { limit: 1 }, signal }) : null,
        ]);
        // A delivery can fail between the two requests.
        const rows = stage ? rest : [...failures, ...rest.filter(({ agent }) => !failures.some((failure) => failure.agent === agent))];
        return { command, reasons, waves, failures, open, rows: rows.slice(0, SHOWN), windows: head?.windows, rollback: head?.rollback };
    }

    private async steer(action: Steering): Promise<void> {
        await steer(Number(this.props.id), action);
        notify(`Command ${this.props.id} ${{ pause: "paused", resume: "resumed", cancel: "cancelled", "override-windows": "now ignores maintenance windows" }[action]}.`);
    }

    render(): JSX.Element {
        const { id } = this.props;
        return (
            <Live
                id={`${id} ${this.state.stage}`}
                kinds={["command"]}
                about={`"${ID_FIELD}":${id},`}
                every={REFRESH}
                header={<PageHeader title={`Command ${id}`} parent={{ title: "Commands", href: link(["commands"]) }} />}
                load={(signal) => this.load(signal)}
                render={(data: Data) => this.shown(data)}
            />
        );
    }

    private actions(command: Command, waitsForWindows: boolean): JSX.Element[] {
        const isStaged = Boolean(command.configuration);
        if (command.kind === "active_response" || !can(isStaged ? "group:update_config" : `agent:${command.kind}`)) return [];
        const { failed, cancelled } = progressOf(command);
        const button = (name: string, click: () => void, kind = "") => <button key={name} type="button" class={kind} onClick={click}>{name}</button>;
        const cancel = () => ask({
            title: `Cancel command ${command.id}?`,
            body: `The command will not be sent to any more agents. Agents that already received it will ${isStaged ? "be rolled back" : "still run it"}.`,
            action: isStaged ? "Cancel and roll back" : "Cancel command",
            isDangerous: true,
            run: () => this.steer("cancel"),
        });
        const override = () => ask({
            title: "Override the maintenance windows?",
            body: "Agents will receive this command outside their maintenance windows. The override is recorded in the audit log.",
            action: "Override the windows",
            isDangerous: true,
            run: () => this.steer("override-windows"),
        });
        const isOpen = command.rollout && !command.finished;
        return [
            isOpen && waitsForWindows && button("Override windows", override),
            isOpen && command.state === "running" && button("Pause", () => void this.steer("pause").catch(notifyFailure)),
            isOpen && command.state === "paused" && button("Resume", () => void this.steer("resume").catch(notifyFailure)),
            isOpen && command.state !== "stopped" && button("Cancel", cancel, "danger"),
            command.configuration?.rolled_back && command.stopped_by !== "superseded" && button("Stage again", () => this.setState({ isRetrying: true })),
            !isStaged && (failed > 0 || (cancelled > 0 && command.state === "stopped"))
                && button(failed > 0 ? "Retry failed" : "Retry cancelled", () => this.setState({ isRetrying: true }), "primary"),
        ].filter((action): action is JSX.Element => Boolean(action));
    }

    private shown({ command, reasons, waves, failures, open, rows, windows, rollback }: Data): JSX.Element {
        const { agent, isRetrying } = this.state;
        const select = (chosen: string) => this.setState({ agent: chosen });
        const close = () => this.setState({ agent: null, isRetrying: false });
        const plan = planOf(command);
        const stopped = command.stopped_by ? <p class="why" role="status">Stopped: {stopInWords(command)}.</p> : null;
        return (
            <div>
                <PageHeader title={capitalized(describe(command))} detail={<CommandBadge command={command} />} parent={{ title: "Commands", href: link(["commands"]) }}>
                    {this.actions(command, Boolean(windows))}
                </PageHeader>
                <p class="quiet ordered">
                    Command {command.id}, issued by {command.issuer ?? "an unknown user"} <Time at={command.issued_at} />{plan ? `; ${plan}` : ""}.
                    {command.rollout?.override_windows ? " It overrides maintenance windows." : ""}
                </p>
                <div>{command.configuration?.rolled_back ? <Rollback command={command} first={failures[0]} /> : stopped}</div>
                <div><FailingAgents open={open} /><AwaitedMembers command={command} /><WindowWait wait={windows} /></div>
                <div><RollbackAgents rollback={rollback} /></div>
                <div class="columns">
                    <Causes reasons={reasons} examples={failures} select={select} />
                    <Proofs command={command} reasons={reasons} />
                </div>
                <Panel title="Progress" action={<span class="quiet">Each cell is an agent. Click a cell for details.</span>}>
                    <Progress command={command} />
                    <Waves waves={waves} select={select} />
                </Panel>
                <div><StagedChange command={command} /></div>
                {this.table(command, rows, select)}
                <div>
                    {agent ? <EvidenceDialog command={command.id} agent={agent} close={close} /> : null}
                    {isRetrying ? <RetryDialog command={command} plan={plan} close={close} /> : null}
                </div>
            </div>
        );
    }

    private table(command: Command, rows: Delivery[], select: (agent: string) => void): JSX.Element {
        const { stage } = this.state;
        const more = (stage ? command.stages[stage] ?? 0 : command.deliveries) - rows.length;
        const filter = (
            <select aria-label="Delivery state" value={stage} onChange={(event) => this.setState({ stage: value(event) })}>
                <option value="">All, failures first</option>
                {Object.entries(command.stages).filter(([name, number]) => number > 0 || name === stage).map(([name, number]) => (
                    <option key={name} value={name}>{name} ({count(number)})</option>
                ))}
            </select>
        );
        const row = (delivery: Delivery) => {
            const name = delivery.name ?? delivery.agent;
            return (
                <tr key={delivery.agent}>
                    <td class="wrap"><a href={link(["agents", delivery.agent])}>{name}</a></td>
                    <td><Badge state={delivery.stage} /></td>
                    <td class="wrap">{[evidenceOf(delivery), filesInWords(delivery)].filter(Boolean).join("; ")}</td>
                    <td><Time at={delivery.since} /></td>
                    <td><button type="button" class="plain" aria-label={`Details of ${name}`} onClick={() => select(delivery.agent)}>Details</button></td>
                </tr>
            );
        };
        return (
            <Panel title="Agents" action={filter}>
                <Table label="Targeted agents" head={["Agent", "State", "Evidence", "Since", ""]} empty="No agent is in this state." rows={rows.map(row)} />
                {rows.length === SHOWN && more > 0 ? <p class="quiet">{plural(more, "more agent")} not shown. Filter by state or click a cell.</p> : null}
            </Panel>
        );
    }
}

/** Returns the rollout plan in words. */
export function planOf({ rollout, configuration }: Command): string {
    if (!rollout) return "";
    const { canary, max_in_flight: most, stop_after_failures: stop } = rollout;
    return [
        planInWords({ canary, max_in_flight: most ?? undefined, stop_after_failures: stop ?? undefined, soak_seconds: configuration?.soak_seconds }),
        // A staged change waits for them only until enough agents have confirmed it.
        rollout.offline === "wait" && !configuration ? "waits for offline agents" : "",
    ].filter(Boolean).join(", ");
}
