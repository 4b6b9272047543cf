/** Prepares a restart, reconnect or upgrade. The dry run is always visible before the command can start. */

import { Component, h } from "preact";
import type { Target } from "../api/agents";
import { agentsOf, bodyOf, DryRun, dryRun, issue, Kind, NO_AGENTS, Rollout, DEFAULT_ROLLOUT, selectorOf, shareOf } from "../api/commands";
import { Problem, problemFrom } from "../api/problem";
import type { Agent } from "../api/lists";
import { split } from "../lib/named";
import { typedPercentage } from "../lib/numbers";
import { TYPING } from "../lib/pace";
import { link } from "../lib/route";
import { count, plural } from "../lib/time";
import { AgentNames } from "./agent_names";
import { Dialog } from "./dialog";
import { Form } from "./kit/form";
import { Failure } from "./live";
import { Field, value, Checkbox } from "./parts";
import { Warnings } from "./rollout/warnings";
import { WindowOverride, WindowWait } from "./rollout/windows";

interface Props {
    kind: Kind;
    target: Target;
    close: () => void;
}

interface State {
    rollout: Rollout;
    result: DryRun | null;
    /** Agents of the dry run. */
    selected: Agent[];
    body: Record<string, unknown> | null;
    problem: Problem | null;
}

const VERBS: Record<Kind, string> = { restart: "Restart", reconnect: "Reconnect", upgrade: "Upgrade" };

/** Number of agents from which the dialog proposes a canary. A reconnect leaves the agent running, and needs none. */
const CANARY_FROM = 5;

/** Time after which a dry run is repeated while the cluster is unavailable, in milliseconds. */
const RETRY_DELAY = 3_000;

export class CommandDialog extends Component<Props, State> {
    state: State = {
        rollout: { ...DEFAULT_ROLLOUT, kind: this.props.kind },
        result: null,
        selected: [],
        body: null,
        problem: null,
    };
    private aborter = new AbortController();
    private timer: number | undefined;
    /** Agents of the target. They are read once, because the list can have megabytes. */
    private agents: Agent[] | undefined;
    private typedCanary: string | undefined;

    componentDidMount(): void {
        void this.preview();
    }

    componentWillUnmount(): void {
        this.aborter.abort();
        window.clearTimeout(this.timer);
    }

    private set(change: Partial<Rollout>): void {
        this.aborter.abort(); // The dry run of the previous rollout must not allow to start the command.
        this.typedCanary = change.canary ?? this.typedCanary;
        this.setState({ rollout: { ...this.state.rollout, ...change }, result: null, body: null });
        window.clearTimeout(this.timer);
        this.timer = window.setTimeout(() => void this.preview(), TYPING);
    }

    private async preview(): Promise<void> {
        this.aborter.abort();
        const { signal } = (this.aborter = new AbortController());
        try {
            const { kind, target } = this.props;
            this.agents ??= await agentsOf(target);
            if (signal.aborted) return;
            const share = typedPercentage(this.state.rollout.share);
            const selected = shareOf(this.agents, share);
            const proposed = kind !== "reconnect" && selected.length >= CANARY_FROM ? "1" : "";
            const rollout = { ...this.state.rollout, canary: this.typedCanary ?? proposed };
            this.setState({ rollout });
            const named = bodyOf(rollout, selectorOf(selected));
            const result = selected.length > 0 ? await dryRun(named, signal) : NO_AGENTS;
            // The list of commands and the audit log show the name of a whole group.
            const body = target.group && share >= 100 ? bodyOf(rollout, { groups: [target.group] }) : named;
            if (!signal.aborted) this.setState({ body, result, selected, problem: null });
        } catch (error) {
            if (signal.aborted) return;
            const problem = problemFrom(error);
            this.setState({ result: null, problem });
            if (problem.isTemporary) this.timer = window.setTimeout(() => void this.preview(), RETRY_DELAY);
        }
    }

    private async send(): Promise<void> {
        const { body } = this.state;
        if (!body) return;
        const { command } = await issue(body);
        this.props.close();
        location.hash = link(["commands", String(command)]);
    }

    render(): JSX.Element {
        const { kind, target, close } = this.props;
        const { rollout, result, selected, problem } = this.state;
        const number = (label: string, hint: string, key: "canary" | "maxInFlight" | "stopAfter" | "share" | "version") => (
            <Field label={label} hint={hint}>
                <input
                    value={rollout[key]}
                    inputMode={key === "version" ? "text" : "numeric"}
                    name={key}
                    autofocus={key === "share"}
                    onFocus={(event) => (event.target as HTMLInputElement).select()}
                    onInput={(event) => this.set({ [key]: value(event) })}
                />
            </Field>
        );
        return (
            <Dialog title={`${VERBS[kind]} ${target.label}`} close={close}>
                <Form action={result ? `${VERBS[kind]} ${plural(result.targets, "agent")}` : VERBS[kind]} isReady={Boolean(result?.targets)} run={() => this.send()} cancel={close}>
                    <div class="fields">
                        {number("Percentage of agents", "10 selects every tenth connected agent.", "share")}
                        {kind === "upgrade" ? number("Version", "For example, v4.14.9. Defaults to the manager's version. 5.x is experimental.", "version") : null}
                        {number("Canary agents", "Canaries go first. If one fails, the rollout stops.", "canary")}
                        {number("Max in flight", "How many agents run the command at a time. Leave empty for no limit.", "maxInFlight")}
                        {number("Failure threshold", "Stop after this many failures, such as 10 or 5%.", "stopAfter")}
                    </div>
                    <Checkbox label="Wait up to an hour for offline agents" isOn={rollout.waits} set={(on) => this.set({ waits: on })} />
                    <WindowOverride isOn={rollout.overridesWindows} set={(overridesWindows) => this.set({ overridesWindows })} />
                    {kind === "restart"
                        ? <p class="quiet">An agent skips 6 to 12 s of log lines when it restarts, unless its log files have <code>only-future-events</code> set to <code>no</code>.</p>
                        : null}
                    <div class="dry-run">{problem ? <Failure problem={problem} /> : <Preview result={result} selected={selected} />}</div>
                </Form>
            </Dialog>
        );
    }
}

function Preview(props: { result: DryRun | null; selected: Agent[] }): JSX.Element {
    const { result, selected } = props;
    if (!result) return <p class="quiet" role="status">Checking which agents are affected…</p>;
    const { reached, skipped } = split(selected, result.failed_items);
    const parts = (shares: { name: string | null; agents: number }[]) => {
        const largest = [...shares].sort((a, b) => b.agents - a.agents).slice(0, 4);
        const rest = shares.length - largest.length;
        const names = largest.map((share) => `${share.name ?? "none"} (${count(share.agents)})`).join(", ");
        return rest > 0 ? `${names} and ${count(rest)} more` : names || "none";
    };
    return (
        <div class="preview" role="status">
            <p><b>Dry run:</b> targets {plural(result.targets, "agent")}, {count(result.connected)} of them connected now.</p>
            <dl>
                <dt>Nodes</dt><dd>{parts(result.nodes)}</dd>
                <dt>Groups</dt><dd>{parts(result.groups)}</dd>
                <dt>Versions</dt><dd>{parts(result.versions)}</dd>
            </dl>
            <AgentNames label="Agents" agents={reached} />
            {skipped.map(({ reason, agents }) => <AgentNames key={reason} label={`Skips ${plural(agents.length, "agent")}. ${reason}`} agents={agents} />)}
            <Warnings result={result} />
            <WindowWait wait={result.windows} />
        </div>
    );
}
