/** The configuration that an agent uses now, and its statistics. The node asks the agent for them. */

import { Component, h } from "preact";
import { get } from "../../api/client";
import { changed } from "../../api/lists";
import { type Problem, problemFrom } from "../../api/problem";
import { Failure } from "../live";
import { Panel, value } from "../parts";

/** Components, and the parts of their configuration. */
const CONFIGURATIONS = Object.entries({
    agent: ["client", "buffer", "labels", "anti_tampering", "internal"],
    logcollector: ["localfile", "socket", "internal"],
    syscheck: ["syscheck", "rootcheck", "internal"],
    wmodules: ["wmodules"],
    com: ["active-response", "logging", "cluster", "internal"],
}).flatMap(([component, parts]) => parts.map((part) => `${component}/${part}`));

const STATISTICS = ["agent", "logcollector"];

/** A node waits 10 s for the reply. */
const TIMEOUT = 15_000;

async function request(agent: string, query: string): Promise<unknown> {
    const [component, configuration] = query.split("/");
    const path = { agent_id: agent, component, configuration };
    if (configuration) return (await get("GET /agents/{agent_id}/config/{component}/{configuration}", { path, timeout: TIMEOUT })).data;
    return changed(await get("GET /agents/{agent_id}/stats/{component}", { path, timeout: TIMEOUT }))[0];
}

interface Props {
    agent: string;
    /** Why the agent cannot reply now, as a sentence. */
    obstacle: string;
}

interface State {
    query: string;
    text: string;
    problem: Problem | null;
    isLoading: boolean;
}

export class AgentQueries extends Component<Props, State> {
    state: State = { query: "", text: "", problem: null, isLoading: false };

    private async read(query: string): Promise<void> {
        this.setState({ query, text: "", problem: null, isLoading: Boolean(query) });
        if (!query) return;
        try {
            const reply = await request(this.props.agent, query);
            if (this.state.query === query) this.setState({ text: JSON.stringify(reply, null, 2), isLoading: false });
        } catch (error) {
            if (this.state.query === query) this.setState({ problem: problemFrom(error), isLoading: false });
        }
    }

    render(): JSX.Element {
        const { query, text, problem, isLoading } = this.state;
        const { obstacle } = this.props;
        if (obstacle) return <Panel title="Live configuration and statistics"><p class="quiet">{obstacle}</p></Panel>;
        return (
            <Panel title="Live configuration and statistics">
                <div class="actions">
                    <select aria-label="Query" value={query} onChange={(event) => void this.read(value(event))}>
                        <option value="">Choose a query</option>
                        <optgroup label="Statistics">{STATISTICS.map((name) => <option key={name} value={name}>{name}: statistics</option>)}</optgroup>
                        <optgroup label="Configuration">{CONFIGURATIONS.map((name) => <option key={name} value={name}>{name.replace("/", ": ")}</option>)}</optgroup>
                    </select>
                    {query ? <button type="button" disabled={isLoading} onClick={() => void this.read(query)}>Refresh</button> : null}
                </div>
                {isLoading ? <p class="quiet" role="status">Querying the agent…</p> : null}
                {problem ? <Failure problem={problem} /> : null}
                {/* biome-ignore lint/a11y/noNoninteractiveTabindex: keys can scroll it only if it takes the focus */}
                {text ? <pre tabIndex={0}>{text}</pre> : null}
            </Panel>
        );
    }
}
