/** What needs attention, and the state of the cluster at a glance. */

import { h } from "preact";
import { get } from "../api/client";
import { can } from "../api/permissions";
import { readList } from "../api/lists";
import type { AgentOverview, AuditRecord, ClusterMember, ClusterProblem, Command, Problems } from "../api/schema";
import { sentence } from "../lib/audit";
import { memberState } from "../lib/members";
import { link } from "../lib/route";
import { count, duration, plural } from "../lib/time";
import { describe } from "../lib/words";
import { Live } from "../ui/live";
import { Badge, Panel, Shares, Table, Time } from "../ui/parts";
import { Cluster, diskSpace, readCluster } from "./cluster";
import { Progress } from "./commands";

interface Agents extends AgentOverview {
    /** Connected agents that do not have the current group files. */
    waiting: number;
}

const STATUSES = ["active", "pending", "disconnected", "never_connected"] as const;

export function OverviewPage(): JSX.Element {
    return (
        <div>
            <header class="head"><h1>Overview</h1></header>
            <Live id="problems" kinds={["node", "command", "group"]} every={10_000} load={readProblems} render={problems} />
            <Live id="agents" kinds={["agent", "session"]} load={readAgents} render={agents} />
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

function readProblems(signal: AbortSignal): Promise<Problems> {
    return get("GET /v1/problems", { signal });
}

function problems({ problems: list, total }: Problems): JSX.Element {
    if (list.length === 0) return <p class="fine" role="status">Nothing needs attention.</p>;
    return (
        <section class="attention" aria-label="Needs attention">
            <h2>{plural(total, "problem")} {total === 1 ? "needs" : "need"} attention</h2>
            <ul>
                {list.map((problem) => <li key={`${problem.kind} ${problem.detail}`}><a href={targetOf(problem)}>{problem.detail}</a></li>)}
            </ul>
            {total > list.length ? <p class="quiet">{plural(total - list.length, "more problem")}.</p> : null}
        </section>
    );
}

function targetOf(problem: ClusterProblem): string {
    if (problem.agent) return link(["agents", problem.agent]);
    if (problem.group) return link(["groups", problem.group]);
    if (problem.command) return link(["commands", String(problem.command)]);
    return link(["cluster"]);
}

async function readAgents(signal: AbortSignal): Promise<Agents> {
    const query = { q: "id!=000;status=active;group_config_status=not synced", select: "id", limit: 1 };
    const [overview, waiting] = await Promise.all([
        get("GET /overview/agents", { signal }),
        readList("GET /agents", { query, signal }),
    ]);
    return { ...overview.data, waiting: waiting.total };
}

function agents({ agent_status: status, agent_version: versions, waiting }: Agents): JSX.Element {
    const { connection } = status;
    const largest = [...versions].filter((item) => item.version !== "N/A").sort((a, b) => b.count - a.count).slice(0, 6);
    const shares = STATUSES.map((name) => ({ name, value: connection[name] ?? 0, href: link(["agents"], { status: name }) }));
    return (
        <Panel title="Agents" action={<a href={link(["agents"])}>All agents</a>}>
            <p class="big"><a href={link(["agents"])}>{plural(connection.total ?? 0, "agent")}</a></p>
            <Shares shares={shares} label="Agents by status" />
            <p class="quiet">
                {waiting > 0
                    ? <a href={link(["agents"], { status: "active", files: "not synced" })}>{plural(waiting, "connected agent")} without the current group files</a>
                    : "All connected agents have their group files"}
                {largest.length > 0 ? " · " : ""}
                {largest.map(({ version, count: number }, index) => (
                    <span key={version}>{index > 0 ? ", " : ""}<a href={link(["agents"], { version })}>{version.replace(/^Wazuh /, "")}</a> {count(number)}</span>
                ))}
            </p>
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
            {cluster.hasLeader ? null : <p class="why" role="alert">The cluster has no leader: a majority of the nodes must run.</p>}
            <Table label="Nodes" head={["Node", "State", "Active agents", "Entries behind", "Last contact", "Free disk"]} empty="Your roles show no nodes." rows={cluster.members.map(row)} />
        </div>
    );
}

async function readCommands(signal: AbortSignal): Promise<Command[]> {
    return (await get("GET /v1/commands", { query: { triggered: false, limit: 4 }, signal })).commands;
}

function commands(list: Command[]): JSX.Element {
    if (list.length === 0) return <p class="quiet">No commands so far.</p>;
    return (
        <ul class="list">
            {list.map((command) => (
                <li key={String(command.id)}>
                    <a href={link(["commands", String(command.id)])}>{describe(command)}</a> <Badge state={command.state} />{" "}
                    <span class="quiet"><Time at={command.issued_at} /></span>
                    <Progress command={command} />
                </li>
            ))}
        </ul>
    );
}

async function readChanges(signal: AbortSignal): Promise<AuditRecord[]> {
    const { deeds: records } = await get("GET /v1/audit", { query: { limit: 200 }, signal });
    return records.filter((record) => !["login", "end_login"].includes(record.change)).slice(0, 8);
}

function changes(list: AuditRecord[]): JSX.Element {
    return (
        <ul class="list">
            {list.map((record) => (
                <li key={`${record.index} ${record.user} ${record.sequence}`}>
                    <b>{record.user}</b> {sentence(record)}
                    {record.refused ? <span class="bad-text"> {record.result ?? "refused"}</span> : null} <span class="quiet"><Time at={record.at} /></span>
                </li>
            ))}
        </ul>
    );
}
