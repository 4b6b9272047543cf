/** The configuration that an agent uses now. The node asks the agent for it. */

import { Component, h } from "preact";
import { get } from "../api/client";
import { Problem, problemFrom } from "../api/problem";
import { Failure } from "./live";
import { Panel, value } from "./parts";

const PARTS = [
    "agent/client", "agent/buffer", "agent/labels", "logcollector/localfile", "logcollector/socket", "syscheck/syscheck",
    "syscheck/rootcheck", "wmodules/wmodules", "com/active-response", "com/logging",
];

interface State {
    part: string;
    text: string;
    problem: Problem | null;
    isLoading: boolean;
}

interface Props {
    agent: string;
    /** Why the agent cannot report it now, as a sentence. */
    obstacle: string;
}

export class LiveConfiguration extends Component<Props, State> {
    state: State = { part: "", text: "", problem: null, isLoading: false };

    private async read(part: string): Promise<void> {
        this.setState({ part, text: "", problem: null, isLoading: Boolean(part) });
        if (!part) return;
        try {
            const [component, configuration] = part.split("/");
            const path = { agent_id: this.props.agent, component, configuration };
            const { data } = await get("GET /agents/{agent_id}/config/{component}/{configuration}", { path, timeout: 15_000 });
            if (this.state.part === part) this.setState({ text: JSON.stringify(data, null, 2), isLoading: false });
        } catch (error) {
            const problem = problemFrom(error);
            if (this.state.part === part) this.setState({ problem, isLoading: false });
        }
    }

    render(): JSX.Element {
        const { part, text, problem, isLoading } = this.state;
        const { obstacle } = this.props;
        if (obstacle) return <Panel title="Live configuration"><p class="quiet">{obstacle}</p></Panel>;
        return (
            <Panel title="Live configuration">
                <select aria-label="Part of the configuration" value={part} onChange={(event) => void this.read(value(event))}>
                    <option value="">Choose a part</option>
                    {PARTS.map((name) => <option key={name} value={name}>{name.replace("/", ": ")}</option>)}
                </select>
                {isLoading ? <p class="quiet" role="status">Asking the agent…</p> : null}
                {problem ? <Failure problem={problem} /> : null}
                {text ? <pre tabIndex={0}>{text}</pre> : null}
            </Panel>
        );
    }
}
