/** One agent: why it is not connected, where it was, what it got. */

import { h } from "preact";
import { get } from "../api/client";
import { Problem } from "../api/problem";
import { type Agent, readList } from "../api/lists";
import type { AgentDelivery, AgentTransition } from "../api/schema";
import { link } from "../lib/route";
import { duration } from "../lib/time";
import { type AgentWarnings, endInWords, isServedByAnyNode, reasonInWords, warningsInWords, whyNotActive } from "../lib/words";
import { Actions } from "../ui/actions";
import { LiveConfiguration } from "../ui/live_configuration";
import { Live } from "../ui/live";
import { Badge, Panel, Table, Time } from "../ui/parts";

interface Data {
    agent: Agent;
    history: AgentTransition[];
    complete: boolean;
    warnings: AgentWarnings;
    deliveries: AgentDelivery[];
}

async function load(id: string, signal: AbortSignal): Promise<Data> {
    const path = { agent_id: id };
    const [list, history, commands] = await Promise.all([
        readList("GET /agents", { query: { agents_list: id }, signal }),
        get("GET /v1/agents/{agent_id}/history", { path, signal }).catch(() => null),
        get("GET /v1/agents/{agent_id}/deliveries", { path, query: { limit: 20 }, signal }).catch(() => null),
    ]);
    const agent = list.items[0];
    if (!agent) throw new Problem(`No agent has the id ${id}, or your roles do not show it.`, 404);
    return {
        agent,
        history: history?.history ?? [],
        complete: history?.complete ?? true,
        warnings: history ?? {},
        deliveries: commands?.deliveries ?? [],
    };
}

export function AgentPage(props: { id: string }): JSX.Element {
    const { id } = props;
    return (
        <Live
            id={id}
            kinds={["agent", "session", "delivery"]}
            about={`"${id}"`}
            load={(signal) => load(id, signal)}
            render={(data: Data) => <Shown {...data} />}
        />
    );
}

function Shown(props: Data): JSX.Element {
    const { agent, history, complete, warnings, deliveries } = props;
    const why = whyNotActive(agent, history[history.length - 1]?.reason);
    const target = { ids: [agent.id], q: "", search: null, label: agent.name };
    const isManager = agent.id === "000";
    const isOnAnyNode = isServedByAnyNode(agent);
    const obstacle = isOnAnyNode
        ? "Agents of Wazuh 5.x do not report it."
        : agent.status === "active" ? "" : "Only an active agent can report it.";
    return (
        <div>
            <header class="head">
                <h1>{agent.name}</h1>
                <Badge state={agent.status} />
                {isManager ? null : <Actions target={target} removed={() => (location.hash = link(["agents"]))} />}
            </header>
            {why ? <p class="why" role="status">{why}</p> : null}
            {warningsInWords(warnings).map((warning) => <p key={warning} class="why" role="status">{warning}</p>)}
            <div class="columns">
                <Panel title="Now">
                    <dl class="facts">
                        <dt>Id</dt><dd>{agent.id}</dd>
                        <dt>Owner</dt>
                        <dd><Owner agent={agent} /></dd>
                        <dt>Last seen</dt><dd><Time at={agent.lastKeepAlive} /></dd>
                        <dt>Address</dt><dd>{agent.ip ?? "unknown"}{agent.registerIP && agent.registerIP !== "any" ? `, may connect from ${agent.registerIP}` : ""}</dd>
                        <dt>System</dt><dd>{[agent.os?.name, agent.os?.version, agent.os?.arch].filter(Boolean).join(" ") || "unknown"}</dd>
                        <dt>Version</dt><dd>{agent.version ?? "unknown"}</dd>
                        <dt>Registered</dt><dd><Time at={agent.dateAdd} /></dd>
                    </dl>
                </Panel>
                <Panel title="Groups">
                    {agent.group?.length
                        ? <ol class="tags">{agent.group.map((group) => <li key={group}><a href={link(["groups", group])}>{group}</a></li>)}</ol>
                        : <p class="quiet">No group. The agent joins default when it connects.</p>}
                    <p>
                        Group files: <Badge state={agent.group_config_status ?? "unknown"} />
                        {agent.group_config_status === "not synced" && agent.status === "active"
                            ? isOnAnyNode ? " The agent gets them with its next requests." : " The node sends them after the next keepalive."
                            : ""}
                    </p>
                    {agent.group && agent.group.length > 1 ? <p class="quiet">If groups have different settings, the last group wins.</p> : null}
                </Panel>
            </div>
            <Panel title="Status and owner">
                <Timeline history={history} isComplete={complete} isOnAnyNode={isOnAnyNode} />
            </Panel>
            <Panel title="Deliveries">
                <Table
                    label="Deliveries"
                    head={["Command", "State", "Evidence", "Attempts", "Since", "Ordered by"]}
                    empty="No stored command reached this agent."
                    rows={deliveries.map((delivery) => (
                        <tr key={String(delivery.command)}>
                            <td><a href={link(["commands", String(delivery.command)])}>{delivery.kind.replace(/_/g, " ")} {delivery.command}</a></td>
                            <td><Badge state={delivery.stage} /></td>
                            <td class="wrap">{reasonInWords(delivery.reason)}{delivery.answer ? `: ${delivery.answer}` : ""}</td>
                            <td>{delivery.attempts}</td>
                            <td><Time at={delivery.since} /></td>
                            <td>{delivery.issuer ?? "–"}</td>
                        </tr>
                    ))}
                />
            </Panel>
            {isManager ? null : <LiveConfiguration agent={agent.id} obstacle={obstacle} />}
        </div>
    );
}

function Owner({ agent }: { agent: Agent }): JSX.Element {
    if (isServedByAnyNode(agent)) return <span>none: any node serves this agent</span>;
    if (agent.node_name === "unknown") return <span>none yet</span>;
    return <a href={link(["agents"], { node: agent.node_name })}>{agent.node_name ?? ""}</a>;
}

function Timeline(props: { history: AgentTransition[]; isComplete: boolean; isOnAnyNode: boolean }): JSX.Element {
    const entries = [...props.history].reverse();
    if (entries.length === 0) return <p class="quiet">No connection so far.</p>;
    const place = ({ node, status }: AgentTransition) =>
        node ? `on ${node}` : props.isOnAnyNode && status !== "disconnected" ? "on any node" : "without a node";
    return (
        <ol class="timeline">
            {entries.map((entry, index) => {
                const end = index === 0 ? Date.now() : Date.parse(entries[index - 1]?.at ?? "");
                return (
                    <li key={`${entry.index}-${entry.epoch}`} class={entry.status}>
                        <Badge state={entry.status} />
                        {" "}{place(entry)}
                        {" "}<span class="quiet">for {duration(end - Date.parse(entry.at))}, since <Time at={entry.at} />{entry.reason ? `: ${endInWords(entry.reason)}` : ""}</span>
                    </li>
                );
            })}
            {props.isComplete ? null : <li class="quiet">The cluster stores the latest eight changes.</li>}
        </ol>
    );
}
