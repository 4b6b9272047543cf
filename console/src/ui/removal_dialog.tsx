/** Removes agents from the cluster. This cannot be undone, so the user types the number of agents. */

import { Component, h } from "preact";
import { all, remove, Target } from "../api/agents";
import { Problem, problemFrom } from "../api/problem";
import type { Agent } from "../api/lists";
import { count, plural } from "../lib/time";
import { AgentNames } from "./agent_names";
import { Dialog } from "./dialog";
import { summary } from "./group_dialog";
import { Form } from "./kit/form";
import { Failure } from "./live";
import { notify } from "./notices";
import { Badge, Field, value } from "./parts";

interface Props {
    target: Target;
    close: (isDone: boolean) => void;
}

interface State {
    found: Agent[] | null;
    typed: string;
    problem: Problem | null;
}

export class RemovalDialog extends Component<Props, State> {
    state: State = { found: null, typed: "", problem: null };

    componentDidMount(): void {
        all(this.props.target, "id,name,status").then(
            (found) => this.setState({ found }),
            (error) => this.setState({ problem: problemFrom(error) }),
        );
    }

    private async send(): Promise<void> {
        const found = this.state.found ?? [];
        const result = await remove(found.map((agent) => agent.id));
        notify(summary(found, result, "removed"));
        this.props.close(true);
    }

    render(): JSX.Element {
        const { target, close } = this.props;
        const { found, typed, problem } = this.state;
        const number = found?.length ?? 0;
        const states = [...new Set((found ?? []).map((agent) => agent.status))];
        const of = (state: string) => (found ?? []).filter((agent) => agent.status === state).length;
        const isSure = number === 1 || typed.replace(/\D/g, "") === String(number);
        return (
            <Dialog title={`Remove ${target.label}`} close={() => close(false)}>
                <Form action={`Remove ${plural(number, "agent")}`} isReady={number > 0 && isSure} isDangerous run={() => this.send()} cancel={() => close(false)}>
                    {problem ? <Failure problem={problem} /> : null}
                    {found
                        ? <div class="preview" role="status">
                            <p><b>Dry run:</b> removes {plural(number, "agent")}, including keys and group memberships.</p>
                            <AgentNames label="Agents" agents={found} />
                            <p>{states.map((state) => <span key={state}><Badge state={state} /> {count(of(state))} </span>)}</p>
                            <p>Removed agents are disconnected, and must re-enroll to connect again.</p>
                        </div>
                        : <p class="quiet" role="status">Checking which agents this removes…</p>}
                    {number > 1
                        ? <Field label={`Type ${number} to confirm`}>
                            <input value={typed} inputMode="numeric" onInput={(event) => this.setState({ typed: value(event) })} />
                        </Field>
                        : null}
                </Form>
            </Dialog>
        );
    }
}
