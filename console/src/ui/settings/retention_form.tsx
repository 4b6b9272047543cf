/** The form of a retention policy. It can be saved only after its preview is on the screen. */

import { Component, h } from "preact";
import { change } from "../../api/client";
import { groupNames } from "../../api/lists";
import { reason } from "../../api/problem";
import type { RetentionPolicy, RetentionPreview } from "../../api/schema";
import { TYPING } from "../../lib/pace";
import { link } from "../../lib/route";
import { ALL, policyInWords, type RetentionValues, retentionBody, retentionValues } from "../../lib/settings/retention";
import { count, plural } from "../../lib/time";
import { Live, reload } from "../live";
import { Field, Time, value } from "../parts";
import { FormButton, type Inputs } from "./form";

/** Agents that a preview names. */
export const PREVIEWED = 50;

/** `previewed` is the request whose preview is on the screen. */
type Values = RetentionValues & { previewed: string };

function requestOf({ group, disconnected, neverConnected, percent }: RetentionValues): string {
    return JSON.stringify([group, disconnected, neverConnected, percent]);
}

/** The agents that a policy removes. */
export function DueAgents({ preview }: { preview: RetentionPreview }): JSX.Element {
    const { policy, agents, total, waits_until: waits } = preview;
    return (
        <div>
            <p>{policyInWords(policy)}</p>
            <p class={policy.due > 0 ? "bad-text" : ""}>
                <b>Due now: {plural(policy.due, "agent")}.</b> Due within 7 days: {count(policy.due_within_7_days)}.
                {total > 0 ? " Removed agents have to re-enroll." : ""}
            </p>
            {waits ? <p class="quiet">The nodes have just started, so removals begin <Time at={waits} />.</p> : null}
            <ul class="list due-agents">
                {agents.map((agent) => (
                    <li key={agent.id} class="beside">
                        <a href={link(["agents", agent.id])}>{agent.name} ({agent.id})</a>
                        <span class="quiet">{agent.status.replace("_", " ")}, due <Time at={agent.due_at} /></span>
                    </li>
                ))}
            </ul>
            {total > agents.length ? <p class="quiet">{plural(total - agents.length, "more agent")}.</p> : null}
        </div>
    );
}

class DryRun extends Component<Inputs<Values>, { preview: RetentionPreview | null; error: string }> {
    state = { preview: null as RetentionPreview | null, error: "" };
    private timer: number | undefined;
    private aborter = new AbortController();

    componentDidMount(): void {
        void this.read();
    }

    componentDidUpdate(previous: Inputs<Values>): void {
        if (requestOf(previous.values) === requestOf(this.props.values)) return;
        this.componentWillUnmount();
        this.timer = window.setTimeout(() => void this.read(), TYPING);
    }

    componentWillUnmount(): void {
        window.clearTimeout(this.timer);
        this.aborter.abort();
    }

    private async read(): Promise<void> {
        this.aborter = new AbortController();
        const [{ values, set }, { signal }] = [this.props, this.aborter];
        try {
            const options = { path: { group_id: values.group }, query: { dry_run: true, limit: PREVIEWED }, json: retentionBody(values) };
            const preview = (await change("PUT /v1/agents/retention/{group_id}", { ...options, signal, isDryRun: true })) as RetentionPreview;
            if (signal.aborted) return;
            this.setState({ preview, error: "" });
            set({ previewed: requestOf(values) });
        } catch (error) {
            if (signal.aborted) return;
            this.setState({ preview: null, error: reason(error) });
            set({ previewed: "" });
        }
    }

    render(): JSX.Element {
        const { preview, error } = this.state;
        return <div class="preview dry-run" role="status">{preview ? <DueAgents preview={preview} /> : <p>{error || "Loading the preview…"}</p>}</div>;
    }
}

interface Props {
    /** The policy to change. Without it, the form creates one. */
    policy?: RetentionPolicy;
    existing: RetentionPolicy[];
}

export function RetentionForm({ policy, existing }: Props): JSX.Element {
    const groups = ({ values, set }: Inputs<Values>) => (
        <Live
            id="groups"
            kinds={[]}
            load={groupNames}
            render={(names: string[]) => (
                <Field label="Agents" hint={existing.some((one) => (one.group ?? ALL) === values.group) ? "This replaces the existing policy for these agents." : ""}>
                    <select value={values.group} onChange={(event) => set({ group: value(event) })}>
                        <option value={ALL}>all agents</option>
                        {names.map((name) => <option key={name} value={name}>group {name}</option>)}
                    </select>
                </Field>
            )}
        />
    );
    const fields = (inputs: Inputs<Values>) => (
        <div>
            {policy ? null : groups(inputs)}
            <div class="fields">
                {inputs.text("disconnected", "Disconnected for", "For example, 90d. Leave empty to keep disconnected agents.", { autofocus: true })}
                {inputs.text("neverConnected", "Never connected for", "For example, 7d. Leave empty to keep agents that never connected.")}
            </div>
            {inputs.text("percent", "Daily limit (% of all agents)", "The policy pauses if one day's removals would exceed both this percentage and 20 agents.")}
            <DryRun {...inputs} />
        </div>
    );
    const run = async (values: Values) => {
        const result = await change("PUT /v1/agents/retention/{group_id}", { path: { group_id: values.group }, json: retentionBody(values) });
        reload();
        return "message" in result ? `${result.message}.` : undefined;
    };
    return (
        <FormButton<Values>
            label={policy ? "Edit" : "New policy"}
            class={policy ? "" : "primary"}
            title={policy ? `Retention policy for ${policy.group ?? "all agents"}` : "New retention policy"}
            action="Set the policy"
            initial={{ ...retentionValues(policy), previewed: "" }}
            fields={fields}
            isReady={(values) => values.previewed === requestOf(values)}
            run={run}
        />
    );
}
