/** The deliveries of a command, counted by their evidence and by the causes of their failures. */

import { h } from "preact";
import type { Command, Delivery, ReasonCount } from "../../api/schema";
import { FAILED } from "../../lib/progress";
import { count, plural } from "../../lib/time";
import { reasonInWords } from "../../lib/words";
import { Panel } from "../parts";

/** Agents that a cause names. */
const NAMED = 5;

const PROVEN: Record<string, string> = { restart: "Confirmed restarts", reconnect: "Confirmed reconnects", upgrade: "Confirmed upgrades", configuration: "Agents that confirmed the change" };

function largestFirst(reasons: ReasonCount[], stages: string[]): ReasonCount[] {
    return reasons.filter(({ stage }) => stages.includes(stage)).sort((a, b) => b.agents - a.agents);
}

/** `examples` are the first failed deliveries. */
export function Causes(props: { reasons: ReasonCount[]; examples: Delivery[]; select: (agent: string) => void }): JSX.Element | null {
    const causes = largestFirst(props.reasons, FAILED);
    const line = ({ stage, reason, agents }: ReasonCount) => {
        const known = props.examples.filter((delivery) => delivery.stage === stage && delivery.reason === reason);
        const answers = [...new Set(known.map(({ answer }) => answer).filter(Boolean))];
        const named = known.slice(0, NAMED);
        return (
            <li key={`${stage} ${reason}`}>
                <b class="bad-text">{count(agents)}</b> {stage}: {reasonInWords(reason)}
                {answers.slice(0, NAMED).map((answer) => <p key={answer}><code>{answer}</code></p>)}
                <p class="examples">
                    {named.map(({ agent, name }) => <button key={agent} type="button" class="plain" onClick={() => props.select(agent)}>{name ?? agent}</button>)}
                    {named.length > 0 && agents > named.length ? <span class="quiet">and {count(agents - named.length)} more</span> : null}
                </p>
            </li>
        );
    };
    return causes.length > 0 ? <Panel title="Not confirmed, by cause"><ul class="causes">{causes.map(line)}</ul></Panel> : null;
}

export function Proofs(props: { command: Command; reasons: ReasonCount[] }): JSX.Element | null {
    const { command, reasons } = props;
    const title = PROVEN[command.kind];
    if (!title) return null;
    return (
        <Panel title={title}>
            <p class="big">{count(command.stages.confirmed ?? 0)} of {plural(command.deliveries, "agent")}</p>
            <ul class="causes">
                {largestFirst(reasons, ["confirmed", "written"]).map(({ reason, agents }) => <li key={reason}><b>{count(agents)}</b> × {reasonInWords(reason)}</li>)}
            </ul>
            <p class="quiet">
                {command.configuration
                    ? "Confirmed means that the agent received the files and stayed healthy for the soak time."
                    : "An agent is confirmed only when there is evidence that the command took effect. An acknowledgement is not enough."}
            </p>
        </Panel>
    );
}
