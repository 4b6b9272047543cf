/** What needs attention, and the state of the cluster at a glance. */

import display from "bootstrap-icons/pc-display.svg";
import { h } from "preact";
import { countWaiting } from "../api/agents";
import { get } from "../api/client";
import { can } from "../api/permissions";
import type { AgentOverview, ClusterMember, Command } from "../api/schema";
import { type AuditRow, rows } from "../lib/audit";
import { memberState } from "../lib/members";
import { link } from "../lib/route";
import { count, duration } from "../lib/time";
import { describe } from "../lib/words";
import { Outcome } from "../ui/audit/outcome";
import { EmptyState } from "../ui/kit/empty_state";
import { PageHeader } from "../ui/kit/page_header";
import { Live } from "../ui/live";
import { Breakdown } from "../ui/overview/breakdown";
import { HistoryPanel } from "../ui/overview/history";
import { ProblemList } from "../ui/overview/problems";
import { isQuickStart, NextSteps } from "../ui/overview/quick_start";
import { Badge, Panel, Shares, Table, Time } from "../ui/parts";
import { CommandBadge } from "../ui/rollout/state_badge";
import { type Cluster, diskSpace, readCluster } from "./cluster";
import { Progress } from "./commands";

interface Agents extends AgentOverview {
    /** Connected agents that do not have the current group files. */
    waiting: number;
}

const STATUSES = ["active", "pending", "disconnected", "never_connected"] as const;

export function OverviewPage(props: { range: string | undefined }): JSX.Element {
    const fleet = (agents: Agents) => (agents.agent_status.connection.total ? <div>{figures(agents)}<HistoryPanel range={props.range} /></div> : noAgents());
    return (
        <div>
            <PageHeader title="Overview" />
            <ProblemList />
            <Live id="agents" kinds={["agent", "session"]} load={readAgents} render={fleet} />
            <Panel title="Nodes" action={<a href={link(["cluster"])}>Cluster</a>}>
                <Live id="nodes" kinds={["node", "session"]} every={4_000} load={readCluster} render={nodes} />
            </Panel>
            <div class="columns">
                <Panel title="Commands" action={<a href={link(["commands"])}>All commands</a>}>
                    <Live id="commands" kinds={["command"]} load={readCommands} render={commands} />
                </Panel>
                {can("security:read_config")
                    ? <Panel title="Recent changes" action={<a href={link(["audit"])}>Audit log</a>}>
                        <Live id="audit" kinds={["command", "group", "security", "node"]} load={readChanges} render={changes} />
                    </Panel>
                    : null}
            </div>
        </div>
    );
}

async function readAgents(signal: AbortSignal): Promise<Agents> {
    const [overview, waiting] = await Promise.all([get("GET /overview/agents", { signal }), countWaiting(signal)]);
    return { ...overview.data, waiting };
}

function noAgents(): JSX.Element {
    if (!can("agent:create")) return <EmptyState icon={display} title="No agents" text="No agents are registered, or you do not have permission to view them." />;
    return (
        <div>
            <EmptyState icon={display} title="No agents yet" text="One command installs an agent and connects it to the cluster.">
                <a class="button primary" href={link(["add-agent"])}>Add agent</a>
            </EmptyState>
            {isQuickStart() ? <NextSteps /> : null}
        </div>
    );
}

function figure(label: string, number: number, query: Record<string, string> = {}): JSX.Element {
    return <a href={link(["agents"], query)}><span class="figure">{count(number)}</span> {label}</a>;
}

function figures({ agent_status: status, agent_version: versions, agent_os: systems, waiting }: Agents): JSX.Element {
    const { connection } = status;
    const shares = STATUSES.map((name) => ({ name, value: connection[name] ?? 0, href: link(["agents"], { status: name }) }));
    return (
        <Panel title="Agents" action={<a href={link(["agents"])}>All agents</a>}>
            <div class="figures">
                {figure(connection.total === 1 ? "agent" : "agents", connection.total ?? 0)}
                {figure("active", connection.active ?? 0, { status: "active" })}
                {figure("disconnected", connection.disconnected ?? 0, { status: "disconnected" })}
                {figure("waiting for group files", waiting, { status: "active", files: "not synced" })}
            </div>
            <Shares shares={shares} label="Agents by status" />
            <Breakdown agent_version={versions} agent_os={systems} />
        </Panel>
    );
}

function nodes(cluster: Cluster): JSX.Element {
    const row = (member: ClusterMember) => {
        const name = member.name ?? `node ${member.node_id}`;
        return (
            <tr key={String(member.node_id)}>
                <td>{name}</td>
                <td><Badge state={memberState(member, cluster.hasLeader)} /></td>
                <td><a href={link(["agents"], { node: name, status: "active" })}>{count(member.active_agents ?? 0)}</a></td>
                <td>{member.lag === null ? "–" : count(member.lag)}</td>
                <td>{member.last_contact_ms === null ? "–" : `${duration(member.last_contact_ms)} ago`}</td>
                <td>{diskSpace(cluster, member)}</td>
            </tr>
        );
    };
    return (
        <div>
            {cluster.hasLeader ? null : <p class="why" role="alert">The cluster has no leader: it needs a quorum of voters to elect one.</p>}
            <Table label="Nodes" head={["Node", "Role", "Active agents", "Lag (entries)", "Last contact", "Free disk"]} empty="You do not have permission to view any nodes." rows={cluster.members.map(row)} />
        </div>
    );
}

async function readCommands(signal: AbortSignal): Promise<Command[]> {
    return (await get("GET /v1/commands", { query: { triggered: false, limit: 4 }, signal })).commands;
}

function commands(list: Command[]): JSX.Element {
    if (list.length === 0) return <p class="quiet">No commands yet.</p>;
    return (
        <ul class="list">
            {list.map((command) => (
                <li key={String(command.id)}>
                    <a href={link(["commands", String(command.id)])}>{describe(command)}</a> <CommandBadge command={command} />{" "}
                    <span class="quiet"><Time at={command.issued_at} /></span>
                    <Progress command={command} />
                </li>
            ))}
        </ul>
    );
}

async function readChanges(signal: AbortSignal): Promise<AuditRow[]> {
    const records = rows(await get("GET /v1/audit", { query: { limit: 200 }, signal }));
    // The sentence of an order includes its end.
    return records.filter((record) => !["login", "end_login", "end_command", "end_version"].includes(record.change)).slice(0, 8);
}

function changes(list: AuditRow[]): JSX.Element {
    if (list.length === 0) return <p class="quiet">No recent changes.</p>;
    return (
        <ul class="list">
            {list.map((record) => (
                <li key={`${record.index} ${record.user} ${record.sequence}`}>
                    {record.sentence} {record.outcome === "done" ? null : <Outcome of={record} />} <span class="quiet"><Time at={record.at} /></span>
                </li>
            ))}
        </ul>
    );
}
