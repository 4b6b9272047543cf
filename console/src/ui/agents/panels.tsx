/** Parts of the page of an agent. */

import { h } from "preact";
import type { Agent } from "../../api/lists";
import { can } from "../../api/permissions";
import type { AgentDelivery, AgentHistory, AgentTransition } from "../../api/schema";
import { filesInWords } from "../../lib/agents/files";
import { labelsOf } from "../../lib/columns";
import { link } from "../../lib/route";
import { duration } from "../../lib/time";
import { endInWords, isServedByAnyNode, reasonInWords } from "../../lib/words";
import { Actions } from "../actions";
import { Strip } from "../kit/strip";
import { Badge, Panel, Table, Time, tone } from "../parts";
import { askOnlyGroup } from "./questions";

export interface Props {
    agent: Agent;
    /** Empty for agent 000. */
    facts: Partial<AgentHistory>;
}

export function FactsPanel({ agent, facts }: Props): JSX.Element {
    const rows: [string, string | JSX.Element | undefined][] = [
        ["ID", agent.id],
        ["Enrolled as", facts.own_name],
        ["Node", <Owner agent={agent} />],
        ["Last seen", <Time at={agent.lastKeepAlive} />],
        ["Last event", facts.record && <Time at={facts.record.lastEvent} />],
        ["Address", agent.status === "never_connected" || agent.ip === "any" ? "unknown" : agent.ip],
        ["Allowed source", agent.registerIP === "any" ? "any address" : agent.registerIP],
        ["System", [agent.os?.name, agent.os?.version, agent.os?.arch].filter(Boolean).join(" ") || "unknown"],
        ["Version", agent.version ?? "unknown"],
        ["Support", isServedByAnyNode(agent) ? "experimental for Wazuh 5.x" : undefined],
        ["Registered", <Time at={agent.dateAdd} />],
    ];
    return (
        <Panel title="Details">
            <dl class="facts">{rows.flatMap(([name, fact]) => (fact ? [<dt>{name}</dt>, <dd>{fact}</dd>] : []))}</dl>
        </Panel>
    );
}

function Owner({ agent }: { agent: Agent }): JSX.Element {
    if (isServedByAnyNode(agent)) return <span>any (not tied to a node)</span>;
    if (agent.node_name === "unknown") return <span>none yet</span>;
    return <a href={link(["agents"], { node: agent.node_name })}>{agent.node_name ?? ""}</a>;
}

export function GroupsPanel({ agent, facts }: Props): JSX.Element {
    const groups = agent.group ?? [];
    const target = { ids: [agent.id], q: "", search: null, label: agent.name };
    return (
        <Panel title="Groups" action={<Actions target={target} only={groups.length > 0 ? ["add", "leave"] : ["add"]} />}>
            <ol class="list">
                {groups.map((group) => (
                    <li key={group} class="beside">
                        <a href={link(["groups", group])}>{group}</a>
                        {groups.length > 1 && can("agent:modify_group")
                            ? <button type="button" class="plain" aria-label={`Keep only ${group}`} onClick={() => askOnlyGroup(agent, group)}>Keep only this group</button>
                            : null}
                    </li>
                ))}
            </ol>
            {groups.length === 0 ? <p class="quiet">The agent has no group yet. It joins the default group when it connects.</p> : null}
            {groups.length > 1 ? <p class="quiet">Where settings conflict, the last group wins.</p> : null}
            <p>Group files: <Badge state={agent.group_config_status ?? "unknown"} /> {filesInWords(agent, facts)}</p>
            <p><a href={link(["agents", agent.id, "configuration"])}>Merged configuration</a></p>
        </Panel>
    );
}

export function LabelsPanel({ agent }: { agent: Agent }): JSX.Element {
    const labels = labelsOf(agent);
    const advice = isServedByAnyNode(agent)
        ? "Wazuh 5.x agents have no labels."
        : "No visible labels. Set them in the <labels> section of a group's agent.conf or the agent's ossec.conf.";
    return (
        <Panel title="Labels">
            {labels.length > 0
                ? <ul class="tags">{labels.map((label) => <li key={label}><a href={link(["agents"], { label })}>{label}</a></li>)}</ul>
                : <p class="quiet">{advice}</p>}
        </Panel>
    );
}

export function Timeline({ agent, facts }: Props): JSX.Element {
    const entries = [...(facts.history ?? [])].reverse();
    if (entries.length === 0) return <p class="quiet">No connections recorded.</p>;
    const place = ({ node, status }: AgentTransition) =>
        node ? `on ${node}` : isServedByAnyNode(agent) && status !== "disconnected" ? "on any node" : "without a node";
    const end = Math.max(Date.now(), Date.parse(entries[0].at) + 1);
    const periods = entries.map((entry, index) => {
        const status = entry.shown_status ?? entry.status;
        const text = `${status} ${place(entry)}${entry.reason ? `: ${endInWords(entry.reason)}` : ""}`;
        return { start: Date.parse(entry.at), end: index > 0 ? Date.parse(entries[index - 1].at) : end, status, tone: tone(status), text };
    }).reverse();
    const { start } = periods[0];
    const time = (status: string) => periods.reduce((sum, period) => sum + (period.status === status ? period.end - period.start : 0), 0);
    const statuses = [...new Set(periods.map(({ status }) => status))];
    const summary = `Active for ${Math.floor((1000 * time("active")) / (end - start)) / 10}% of this period`;
    const changes = (
        <ol class="timeline">
            {entries.map((entry, index) => {
                const next = entries[index - 1];
                const status = entry.shown_status ?? entry.status;
                const why = entry.shown_status ? ": no keepalive yet" : entry.reason ? `: ${endInWords(entry.reason)}` : "";
                return (
                    <li key={`${entry.index}-${entry.epoch}`} class={status}>
                        <Badge state={status} />
                        {" "}{place(entry)}
                        {" "}<span class="quiet">{next ? "" : "since "}<Time at={entry.at} />{next ? `, for ${duration(Date.parse(next.at) - Date.parse(entry.at))}` : ""}{why}</span>
                    </li>
                );
            })}
            {facts.complete ? null : <li class="quiet">Only the last eight status changes are kept.</li>}
        </ol>
    );
    return (
        <div>
            <Strip periods={periods} start={start} end={end} label={summary} />
            <p class="legend"><b>{summary}</b>{statuses.map((status) => <span key={status}><Badge state={status} /> {duration(time(status))}</span>)}</p>
            <details class="more"><summary>Status changes</summary>{changes}</details>
        </div>
    );
}

export function Deliveries({ deliveries }: { deliveries: AgentDelivery[] }): JSX.Element {
    return (
        <Table
            label="Recent commands"
            head={["Command", "State", "Evidence", "Attempts", "Since", "Issued by"]}
            empty="No recent commands for this agent."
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
    );
}
