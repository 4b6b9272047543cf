/** Members of the cluster, and what keeps it running: leadership, draining, replacement and snapshots. */

import plus from "bootstrap-icons/plus-lg.svg";
import { Component, h } from "preact";
import { get } from "../api/client";
import { checkHealth } from "../api/health";
import { readList } from "../api/lists";
import { localStatuses } from "../api/local_status";
import { connection, health, host } from "../api/nodes";
import { can } from "../api/permissions";
import { summary } from "../lib/health";
import { drainState, faults, heldAddresses, isLost, type Member, memberName, memberState, verdict } from "../lib/members";
import { link } from "../lib/route";
import { bytes, count, duration, plural } from "../lib/time";
import { DrainVerdict, Impact } from "../ui/cluster/impact";
import { LastHour, latency } from "../ui/cluster/last_hour";
import { MemberActions } from "../ui/cluster/member_actions";
import { NewMember } from "../ui/cluster/new_member";
import { type Operation, OPERATIONS } from "../ui/cluster/operations";
import { Recovery } from "../ui/cluster/recovery";
import { Stability } from "../ui/cluster/stability";
import { Icon } from "../ui/kit/icon";
import { PageHeader } from "../ui/kit/page_header";
import { Live } from "../ui/live";
import { Badge, Meter, Panel, Time } from "../ui/parts";

export interface Cluster {
    members: Member[];
    /** Whether a leader answers. Without it, `members` is what one node knows. */
    hasLeader: boolean;
    changing: boolean;
    /** Free bytes by the id of the node. */
    disks: Map<number, number | undefined>;
}

/** Reads the members with a check of the health, so that a page and the navigation agree. */
export async function readCluster(signal: AbortSignal): Promise<Cluster> {
    const [statuses] = await Promise.all([localStatuses(), checkHealth()]);
    const disks = new Map(statuses.map((status) => [status.node_id, status.free_disk_bytes]));
    const { state } = health.value;
    const hasLeader = state === "ready" || state === "unknown";
    // If the check has no members, this request gets them, or the reason.
    const { members, changing } = hasLeader && health.value.members.length === 0 ? await get("GET /v1/cluster/members", { signal }) : health.value;
    return { members, changing, hasLeader, disks };
}

export function diskSpace(cluster: Cluster, member: Member): string {
    const free = member.health?.disk?.free_bytes ?? cluster.disks.get(member.node_id);
    return free === undefined || member.responds === false ? "–" : bytes(free);
}

export class ClusterPage extends Component<{}, { isAdding: boolean }> {
    state = { isAdding: false };

    private content(cluster: Cluster): JSX.Element {
        const { nodes, consequence } = summary(health.value);
        const lost = cluster.members.filter(isLost).map((member) => member.node_id);
        return (
            <div>
                <PageHeader title="Cluster" detail={`${nodes}, ${consequence}`}>
                    {can("cluster:update_config")
                        ? <button type="button" disabled={!cluster.hasLeader} onClick={() => this.setState({ isAdding: true })}><Icon svg={plus} />Add or replace a node</button>
                        : null}
                </PageHeader>
                <div>{advice(cluster)}</div>
                <ul class="nodes" aria-label="Nodes">{cluster.members.map((member) => card(member, cluster))}</ul>
                <div>{can("agent:read") ? <Live id="polling" kinds={["session"]} load={countPolling} render={polling} /> : null}</div>
                <div>{health.value.state === "no quorum" ? <Recovery health={health.value} /> : null}</div>
                <LastHour members={cluster.members} />
                <div class="columns">{cluster.hasLeader ? <Impact state={nodes} lost={lost} /> : null}{cluster.hasLeader && can("agent:read") ? <Stability /> : null}</div>
                <div class="columns">{cluster.hasLeader ? [operations("Maintenance"), operations("Keys")] : null}</div>
                <p class="quiet">You are connected to the node at {host(connection.value.node)}.</p>
                {this.state.isAdding ? <NewMember members={cluster.members} close={() => this.setState({ isAdding: false })} /> : null}
            </div>
        );
    }

    render(): JSX.Element {
        return <Live id="cluster" kinds={["node"]} every={4_000} load={readCluster} render={(cluster: Cluster) => this.content(cluster)} />;
    }
}

/** Agents of Wazuh 5.x keep no connection, so no node owns them. */
const POLLING = "version~v5.";

async function countPolling(signal: AbortSignal): Promise<number> {
    return (await readList("GET /agents", { query: { q: `id!=000;status=active;${POLLING}`, select: "id", limit: 1 }, signal })).total;
}

function polling(agents: number): JSX.Element | null {
    if (agents === 0) return null;
    const list = <a href={link(["agents"], { status: "active", q: POLLING })}>{plural(agents, "active Wazuh 5.x agent")}</a>;
    return <p class="preview">These counts exclude {list}. Wazuh 5.x agents are not tied to a node, and support for them is experimental.</p>;
}

function advice({ members, hasLeader, changing }: Cluster): JSX.Element | null {
    if (changing) return <p class="why" role="status">A membership change is in progress.</p>;
    const lost = hasLeader ? members.filter((member) => member.voter && !member.restarting && isLost(member)).map(memberName) : [];
    if (lost.length === 0) return null;
    return (
        <p class="why" role="status">
            <b>Start {lost.join(" and ")}, and do not stop another node.</b> A restarted node catches up automatically. If its disk is lost, replace the node.
        </p>
    );
}

/** Used fractions of a disk from which its bar has a warning colour. */
const DISK_WARNING = 0.85;
const DISK_CRITICAL = 0.95;

/** Without the member's health verdict, only its free space may be known. */
function diskUse(member: Member, cluster: Cluster): string | JSX.Element {
    const [disk, free] = [member.health?.disk, diskSpace(cluster, member)];
    if (!disk?.total_bytes) return free === "–" ? free : `${free} free`;
    const used = 1 - disk.free_bytes / disk.total_bytes;
    return <div><Meter fraction={used} tone={used >= DISK_CRITICAL ? "bad" : used >= DISK_WARNING ? "warn" : "good"} />{Math.round(100 * used)}% used, {free} free</div>;
}

function card(member: Member, cluster: Cluster): JSX.Element {
    const [name, drain] = [memberName(member), drainState(member)];
    const [sync, held] = [member.health?.disk?.sync_ms, heldAddresses(member)];
    const hasFloating = cluster.members.some((other) => other.health?.floating_addresses?.length);
    const floating = held.length > 0 ? <span>{held.map((address) => <Badge key={address} state={address} tone="busy" />)}</span> : "–";
    const facts: [string, string | JSX.Element | null][] = [
        ["Floating address", hasFloating ? floating : null],
        ["Disk", diskUse(member, cluster)],
        ["Disk sync latency", sync === undefined ? "–" : latency(sync)],
        ["Last contact", member.last_contact_ms === null ? "–" : `${duration(member.last_contact_ms)} ago`],
        ["Lag (entries)", member.lag === null ? "–" : count(member.lag)],
        ["Version", `${member.version ?? "–"}${member.outdated ? " (upgrade to enable newer features)" : ""}`],
        ["Started", <Time key="started" at={member.started_at} />],
        ["Peer address", member.peer_address],
        ["Details", member.name ? <a key="details" href={link(["managers", name])}>Statistics and log</a> : "–"],
    ];
    return (
        <li key={String(member.node_id)} class="panel">
            <header>
                <h2>{name} <span class="quiet">id {member.node_id}</span></h2>
                <span>
                    {member.rebalancing ? <Badge state="rebalancing" tone="busy" /> : null} {member.witness ? <Badge state="witness" tone="idle" /> : member.leader && drain ? <Badge state={drain} /> : null}
                    {" "}<Badge state={memberState(member, cluster.hasLeader)} />
                </span>
            </header>
            <p class="beside">
                <span>
                    <a class="figure" href={link(["agents"], { node: name, status: "active" })}>{count(member.active_agents ?? 0)}</a>
                    <span class="quiet"> active agents{cluster.hasLeader ? "" : " before the outage"}</span>
                </span>
                <Badge state={verdict(member) === "unknown" ? "health unknown" : verdict(member)} />
            </p>
            <div>{faults(member).map((fault) => <p key={fault} class="why">{fault}</p>)}</div>
            <div>{drain === "drained" && cluster.hasLeader && !isLost(member) ? <DrainVerdict node={member.node_id} state={summary(health.value).consequence} /> : null}</div>
            <dl>{facts.filter(([, fact]) => fact).map(([term, fact]) => [<dt key={term}>{term}</dt>, <dd key={`${term} value`}>{fact}</dd>])}</dl>
            {cluster.hasLeader ? <MemberActions member={member} members={cluster.members} /> : null}
        </li>
    );
}

function operations(topic: Operation["topic"]): JSX.Element | null {
    const offered = OPERATIONS.filter((operation) => operation.topic === topic && can(operation.permission));
    if (offered.length === 0) return null;
    return (
        <Panel title={topic}>
            <ul class="list operations">
                {offered.map(({ title, about, icon, start }) => (
                    <li key={title}>
                        <button type="button" onClick={start}><Icon svg={icon} />{title}</button>
                        <span class="quiet">{about}</span>
                    </li>
                ))}
            </ul>
        </Panel>
    );
}
